<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>kunci</groupId>
    <artifactId>kunci-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>kunci-shedlock</artifactId>
  <description>A LockProvider for ShedLock</description>

  <properties>
    <module.name>kunci.client.shedlock</module.name>
  </properties>

  <dependencies>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-core</artifactId>
      <version>6.6.1</version>
    </dependency>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-junit</artifactId>
      <version>${project.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-test-support</artifactId>
      <version>6.6.1</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>2.0.17</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
