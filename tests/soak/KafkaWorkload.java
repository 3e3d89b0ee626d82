import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The workload of kafka_workload.py with the Java client. Its group uses the classic protocol and auto-commit. */
public class KafkaWorkload {
    static final int PARTITIONS = 3;
    static final long PAUSE_MS = Long.parseLong(System.getenv("WORKLOAD_PAUSE_MS"));
    static final CountDownLatch stopped = new CountDownLatch(1);
    static volatile boolean closed;
    static final Map<String, Object> common = new HashMap<>();

    interface Job {
        void run() throws Exception;
    }

    static Thread start(Job job) {
        var thread = new Thread(() -> {
            try {
                job.run();
            } catch (Exception error) {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        });
        thread.start();
        return thread;
    }

    static KafkaProducer<String, String> producer(String key, Object value) {
        var config = new HashMap<>(common);
        config.put("max.block.ms", 600_000);
        config.put(key, value);
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    static ProducerRecord<String, String> record(String topic, int number) {
        return new ProducerRecord<>(topic, number % PARTITIONS, null, "" + number);
    }

    static void transact(String topic, int first) throws Exception {
        KafkaProducer<String, String> producer = null;
        for (int start = first; !stopped.await(PAUSE_MS * 10, TimeUnit.MILLISECONDS) || producer == null;
                start += PARTITIONS) {
            boolean commit = start / PARTITIONS % 4 != 3;
            try {
                if (producer == null) {
                    producer = producer("transactional.id", topic);
                    producer.initTransactions();
                }
                producer.beginTransaction();
                for (int i = 0; i < PARTITIONS; i++) {
                    producer.send(record(topic, start + i));
                }
                producer.flush();
                if (commit) {
                    producer.commitTransaction();
                } else {
                    producer.abortTransaction();
                }
            } catch (KafkaException error) {
                System.err.println("transaction " + start + ": " + error);
                producer.close(Duration.ZERO);
                producer = null;
            }
            for (int i = 0; commit && i < PARTITIONS; i++) {
                System.out.println((producer == null ? "uncertain " : "committed ") + (start + i));
            }
        }
        producer.close();
    }

    static void produce(String topic, int first) throws Exception {
        var transactions = start(() -> transact(topic + "-txn", first));
        int next = first;
        try (var producer = producer("delivery.timeout.ms", Integer.MAX_VALUE)) {
            while (!stopped.await(PAUSE_MS, TimeUnit.MILLISECONDS)) {
                int number = next++;
                producer.send(record(topic, number),
                        (where, error) -> System.out.println((error == null ? "receipt " : "failed ") + number));
            }
        }
        transactions.join();
        System.out.println("total " + (next - first));
    }

    static class Rebalances implements ConsumerRebalanceListener {
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            partitions.forEach(each -> System.out.println("assigned " + each.partition()));
        }

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            partitions.forEach(each -> System.out.println("revoked " + each.partition()));
        }

        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            partitions.forEach(each -> System.out.println("lost " + each.partition()));
        }
    }

    static void consume(String topic) {
        var config = new HashMap<>(common);
        config.putAll(Map.of("group.id", topic, "auto.offset.reset", "earliest", "isolation.level", "read_committed"));
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic, topic + "-txn"), new Rebalances());
            while (!closed) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println((record.topic().equals(topic) ? "group " : "isolated ") + record.value());
                }
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        common.put("bootstrap.servers", arguments[0]);
        for (int i = 3; i < arguments.length; i++) {
            String[] property = arguments[i].split("=", 2);
            common.put(property[0], property[1]);
        }
        start(() -> produce(arguments[1], Integer.parseInt(arguments[2])));
        start(() -> consume(arguments[1]));
        System.in.read();
        stopped.countDown();
        System.in.readAllBytes();
        closed = true;
    }
}
