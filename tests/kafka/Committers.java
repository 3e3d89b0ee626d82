import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Arguments: BOOTSTRAP TOPIC COUNT RATE. One member for each group protocol calls commitAsync after each record. The
 * exit status is 1 if a commit fails or takes longer than a session, or if a record comes twice.
 */
public class Committers {
    static final int SESSION_MS = 6000;

    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> require(false, error));
        for (String protocol : List.of("classic", "consumer")) {
            new Thread(() -> consume(args, protocol), protocol).start();
        }
    }

    static void require(boolean condition, Object failure) {
        if (!condition) {
            System.err.println(Thread.currentThread().getName() + ": " + failure);
            Runtime.getRuntime().halt(1);
        }
    }

    static void consume(String[] args, String protocol) {
        Map<String, Object> config = new HashMap<>(Map.of(
                "bootstrap.servers", args[0], "group.id", "java-" + protocol, "group.protocol", protocol,
                "enable.auto.commit", false, "auto.offset.reset", "earliest", "max.poll.records", 1));
        if (protocol.equals("classic")) {
            config.putAll(Map.of("session.timeout.ms", SESSION_MS, "heartbeat.interval.ms", 1000));
        }
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            var answered = new AtomicInteger();
            for (long next = 0; answered.get() < Integer.parseInt(args[2]); ) {
                for (var record : consumer.poll(Duration.ofMillis(50))) {
                    require(record.offset() == next++, "unexpected offset " + record.offset());
                    long sent = System.nanoTime();
                    consumer.commitAsync((offsets, error) -> {
                        long ms = (System.nanoTime() - sent) / 1_000_000;
                        require(error == null && ms < SESSION_MS, offsets + " after " + ms + " ms: " + error);
                        answered.incrementAndGet();
                    });
                    Thread.sleep(1000 / Integer.parseInt(args[3]));
                }
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
