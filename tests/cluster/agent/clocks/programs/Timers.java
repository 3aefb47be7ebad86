import java.nio.channels.Selector;
import java.util.Map;
import java.util.concurrent.*;

/** Waits in every usual way: first for an hour, then for 50 ms. Prints "NAME SECONDS-ASKED SECONDS-WAITED" for each. */
public class Timers {
    interface Way {
        void await(long millis) throws Exception;
    }

    static void byMonitor(long millis) throws InterruptedException {
        Object monitor = new Object();
        synchronized (monitor) {
            monitor.wait(millis);
        }
    }

    public static void main(String[] arguments) throws Exception {
        Map<String, Way> ways = Map.of(
            "sleep", Thread::sleep,
            "monitor", Timers::byMonitor,
            "queue", millis -> new LinkedBlockingQueue<>().poll(millis, TimeUnit.MILLISECONDS),
            "executor", millis -> Executors.newScheduledThreadPool(1).schedule(() -> {}, millis, TimeUnit.MILLISECONDS).get(),
            "selector", millis -> Selector.open().select(millis));
        System.out.println("ways " + ways.size());
        ways.forEach((name, way) -> new Thread(() -> {
            for (long millis : new long[] {3_600_000, 50}) {
                long began = System.nanoTime();
                try {
                    way.await(millis);
                } catch (Exception error) {
                    throw new IllegalStateException(error);
                }
                System.out.println(name + " " + millis / 1e3 + " " + (System.nanoTime() - began) / 1e9);
            }
        }).start());
        Thread.currentThread().join();
    }
}
