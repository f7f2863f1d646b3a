package io.queuebox.spring;

import org.springframework.beans.factory.NoSuchBeanDefinitionException;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.transaction.PlatformTransactionManager;

/** Adds the beans of QueueBox, for the named or else the primary transaction manager. */
@AutoConfiguration
@EnableConfigurationProperties(QueueBoxProperties.class)
public final class QueueBoxAutoConfiguration {
    @Bean
    Database queueboxDatabase(ApplicationContext context, ObjectProvider<PlatformTransactionManager> transactionManager,
            QueueBoxProperties properties) {
        try {
            String name = properties.transactionManager();
            return Database.of(name == null ? transactionManager.getObject() : context.getBean(name, PlatformTransactionManager.class));
        } catch (NoSuchBeanDefinitionException error) {
            throw new IllegalArgumentException("queuebox.transaction-manager: must name a transaction manager: " + error.getMessage());
        }
    }

    @Bean
    OutboxTemplate queueboxOutbox(ApplicationContext context, Database database, QueueBoxProperties properties) {
        return new OutboxTemplate(database, properties.schema(), new Payloads(context));
    }

    @Bean
    InboxWorkers queueboxWorkers(ApplicationContext context, Database database, QueueBoxProperties properties) {
        return new InboxWorkers(context, database, properties);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "io.micrometer.core.instrument.MeterRegistry")
    static class Meters {
        @Bean
        InboxMeters queueboxMeters(InboxWorkers workers) {
            return new InboxMeters(workers);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(HealthIndicator.class)
    @ConditionalOnProperty(name = "management.health.queuebox.enabled", matchIfMissing = true)
    static class HealthOfBoot4 {
        @Bean
        HealthIndicator queueboxHealthIndicator(InboxWorkers workers) {
            return () -> {
                var problems = workers.problems();
                return Health.status(problems.isEmpty() ? "UP" : "DOWN").withDetails(problems).build();
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(org.springframework.boot.actuate.health.HealthIndicator.class)
    @ConditionalOnProperty(name = "management.health.queuebox.enabled", matchIfMissing = true)
    static class HealthOfBoot3 {
        @Bean
        org.springframework.boot.actuate.health.HealthIndicator queueboxHealthIndicator(InboxWorkers workers) {
            return () -> {
                var problems = workers.problems();
                var status = problems.isEmpty() ? "UP" : "DOWN";
                return org.springframework.boot.actuate.health.Health.status(status).withDetails(problems).build();
            };
        }
    }
}
