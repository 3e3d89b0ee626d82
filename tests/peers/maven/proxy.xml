<?xml version="1.0" encoding="UTF-8"?>
<!-- Pulsar's proxy. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>peers</groupId>
  <artifactId>peers-proxy</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-proxy</artifactId>
      <version>4.0.7</version>
    </dependency>
  </dependencies>
</project>
