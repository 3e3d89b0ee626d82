<?xml version="1.0" encoding="UTF-8"?>
<!-- pulsar-admin's jars for Admin.java; `mvn validate dependency:copy-dependencies` puts them into a folder. Apart from ../pom.xml, whose client is one jar with the same classes. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>../../../peers/maven/parent.xml</relativePath>
  </parent>
  <groupId>oxbow</groupId>
  <artifactId>admin</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-client-tools</artifactId>
      <version>4.0.8</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>
</project>
