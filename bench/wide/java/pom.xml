<?xml version="1.0" encoding="UTF-8"?>
<!-- The libraries that Driver.java measures. Maven only fetches them; ../drivers.py compiles the driver with kunci's sources. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kunci</groupId>
  <artifactId>kunci-bench-wide</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

  <dependencies>
    <dependency>
      <groupId>org.redisson</groupId>
      <artifactId>redisson</artifactId>
      <version>4.8.0</version>
    </dependency>
    <dependency>
      <groupId>org.apache.curator</groupId>
      <artifactId>curator-recipes</artifactId>
      <version>5.9.0</version>
    </dependency>
    <dependency>
      <!-- ZooKeeper's client needs this for TLS, in the version of Redisson's Netty. -->
      <groupId>io.netty</groupId>
      <artifactId>netty-transport-classes-epoll</artifactId>
      <version>4.2.18.Final</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.17</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>2.0.17</version>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.8.1</version>
        <configuration>
          <!-- ZooKeeper brings a logger that would print each request, and parts of an older Netty. -->
          <excludeGroupIds>ch.qos.logback</excludeGroupIds>
          <excludeArtifactIds>netty-transport-native-epoll</excludeArtifactIds>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
