<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId>
  <artifactId>server</artifactId>
  <version>1</version>

  <properties>
    <aeron>1.51.0</aeron>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.aeron</groupId>
      <artifactId>aeron-cluster</artifactId>
      <version>${aeron}</version>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
      <version>2.11.0</version>
    </dependency>
  </dependencies>

  <profiles>
    <!-- The Agrona that this release brings does not run on Java 25. -->
    <profile>
      <id>newer-agrona</id>
      <activation><property><name>aeron</name><value>1.47.4</value></property></activation>
      <dependencies>
        <dependency>
          <groupId>org.agrona</groupId>
          <artifactId>agrona</artifactId>
          <version>2.2.4</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>

  <build>
    <finalName>server</finalName>
    <outputDirectory>target/classes-${aeron}</outputDirectory>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <executions>
          <execution>
            <phase>package</phase>
            <goals><goal>copy-dependencies</goal></goals>
            <configuration><outputDirectory>target/${aeron}</outputDirectory></configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <configuration><outputDirectory>target/${aeron}</outputDirectory></configuration>
      </plugin>
    </plugins>
  </build>
</project>
