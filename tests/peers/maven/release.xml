<?xml version="1.0" encoding="UTF-8"?>
<!-- The broker of any release from 3.0 to 4.x, as the part "release@VERSION". -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>peers</groupId><artifactId>parent</artifactId><version>1</version>
    <relativePath>parent.xml</relativePath>
  </parent>
  <artifactId>peers-release</artifactId>
  <packaging>pom</packaging>
  <!-- Maven would mix versions of Jackson that do not work together. -->
  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>com.fasterxml.jackson</groupId>
        <artifactId>jackson-bom</artifactId>
        <version>2.18.9</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency>
      <groupId>org.apache.pulsar</groupId>
      <artifactId>pulsar-broker</artifactId>
      <version>${part.version}</version>
      <!-- A broker on ZooKeeper needs no gRPC. The version ranges of its modules conflict in 3.0, and Maven then
           spends over an hour on listing every path to them for its error message. -->
      <exclusions>
        <exclusion><groupId>io.grpc</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.apache.pulsar</groupId><artifactId>jetcd-core-shaded</artifactId></exclusion>
        <!-- It can query a cloud's instance metadata. -->
        <exclusion><groupId>io.opentelemetry.contrib</groupId><artifactId>opentelemetry-gcp-resources</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>
  <!-- In 4.2 it would also mix those of OpenTelemetry and ZooKeeper, so take the versions of Pulsar's own build. -->
  <profiles>
    <profile>
      <id>4.2</id>
      <activation><property><name>part.version</name><value>4.2.4</value></property></activation>
      <dependencyManagement>
        <dependencies>
          <dependency>
            <groupId>org.apache.pulsar</groupId>
            <artifactId>pulsar</artifactId>
            <version>${part.version}</version>
            <type>pom</type>
            <scope>import</scope>
          </dependency>
        </dependencies>
      </dependencyManagement>
    </profile>
  </profiles>
</project>
