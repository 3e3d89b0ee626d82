<?xml version="1.0" encoding="UTF-8"?>
<!-- Confluent's Java client of the schema registry. It is not in Maven Central, but this jar of Flink contains it. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-registry</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-sql-avro-confluent-registry</artifactId>
      <version>2.3.0</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>
</project>
