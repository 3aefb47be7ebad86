import java.util.*;

/**
 * A core without Raft: each node has a map of its own, so `capsize simulate` finds stale reads at once.
 * Put your library in its place at (1) to (5).
 */
public final class Driver implements Protocol.Core {
    private final Protocol.Out out;
    private final Map<String, Object> values = new HashMap<>();

    /** (1) Start your library with the members, or after a crash with what the disk has. */
    private Driver(Map<String, Object> boot, long now, Protocol.Out out) {
        this.out = out;
    }

    /** (2) Let the library's time pass: call its tick as often as due. */
    public void tick(long now) {
        out.wake = now + 25_000;
    }

    /** (3) Give the message to the library. */
    public void message(long from, String data) {}

    /** (4) Propose a write, and reply "ok" when it is applied; reply "fail" if the library refuses it. */
    public void request(String id, String f, String key, Object value) {
        if (f.equals("write")) values.put(key, value);
        out.reply(id, "ok", f.equals("read") ? values.get(key) : null);
    }

    public void synced(Object token, boolean ok) {}

    /** (5) Write what the library wants to keep, then sync, then send its messages, then apply what is committed. */
    public void finish() {
        out.state = Map.of("role", "follower");
    }

    public static void main(String[] arguments) throws Exception {
        // fresh_numbers: if you add the request "members", a removed member never returns under its old number.
        Protocol.serve(
                Map.of("protocol", 1, "name", "my-raft", "requests", List.of("read", "write"), "fresh_numbers", true),
                Driver::new);
    }
}
