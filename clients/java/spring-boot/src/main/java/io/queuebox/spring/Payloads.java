package io.queuebox.spring;

import java.util.Optional;
import java.util.function.Function;
import org.springframework.context.ApplicationContext;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.function.SingletonSupplier;

/** Writes payloads with the application's mapper: Jackson 3 in Spring Boot 4, and Jackson 2 before. */
final class Payloads {
    private final SingletonSupplier<Function<Object, String>> writer;

    Payloads(ApplicationContext context) {
        writer = SingletonSupplier.of(() -> findWriter(context));
    }

    String write(Object payload) {
        if (payload == null || payload instanceof CharSequence || payload instanceof byte[]) {
            throw new IllegalArgumentException("payload: must be an object: use OutboxMessage.json, bytes or tombstone");
        }
        return writer.obtain().apply(payload);
    }

    private static Function<Object, String> findWriter(ApplicationContext context) {
        return findBean(context, "tools.jackson.databind.ObjectMapper").map(mapper -> StrictMapper.from(mapper))
                .or(() -> findBean(context, "com.fasterxml.jackson.databind.ObjectMapper").map(Payloads::withJackson2))
                .orElseThrow(() -> new IllegalStateException(
                        "payload: no bean is an ObjectMapper: add spring-boot-starter-json, or use OutboxMessage.json"));
    }

    /** By default, Jackson 2 itself refuses an object without properties. */
    private static Function<Object, String> withJackson2(Object mapper) {
        var write = ClassUtils.getMethod(mapper.getClass(), "writeValueAsString", Object.class);
        return payload -> (String) ReflectionUtils.invokeMethod(write, mapper, new Object[] {payload});
    }

    private static Optional<Object> findBean(ApplicationContext context, String type) {
        var loader = context.getClassLoader();
        return ClassUtils.isPresent(type, loader)
                ? Optional.ofNullable(context.getBeanProvider(ClassUtils.resolveClassName(type, loader)).getIfAvailable())
                : Optional.empty();
    }
}
