<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <!-- A user's project, which knows only the installed jars. check.sh copies it, and fills it from the README. -->
  <groupId>example</groupId>
  <artifactId>installed</artifactId>
  <version>1</version>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</argLine>
    <failIfNoTests>true</failIfNoTests>
    <surefire.timeout>300</surefire.timeout>
  </properties>

  <dependencies>
    <!-- The README's dependencies -->
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-junit</artifactId>
      <version>0.5.0</version>
    </dependency>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-spring-boot-starter</artifactId>
      <version>0.5.0</version>
    </dependency>
    <dependency>
      <groupId>kunci</groupId>
      <artifactId>kunci-spring-integration</artifactId>
      <version>0.5.0</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>5.14.2</version>
      <scope>test</scope>
    </dependency>
    <!-- The formatter that check.sh runs. Fetching it here spares the downloads of a plugin. -->
    <dependency>
      <groupId>com.google.googlejavaformat</groupId>
      <artifactId>google-java-format</artifactId>
      <version>1.28.0</version>
      <scope>test</scope>
      <classifier>all-deps</classifier>
      <exclusions>
        <exclusion>
          <groupId>*</groupId>
          <artifactId>*</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.3.1</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.14.0</version>
        <configuration>
          <compilerArgs>
            <arg>-Xlint:all,-try</arg>
            <arg>-Werror</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.5.3</version>
      </plugin>
    </plugins>
  </build>
</project>
