<?xml version="1.0" encoding="UTF-8"?>
<!-- The broker of any release from 2.1 to 3.0, as the part "kafka_release@VERSION". -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-kafka-release</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.12</artifactId>
      <version>${part.version}</version>
    </dependency>
    <!-- One client that works on Java 25, instead of each release's own. -->
    <dependency>
      <groupId>org.apache.zookeeper</groupId>
      <artifactId>zookeeper</artifactId>
      <version>3.6.3</version>
    </dependency>
  </dependencies>
</project>
