<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>io.queuebox</groupId><artifactId>queuebox-parent</artifactId><version>0.4.0</version></parent>
  <artifactId>queuebox-inbox</artifactId>
  <description>Handle QueueBox inbox messages exactly once, and publish through its transactional outbox</description>

  <dependencies>
    <!-- It is used only if the application has it. -->
    <dependency>
      <groupId>io.opentelemetry</groupId>
      <artifactId>opentelemetry-api</artifactId>
      <version>1.69.1</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>

  <build>
    <resources>
      <resource>
        <directory>../../sql</directory>
        <includes><include>*/*.sql</include></includes>
        <targetPath>io/queuebox/sql</targetPath>
      </resource>
    </resources>
  </build>
</project>
