package shim;

import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.ConcurrentSkipListSet;

/** Writes the results of one class into its folder, in the format that verdicts.py describes. */
public class Results {
    static final long LIMIT_MS = 1000L * Integer.getInteger("limit");
    static final Timer TIMER = new Timer(true);
    static final Map<String, Integer> INVOCATIONS = new HashMap<>();
    /** The settings and assertions that the current case had to do without. */
    static final Set<String> DROPPED = new ConcurrentSkipListSet<>();
    static volatile Path folder;
    static volatile String unreachable;
    static volatile boolean hadBroker;
    static String current = "class";
    static long began;
    static int tolerated;
    static TimerTask watch;

    static synchronized void open(Path next) throws IOException {
        folder = next;
        INVOCATIONS.clear();
        PrintStream log = new PrintStream(new FileOutputStream(next.resolve("client.log").toFile(), true));
        System.setOut(log);
        System.setErr(log);
    }

    /** Parameters can print as addresses, so the cases of a method are numbered: testSeek, testSeek/2. */
    static synchronized String nextCase(String method) {
        int number = INVOCATIONS.merge(method, 1, Integer::sum);
        return number == 1 ? method : method + "/" + number;
    }

    static synchronized void begin(String name, String parameters) {
        unreachable = null;
        hadBroker = Oxbowd.PROGRAM == null;
        DROPPED.clear();
        Oxbowd.reportAll();
        current = name;
        tolerated = 0;
        began = System.currentTimeMillis();
        append("oxbowd.log", "=== " + name + "\n");
        long cpuMs = ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis();
        System.out.printf("=== %s at %tT, after %d CPU ms: %s%n", name, began, cpuMs, parameters);
        watch(Thread.currentThread());
    }

    /** Interrupts a case at its time limit. If that does not end it, the JVM ends, and the runner starts another. */
    static void watch(Thread thread) {
        if (watch != null) watch.cancel();
        watch = new TimerTask() {
            public void run() {
                thread.interrupt();
                if (System.currentTimeMillis() - began < 2 * LIMIT_MS) return;
                line("fails", current, "it hangs");
                Oxbowd.ALL.forEach(Oxbowd::stop);
                Runtime.getRuntime().halt(1);
            }
        };
        TIMER.schedule(watch, LIMIT_MS, 10_000);
    }

    static synchronized void end(String name, Throwable failure) {
        if (watch != null) watch.cancel();
        Thread.interrupted();
        Oxbowd.reportAll();
        if (failure != null) trace(name, failure);
        if (failure != null && unreachable != null)
            line("left_out", name, "needs " + unreachable);
        else if (failure != null)
            line("fails", name, failure.toString());
        else if (!hadBroker)
            line("left_out", name, "uses no broker");
        else
            line("passes", name, String.join(" ", DROPPED));
    }

    public static void drop(String what) { DROPPED.add(what); }

    /** With --lenient, notes a failed assertion and lets the test go on, unless the test would catch it. */
    public static boolean tolerate(Object expected, Object actual) {
        if (!Boolean.getBoolean("lenient") || tolerated == 20) return false;
        AssertionError failure = new AssertionError("expected: <" + expected + "> but was: <" + actual + ">");
        if (Arrays.toString(failure.getStackTrace()).matches(".*(awaitility|\\.retry|waitUntilTrue|assertThrows).*"))
            return false;
        tolerated++;
        trace(current, failure);
        line("fails", current, failure.toString());
        return true;
    }

    static void trace(String name, Throwable failure) {
        StringWriter trace = new StringWriter();
        failure.printStackTrace(new PrintWriter(trace));
        String ownFrames = trace.toString().replaceAll("\\s+at (java\\.base|org\\.junit|org\\.testng|scala).*", "");
        append("traces.txt", "=== " + name + "\n" + ownFrames);
    }

    static void line(String verdict, String name, String detail) {
        append("results.tsv", String.join("\t", verdict, name, detail.replaceAll("[^!-~]+", " ")) + "\n");
    }

    static void append(String file, String text) {
        try {
            Files.write(folder.resolve(file), text.getBytes(), StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
