package io.queuebox.spring;

import java.util.List;
import org.springframework.context.ApplicationContext;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.function.SingletonSupplier;

/** Writes payloads with the application's mapper: Jackson 3 in Spring Boot 4, and Jackson 2 before. */
final class Payloads {
    private final SingletonSupplier<Object> mapper;

    Payloads(ApplicationContext context) {
        mapper = SingletonSupplier.of(() -> findMapper(context));
    }

    String write(Object payload) {
        if (payload == null || payload instanceof CharSequence || payload instanceof byte[]) {
            throw new IllegalArgumentException("payload: must be an object: use OutboxMessage.json, bytes or tombstone");
        }
        var write = ClassUtils.getMethod(mapper.obtain().getClass(), "writeValueAsString", Object.class);
        return (String) ReflectionUtils.invokeMethod(write, mapper.obtain(), new Object[] {payload});
    }

    private static Object findMapper(ApplicationContext context) {
        var loader = context.getClassLoader();
        for (String name : List.of("tools.jackson.databind.ObjectMapper", "com.fasterxml.jackson.databind.ObjectMapper")) {
            if (ClassUtils.isPresent(name, loader)) {
                Object bean = context.getBeanProvider(ClassUtils.resolveClassName(name, loader)).getIfAvailable();
                if (bean != null) {
                    return bean;
                }
            }
        }
        throw new IllegalStateException("payload: no bean is an ObjectMapper: add spring-boot-starter-json, or use OutboxMessage.json");
    }
}
