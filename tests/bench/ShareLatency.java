import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Sends 2,000 records a second to one share consumer, and prints the nanoseconds from each send to its delivery.
 * Kafka has no tool for that. The topic must have one record, whose delivery shows that the consumer has joined.
 */
public class ShareLatency {
    static final long INTERVAL_NS = 500_000;

    static void run(List<String> options) throws Exception {
        String bootstrap = option(options, "--bootstrap-server"), topic = option(options, "--topic");
        long[] delays = new long[Integer.parseInt(option(options, "--num-records"))];
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", option(options, "--group"));
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaShareConsumer<>(settings, bytes, bytes)) {
            consumer.subscribe(List.of(topic));
            Thread sender = new Thread(() -> send(bootstrap, topic, delays.length));
            long deadline = System.nanoTime() + delays.length * INTERVAL_NS + Duration.ofMinutes(1).toNanos();
            for (int count = 0; count < delays.length;) {
                if (System.nanoTime() > deadline) {
                    throw new IllegalStateException("only " + count + " records were delivered");
                }
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    if (record.offset() == 0) {
                        sender.start();
                    } else {
                        delays[count++] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
                    }
                }
            }
            sender.join();
        }
        for (long delay : delays) {
            System.out.println(delay);
        }
    }

    static String option(List<String> options, String name) {
        return options.get(options.indexOf(name) + 1);
    }

    static void send(String bootstrap, String topic, int count) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "linger.ms", 0);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.partitionsFor(topic);
            for (long i = 0, began = System.nanoTime(); i < count; i++) {
                LockSupport.parkNanos(began + i * INTERVAL_NS - System.nanoTime());
                byte[] value = ByteBuffer.allocate(1024).putLong(System.nanoTime()).array();
                producer.send(new ProducerRecord<>(topic, value));
            }
        }
    }
}
