<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>kunci</groupId>
    <artifactId>kunci-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>kunci-spring-integration</artifactId>
  <description>A LockRegistry for Spring Integration</description>

  <properties>
    <module.name>kunci.client.spring</module.name>
  </properties>

  <dependencies>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.integration</groupId>
      <artifactId>spring-integration-core</artifactId>
      <version>7.0.2</version>
    </dependency>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-junit</artifactId>
      <version>${project.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-jdbc</artifactId>
      <version>7.0.3</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>com.h2database</groupId>
      <artifactId>h2</artifactId>
      <version>2.3.232</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
