package io.queuebox.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.annotation.Import;

/**
 * For a {@code @SpringBootTest} or a slice such as {@code @DataJpaTest}. It creates QueueBox's tables, keeps workers from starting,
 * and adds the beans {@link OutboxTemplate} and {@link QueueBoxTester}.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ImportAutoConfiguration
@Import(QueueBoxTester.class)
public @interface AutoConfigureQueueBox {
}
