<?xml version="1.0" encoding="UTF-8"?>
<!-- pulsar-admin of Pulsar 5, which brings both Java clients: the classic API and the V5 API. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-client5</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-client-tools</artifactId>
      <version>5.0.1</version>
    </dependency>
  </dependencies>
</project>
