package shim;

import java.nio.file.*;
import java.util.concurrent.*;

/** Worker FOLDER CLASS[#METHODS]...: runs each class that no other JVM has claimed, because a JVM's start is costly. */
public class Worker {
    public static void main(String[] args) throws Exception {
        // Otherwise the tests would go on and fail during the shutdown, and --resume would keep those results.
        sun.misc.Signal.handle(new sun.misc.Signal("INT"), signal -> Runtime.getRuntime().halt(130));
        try {
            for (int i = 1; i < args.length; i++) {
                String[] parts = (args[i] + "#.*").split("#");
                Path folder = Files.createDirectories(Path.of(args[0], parts[0]));
                if (folder.resolve("claimed").toFile().createNewFile()) run(folder, parts[0], parts[1]);
            }
        } catch (Exception | Error e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0); // tests leave threads and shutdown hooks behind
    }

    static void run(Path folder, String name, String methods) throws Exception {
        long began = System.nanoTime();
        Results.open(folder);
        FutureTask<Void> tests = new FutureTask<>(() -> {
            Run.run(name, methods);
            return null;
        });
        new Thread(tests, "tests").start(); // Mockito keeps the mistakes of a class in its thread
        try {
            tests.get();
        } catch (ExecutionException e) {
            Results.end("class", e.getCause());
        }
        Results.begin("class", "is stopping its brokers");
        Oxbowd.removeAll();
        Results.append("seconds", (System.nanoTime() - began) / 1_000_000_000 + "\n");
    }
}
