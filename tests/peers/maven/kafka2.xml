<?xml version="1.0" encoding="UTF-8"?>
<!-- A source for mirroring that has no topic ids and reports no divergence in Fetch. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-kafka2</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>2.6.3</version>
    </dependency>
  </dependencies>
</project>
