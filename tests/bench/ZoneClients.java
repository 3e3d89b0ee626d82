import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The Java clients of zones.py. Each line of the input starts one, and the end of the input ends the program.
 *
 * <p>A line is "consumer|keyless|keyed TOPIC,TOPIC NAME=VALUE...", with tabs between its parts.
 */
public class ZoneClients {
    static final int RECORD_BYTES = 8000;
    static final Duration PAUSE = Duration.ofMillis(200);

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> new Thread(() -> run(line)).start());
        System.exit(0);
    }

    static void fail(Throwable error) {
        if (error != null) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    static void run(String line) {
        List<String> parts = List.of(line.split("\t")), topics = List.of(parts.get(1).split(","));
        Map<String, Object> config = new HashMap<>();
        parts.stream().skip(2).map(pair -> pair.split("=", 2)).forEach(pair -> config.put(pair[0], pair[1]));
        if (parts.get(0).equals("consumer")) {
            consume(config, topics);
        } else {
            produce(config, topics, parts.get(0).equals("keyed"));
        }
    }

    static void consume(Map<String, Object> config, List<String> topics) {
        var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(topics);
        while (true) {
            consumer.poll(Duration.ofSeconds(1));
        }
    }

    static void produce(Map<String, Object> config, List<String> topics, boolean keyed) {
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        for (long n = 0; ; n++) {
            byte[] key = keyed ? Long.toString(n).getBytes() : null;
            for (String topic : topics) {
                producer.send(new ProducerRecord<>(topic, key, new byte[RECORD_BYTES]), (sent, error) -> fail(error));
            }
            LockSupport.parkNanos(PAUSE.toNanos());
        }
    }
}
