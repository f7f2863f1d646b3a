package io.queuebox.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Lets a bean that is an {@code InboxHandler} handle the messages of a source, in Spring's transaction. Put it on the class, on its
 * method {@code handle}, or on the {@code @Bean} method. On any other method of a bean, it fails the start.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
public @interface InboxSource {
    /** Returns the name of a Source with {@code consumption: pull}. It may contain placeholders. */
    String value();
}
