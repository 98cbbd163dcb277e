<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>kunci</groupId>
    <artifactId>kunci-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>kunci-junit</artifactId>
  <description>A real kunci server for tests, and its JUnit 5 extension</description>

  <properties>
    <module.name>kunci.client.junit</module.name>
  </properties>

  <dependencies>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>${junit.version}</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
