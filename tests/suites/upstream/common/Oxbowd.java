package shim;

import java.io.*;
import java.net.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;

/** One oxbowd on a fresh folder. The run has its own network namespace, so ports are simply counted up. */
public class Oxbowd {
    static final String PROGRAM = System.getProperty("oxbowd");
    static final Pattern OUT_OF_RANGE = Pattern.compile(
            "(\\w+(?:Ms|Seconds|Minutes|MaxLength)): \"(\\d+)\" is not a whole number from (\\d+) to (\\d+)");
    static final AtomicInteger PORTS = new AtomicInteger();
    static final Set<Oxbowd> ALL = ConcurrentHashMap.newKeySet();
    final Map<String, Object> settings = new TreeMap<>();
    final Path folder = Files.createTempDirectory("oxbowd");
    final int web = port();
    int pulsar = port();
    /** The settings of the test that this broker lacks, or has with another value. */
    final Set<String> dropped = ConcurrentHashMap.newKeySet();
    volatile Process process;

    static int port() { return Integer.getInteger("ports") + PORTS.getAndIncrement() % 900; }

    Oxbowd() throws IOException {
        settings.putAll(Map.of("webServicePort", web, "brokerServicePort", pulsar, "advertisedAddress", "localhost",
                "managedLedgerCacheSizeMB", 32));
        for (String key : List.of("metadataStoreUrl", "storageUrl")) {
            String url = System.getProperty(key);
            if (url != null) settings.put(key, url.replace("UNIQUE", folder.getFileName().toString()));
        }
        ALL.add(this);
    }

    /** Tells the current case that it has a broker, and what that lacks. */
    void report() {
        Results.hadBroker = true;
        dropped.forEach(Results::drop);
    }

    static void reportAll() { ALL.stream().filter(each -> each.process != null).forEach(Oxbowd::report); }

    synchronized void start() throws Exception {
        if (process != null) return;
        List<String> command = new ArrayList<>(List.of(PROGRAM, "--data", folder.resolve("data").toString()));
        settings.forEach((key, value) -> command.addAll(List.of("--set", key + "=" + value)));
        Results.append("oxbowd.log", settings + "\n");
        Process started = new ProcessBuilder(command).redirectErrorStream(true).start();
        CompletableFuture<String> refusal = new CompletableFuture<>();
        daemon("oxbowd-log", () -> {
            String last = "";
            try {
                for (String line; (line = started.inputReader().readLine()) != null; last = line) {
                    Results.append("oxbowd.log", line + "\n");
                    if (line.contains("oxbowd.ready")) refusal.complete(null);
                }
            } finally {
                refusal.complete(last);
            }
            return null;
        });
        if (refusal.get() == null)
            process = started;
        else if (clamp(refusal.get()))
            start();
        else if (!settings.keySet().stream().anyMatch(refusal.get()::contains))
            throw new IOException(refusal.get());
        else
            throw new StandIn.Unreachable("a setting that oxbowd refuses: " + refusal.get());
        report();
    }

    /**
     * A value outside Oxbow's range, which a test gives to mean "never", "at once" or "any", becomes the nearest one
     * inside.
     */
    boolean clamp(String refusal) {
        var m = OUT_OF_RANGE.matcher(refusal);
        if (!m.find()) return false;
        dropped.add(m.group(1));
        return settings.put(m.group(1), m.group(Long.parseLong(m.group(2)) < Long.parseLong(m.group(3)) ? 3 : 4))
                != null;
    }

    /** A crash, or a stop that hangs, is a result of its own. */
    synchronized void stop() {
        if (process == null) return;
        process.toHandle().destroy();
        if (process.onExit().completeOnTimeout(null, 70, TimeUnit.SECONDS).join() == null)
            process.destroyForcibly().onExit().join();
        if (process.exitValue() != 0) Results.line("crashes", "oxbowd", "exit status " + process.exitValue());
        process = null;
    }

    void remove() throws IOException {
        stop();
        if (ALL.remove(this)) try (var files = Files.walk(folder)) {
                files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
            }
    }

    static void removeAll() throws IOException {
        for (Oxbowd each : ALL) each.remove();
        StandIn.forgetAll();
    }

    static void daemon(String name, Callable<?> work) {
        Thread thread = new Thread(new FutureTask<>(work), name);
        thread.setDaemon(true);
        thread.start();
    }
}
