import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The clients of cold_reads.py. Each input line is ADDRESS TOPIC VERB RECORDS, with the records of one partition, and is
 * answered by a line of JSON. The verb "write" is followed by the size of a record and the records per second, where 0
 * gives each record a batch of its own.
 */
public class ColdReads {
    static final long EPOCH_MS = System.currentTimeMillis(); // a record's timestamp is this plus its offset

    public static void main(String[] arguments) throws Exception {
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = new Scanner(input.nextLine());
            Map<String, Object> settings = Map.of("bootstrap.servers", words.next());
            String topic = words.next(), verb = words.next();
            int records = words.nextInt();
            if (verb.equals("write")) {
                write(settings, topic, records, new byte[words.nextInt()], words.nextInt());
                System.out.println("{}");
                continue;
            }
            try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                var all = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
                System.out.println(verb.equals("read") ? read(consumer, all, records) : search(consumer, all, records / 2));
            }
        }
    }

    static void write(Map<String, Object> settings, String topic, int records, byte[] value, int rate) throws Exception {
        new Random(1).nextBytes(value);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            int partitions = producer.partitionsFor(topic).size();
            long began = System.nanoTime();
            for (int i = 0; i < records * partitions; i++) {
                var sent = producer.send(new ProducerRecord<>(topic, i % partitions, EPOCH_MS + i / partitions, null, value));
                if (rate == 0 || i == partitions - 1) {
                    producer.flush();
                    sent.get();
                    began = System.nanoTime();
                } else {
                    LockSupport.parkNanos(began + (i - partitions) * 1_000_000_000L / rate - System.nanoTime());
                }
            }
        }
    }

    static double secondsSince(long beganNs) {
        return (System.nanoTime() - beganNs) / 1e9;
    }

    static String read(KafkaConsumer<byte[], byte[]> consumer, List<TopicPartition> all, int records) {
        long began = System.nanoTime(), bytes = 0;
        double first = 0;
        consumer.assign(all);
        consumer.seekToBeginning(all);
        for (int left = records * all.size(); left > 0; ) {
            var polled = consumer.poll(Duration.ofMinutes(2));
            if (polled.isEmpty()) {
                throw new IllegalStateException(left + " records are missing");
            }
            first = bytes == 0 ? secondsSince(began) : first;
            left -= polled.count();
            for (var record : polled) {
                bytes += record.value().length;
            }
        }
        return "{\"first\": %s, \"seconds\": %s, \"bytes\": %s}".formatted(first, secondsSince(began), bytes);
    }

    static String search(KafkaConsumer<byte[], byte[]> consumer, List<TopicPartition> all, int offset) {
        var times = new HashMap<TopicPartition, Long>();
        all.forEach(partition -> times.put(partition, EPOCH_MS + offset));
        long began = System.nanoTime();
        for (var found : consumer.offsetsForTimes(times).entrySet()) {
            if (found.getValue().offset() != offset) {
                throw new IllegalStateException(found + " is not at offset " + offset);
            }
        }
        return "{\"seconds\": %s}".formatted(secondsSince(began));
    }
}
