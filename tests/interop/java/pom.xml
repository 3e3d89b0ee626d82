<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java client's jars for Scenarios.java; `mvn validate dependency:copy-dependencies` puts them into a folder. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>../../peers/maven/parent.xml</relativePath>
  </parent>
  <groupId>oxbow</groupId>
  <artifactId>scenarios</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-client</artifactId>
      <version>4.0.7</version>
    </dependency>
  </dependencies>
</project>
