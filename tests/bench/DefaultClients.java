import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.pulsar.client.api.PulsarClient;

/**
 * The loads of fast_writes.py, in one JVM that stays warm.
 *
 * <p>Each input line is one measurement: ADDRESS TOPIC SECONDS LOAD. The load "stream" is followed by the records per
 * second (0: no limit), the number of producers, and their settings as NAME=VALUE. The output has three lines for each:
 * one when the measurement begins, its results as JSON when it ends, and one when the clients are closed.
 */
public class DefaultClients {
    static final byte[] PAYLOAD = new byte[1024];
    static final long LEAD_IN_NS = 700_000_000;
    static final int PULSAR_BACKLOG = 500;

    interface Action {
        void run() throws Exception;
    }

    /** Counts operations, from LEAD_IN_NS after the first one has completed. Times have a resolution of 1 %. */
    static class Meter {
        static final double STEP = Math.log(1.01);
        final long[] histogram = new long[3000];
        final double seconds;
        long total, count, firstNs, beganNs;
        boolean measuring;
        volatile boolean done;

        Meter(double seconds) {
            this.seconds = seconds;
        }

        synchronized void complete(long startNs) {
            long now = System.nanoTime();
            if (total++ == 0) {
                firstNs = now;
            }
            if (measuring) {
                histogram[(int) Math.round(Math.log(Math.max(1, now - startNs)) / STEP)]++;
                count++;
                if (now - beganNs >= seconds * 1e9) {
                    finish((now - beganNs) / 1e9);
                }
            } else if (!done && now - firstNs >= LEAD_IN_NS) {
                measuring = true;
                beganNs = now;
                System.out.println("measuring");
            }
        }

        void finish(double elapsed) {
            measuring = false;
            done = true;
            System.out.printf(
                    "{\"seconds\": %s, \"rate\": %s, \"total\": %s, \"p50\": %s, \"p99\": %s, \"max\": %s}%n",
                    elapsed, count / elapsed, total, quantileMs(0.5), quantileMs(0.99), quantileMs(1));
        }

        double quantileMs(double share) {
            int index = 0;
            for (long seen = histogram[0]; seen < share * count; ) {
                seen += histogram[++index];
            }
            return Math.exp(index * STEP) / 1e6;
        }

        void time(Action action) throws Exception {
            long start = System.nanoTime();
            action.run();
            complete(start);
        }

        void repeat(Action action) throws Exception {
            while (!done) {
                time(action);
            }
        }
    }

    final String address, topic;
    final Meter meter;

    DefaultClients(String address, String topic, double seconds) {
        this.address = address;
        this.topic = topic;
        this.meter = new Meter(seconds);
    }

    public static void main(String[] arguments) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> fail(error));
        new Random(1).nextBytes(PAYLOAD);
        for (var input = new Scanner(System.in); input.hasNextLine(); System.out.println("closed")) {
            var words = new Scanner(input.nextLine());
            var run = new DefaultClients(words.next(), words.next(), Double.parseDouble(words.next()));
            String load = words.next();
            switch (load) {
                case "stream" -> run.stream(words.nextInt(), words.nextInt(), words.tokens().toArray(String[]::new));
                case "send" -> run.send();
                case "commit" -> run.commit();
                case "transact" -> run.transact();
                case "pulsar-send" -> run.pulsarSend();
                case "pulsar-ack" -> run.pulsarAcknowledge();
                default -> throw new IllegalArgumentException("there is no load " + load);
            }
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    KafkaProducer<byte[], byte[]> newProducer(String... settings) {
        var all = new HashMap<String, Object>(Map.of("bootstrap.servers", address));
        for (String setting : settings) {
            all.put(setting.split("=")[0], setting.split("=")[1]);
        }
        return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
    }

    KafkaConsumer<byte[], byte[]> newConsumer() {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "group.id", "bench");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(List.of(new TopicPartition(topic, 0)));
        return consumer;
    }

    Map<TopicPartition, OffsetAndMetadata> nextOffset() {
        return Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(meter.total));
    }

    /** The loop of kafka-producer-perf-test. It drops what is unsent at the end, which could take minutes to send. */
    void stream(int rate, int count, String[] settings) throws Exception {
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        for (int i = 0; i < count; i++) {
            producers.add(newProducer(settings));
            producers.get(i).send(new ProducerRecord<>(topic, PAYLOAD)).get();
        }
        for (long sent = 0, began = System.nanoTime(); !meter.done; sent++) {
            if (rate > 0 && sent * 1e9 / rate > System.nanoTime() - began) {
                LockSupport.parkNanos(Math.max(1_000_000, 1_000_000_000 / rate));
            }
            long start = System.nanoTime();
            producers.get((int) (sent % count)).send(new ProducerRecord<>(topic, PAYLOAD), (metadata, error) -> {
                if (error == null) {
                    meter.complete(start);
                } else if (!meter.done) {
                    fail(error);
                }
            });
        }
        producers.forEach(producer -> producer.close(Duration.ZERO));
    }

    void send() throws Exception {
        try (var producer = newProducer()) {
            meter.repeat(() -> producer.send(new ProducerRecord<>(topic, PAYLOAD)).get());
        }
    }

    void commit() throws Exception {
        try (var consumer = newConsumer()) {
            meter.repeat(() -> consumer.commitSync(nextOffset()));
        }
    }

    void transact() throws Exception {
        try (var producer = newProducer("transactional.id=writer"); var consumer = newConsumer()) {
            producer.initTransactions();
            meter.repeat(() -> {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, PAYLOAD));
                producer.sendOffsetsToTransaction(nextOffset(), consumer.groupMetadata());
                producer.commitTransaction();
            });
        }
    }

    void pulsarSend() throws Exception {
        try (var client = PulsarClient.builder().serviceUrl(address).build()) {
            var producer = client.newProducer().topic(topic).create();
            meter.repeat(() -> producer.send(PAYLOAD));
        }
    }

    /** By default, the client itself would hold an acknowledgement for 100 ms, and until its whole batch has one. */
    void pulsarAcknowledge() throws Exception {
        try (var client = PulsarClient.builder().serviceUrl(address).build()) {
            var consumer = client.newConsumer().topic(topic).subscriptionName("bench").isAckReceiptEnabled(true)
                    .acknowledgmentGroupTime(0, TimeUnit.SECONDS).subscribe();
            var producer = client.newProducer().topic(topic).enableBatching(false).create();
            while (!meter.done) {
                for (int i = 0; i < PULSAR_BACKLOG; i++) {
                    producer.sendAsync(PAYLOAD);
                }
                producer.flush();
                for (int i = 0; i < PULSAR_BACKLOG && !meter.done; i++) {
                    var message = consumer.receive();
                    meter.time(() -> consumer.acknowledge(message));
                }
            }
        }
    }
}
