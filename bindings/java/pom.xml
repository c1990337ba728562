<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <groupId>holdfast</groupId>
  <artifactId>holdfast</artifactId>
  <version>0.10.0</version>
  <name>Holdfast</name>
  <description>Distributed locks with fencing tokens, from a Holdfast cell</description>
  <licenses>
    <license><name>Apache-2.0</name></license>
  </licenses>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The versions that Debian 12 has, so that it also builds without a network. -->
    <compiler.version>3.10.1</compiler.version>
    <jar.version>3.3.0</jar.version>
  </properties>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>${compiler.version}</version>
        <configuration>
          <compileSourceRoots>
            <compileSourceRoot>${project.build.sourceDirectory}</compileSourceRoot>
            <compileSourceRoot>${project.basedir}/module</compileSourceRoot>
          </compileSourceRoots>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>${jar.version}</version>
      </plugin>
    </plugins>
  </build>
</project>
