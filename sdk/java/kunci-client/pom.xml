<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>kunci</groupId>
    <artifactId>kunci-parent</artifactId>
    <version>0.5.0</version>
  </parent>
  <artifactId>kunci-client</artifactId>
  <description>The client of kunci, a distributed lock service</description>

  <properties>
    <module.name>kunci.client</module.name>
  </properties>
</project>
