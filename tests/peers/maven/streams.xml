<?xml version="1.0" encoding="UTF-8"?>
<!-- Kafka Streams and Kafka Connect's file connectors. The Connect worker comes with the tools in kafka.xml. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-streams</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-streams</artifactId>
      <version>4.3.1</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-file</artifactId>
      <version>4.3.1</version>
    </dependency>
  </dependencies>
</project>
