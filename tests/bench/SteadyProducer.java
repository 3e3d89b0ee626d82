import java.io.BufferedOutputStream;
import java.io.PrintStream;
import java.util.ArrayList;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Sends records of 1 KiB on a fixed schedule to each partition in turn, with the producer's defaults.
 *
 * <p>Arguments: bootstrap servers, topic, records per second, N, and the number of producers, which take turns. It prints
 * "ready" when the schedule begins, and ends when its input has a line. It then prints, for every Nth record,
 * System.nanoTime of when it was due and acknowledged.
 */
public class SteadyProducer {
    static final int RECORDS_MAX = 3_000_000;

    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1];
        long step = 1_000_000_000L / Integer.parseInt(arguments[2]), began;
        long[] acknowledged = new long[RECORDS_MAX];
        byte[] payload = new byte[1024];
        int sent = 0, sample = Integer.parseInt(arguments[3]);
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        try {
            for (int i = 0; i < Integer.parseInt(arguments[4]); i++) {
                producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
                producers.get(i).send(new ProducerRecord<>(topic, 0, null, payload)).get();
            }
            int partitions = producers.get(0).partitionsFor(topic).size();
            System.out.println("ready");
            began = System.nanoTime();
            for (; sent / sample < RECORDS_MAX && (sent % 100 != 0 || System.in.available() == 0); sent++) {
                int number = sent;
                while (System.nanoTime() < began + number * step) {
                    LockSupport.parkNanos(began + number * step - System.nanoTime());
                }
                var producer = producers.get(number % producers.size());
                producer.send(new ProducerRecord<>(topic, number % partitions, null, payload), (metadata, error) -> {
                    if (error != null) {
                        error.printStackTrace();
                        Runtime.getRuntime().halt(1);
                    }
                    if (number % sample == 0) {
                        acknowledged[number / sample] = System.nanoTime();
                    }
                });
            }
        } finally {
            producers.forEach(KafkaProducer::close);
        }
        try (var out = new PrintStream(new BufferedOutputStream(System.out))) {
            for (int number = 0; number < sent; number += sample) {
                out.println((began + number * step) + " " + acknowledged[number / sample]);
            }
        }
    }
}
