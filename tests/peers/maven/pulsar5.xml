<?xml version="1.0" encoding="UTF-8"?>
<!-- The broker of Pulsar 5. It lacks DistributedLog, so the tool of 4.0 initializes its cluster. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-pulsar5</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-broker</artifactId>
      <version>5.0.1</version>
      <exclusions>
        <exclusion><groupId>org.apache.distributedlog</groupId><artifactId>distributedlog-core</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- Maven would choose 2.19.1, which is too old for the broker's jackson-databind. -->
    <dependency>
      <groupId>com.fasterxml.jackson.core</groupId>
      <artifactId>jackson-annotations</artifactId>
      <version>2.21</version>
    </dependency>
  </dependencies>
</project>
