<?xml version="1.0" encoding="UTF-8"?>
<!-- MirrorMaker 2. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-mirrormaker</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-mirror</artifactId>
      <version>4.3.1</version>
    </dependency>
  </dependencies>
</project>
