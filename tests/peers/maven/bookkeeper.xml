<?xml version="1.0" encoding="UTF-8"?>
<!-- Bookies and the BookKeeper shell. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-bookkeeper</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.bookkeeper</groupId>
      <artifactId>bookkeeper-server</artifactId>
      <version>4.17.2</version>
    </dependency>
  </dependencies>
</project>
