<?xml version="1.0" encoding="UTF-8"?>
<!-- Pulsar's proxy. It runs with the jars from pulsar.xml, which include the WebSocket service, behind its own. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-proxy</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-proxy</artifactId>
      <version>4.0.8</version>
      <exclusions>
        <exclusion><groupId>org.apache.pulsar</groupId><artifactId>*</artifactId></exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-client-original</artifactId>
      <version>4.0.8</version>
    </dependency>
  </dependencies>
</project>
