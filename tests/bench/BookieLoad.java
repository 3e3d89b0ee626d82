import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import org.apache.bookkeeper.client.BookKeeper;
import org.apache.bookkeeper.client.BookKeeper.DigestType;
import org.apache.bookkeeper.client.LedgerHandle;
import org.apache.bookkeeper.conf.ClientConfiguration;

/**
 * BookKeeper's own client, which shows how fast the bookies are without a broker and without Kafka's clients. Its
 * argument is the metadata service's URI. It answers each line of its input with the bytes per second:
 *
 * <pre>
 * write LEDGERS ENTRY_BYTES SECONDS   writes new ledgers with the quorums 3/3/2
 * read                                reads them all at the same time
 * delete                              deletes them, and answers 0
 * </pre>
 */
public class BookieLoad {
    static final int WRITE_BYTES = 5 << 20; // in flight: the five requests of 1 MiB that Kafka's producer allows itself
    static final int READ_BYTES = 1 << 20; // of one request
    static final int READ_ENTRIES = 1024;
    static final byte[] PASSWORD = {};

    final BookKeeper client;
    final List<LedgerHandle> ledgers = new ArrayList<>();

    BookieLoad(String uri) throws Exception {
        var settings = new ClientConfiguration().setMetadataServiceUri(uri);
        settings.setZkTimeout(60000).setAddEntryTimeout(60).setReadEntryTimeout(60).setThrottleValue(0);
        client = new BookKeeper(settings.setUseV2WireProtocol(true).setNettyMaxFrameSizeBytes(5253120));
    }

    long write(int count, int entryBytes, double seconds) throws Exception {
        for (int i = 0; i < count; i++) {
            ledgers.add(client.createLedger(3, 3, 2, DigestType.CRC32C, PASSWORD));
        }
        var entry = new byte[entryBytes];
        new Random(1).nextBytes(entry);
        var room = new Semaphore(WRITE_BYTES);
        var failure = new CompletableFuture<Void>();
        long entries = 0;
        for (long end = System.nanoTime() + (long) (seconds * 1e9); System.nanoTime() < end; entries++) {
            room.acquire(entryBytes);
            ledgers.get((int) (entries % count)).appendAsync(entry).whenComplete((_, error) -> {
                if (error != null) {
                    failure.completeExceptionally(error);
                }
                room.release(entryBytes);
            });
        }
        room.acquire(WRITE_BYTES);
        failure.getNow(null);
        for (var ledger : ledgers) {
            ledger.close();
        }
        return entries * entryBytes;
    }

    static long read(LedgerHandle ledger) throws Exception {
        long bytes = 0;
        for (long next = 0; next <= ledger.getLastAddConfirmed();) {
            try (var entries = ledger.batchReadAsync(next, READ_ENTRIES, READ_BYTES).get()) {
                for (var entry : entries) {
                    bytes += entry.getEntryBuffer().readableBytes();
                    next++;
                }
            }
        }
        return bytes;
    }

    long readAll() throws Exception {
        long bytes = 0;
        try (var pool = Executors.newVirtualThreadPerTaskExecutor()) {
            var reads = ledgers.stream().map(ledger -> (Callable<Long>) () -> read(ledger)).toList();
            for (var read : pool.invokeAll(reads)) {
                bytes += read.get();
            }
        }
        return bytes;
    }

    long deleteAll() throws Exception {
        for (var ledger : ledgers) {
            client.deleteLedger(ledger.getId());
        }
        ledgers.clear();
        return 0;
    }

    long run(Scanner words) throws Exception {
        return switch (words.next()) {
            case "write" -> write(words.nextInt(), words.nextInt(), Double.parseDouble(words.next()));
            case "read" -> readAll();
            case "delete" -> deleteAll();
            default -> throw new IllegalArgumentException("no such command");
        };
    }

    public static void main(String[] arguments) {
        try {
            var load = new BookieLoad(arguments[0]);
            for (var words = new Scanner(System.in); words.hasNext();) {
                long began = System.nanoTime();
                IO.println(load.run(words) * 1e9 / (System.nanoTime() - began));
            }
        } catch (Exception error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(1); // the client's threads would keep the JVM alive
    }
}
