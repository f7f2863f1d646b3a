package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.queuebox.OutboxMessage;
import io.queuebox.spring.AutoConfigureQueueBox;
import io.queuebox.spring.OutboxTemplate;
import io.queuebox.spring.QueueBoxTester;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.data.jpa.test.autoconfigure.DataJpaTest;
import org.springframework.context.annotation.Configuration;

/** An application's test on H2, which has the properties of a worker but not its handler. */
@DataJpaTest(properties = "queuebox.workers.orders.max-concurrency=4")
@AutoConfigureQueueBox
class SliceTest {
    @Configuration
    @EnableAutoConfiguration
    static class Shop {
    }

    @RepeatedTest(2)
    void messageIsListedAndRolledBackWithItsTest(@Autowired OutboxTemplate outbox, @Autowired QueueBoxTester queuebox) {
        outbox.publish("placed", 7, Map.of("order", 7));
        assertEquals(List.of(OutboxMessage.json("placed", "{\"order\": 7}").withKey("7")), queuebox.published());
    }
}
