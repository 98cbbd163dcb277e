<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <!-- Names the jars of the holder: the installed starter and what it brings. -->
  <groupId>example</groupId>
  <artifactId>spring-holder</artifactId>
  <version>1</version>

  <dependencies>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-spring-boot-starter</artifactId>
      <version>0.5.0</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.8.1</version>
      </plugin>
    </plugins>
  </build>
</project>
