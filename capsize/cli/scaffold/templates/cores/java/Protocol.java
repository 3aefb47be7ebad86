import java.io.*;
import java.util.*;
/** The protocol of `capsize simulate --core`, the same for every core in Java: a line of events in, answers out. */
public final class Protocol {
    /** One node. It reads no clock, starts no thread, and draws no randomness but from the seed of its boot. */
    public interface Core {
        void tick(long now); // the time in µs; called before every other event, too
        void message(long from, String data); // from another node
        void request(String id, String f, String key, Object value); // from a client; Out.reply answers, now or later
        void synced(Object token, boolean ok); // the result of a sync with a token
        void finish(); // called after every event: write, sync, send, apply, reply
    }
    /** Starts a node: `boot` has name, members, seed, settings, and the disk with all that survived a crash. */
    public interface Start {
        Core boot(Map<String, Object> boot, long now, Out out);
    }
    /** What a node does. The simulator does it in this order, and may crash the node between any two steps. */
    public static final class Out {
        public long wake; // when the node wants its next tick, in µs
        public Map<String, Object> state = Map.of(); // facts for the checkers: role, term, commit, applied
        private List<Object> script = new ArrayList<>();
        /** Writes a batch; null deletes a key. It is atomic, but durable only after the next sync. */
        public void write(Map<String, String> batch) { add("write", new TreeMap<>(batch)); }
        /** Waits until all writes are durable. With a token, the node goes on: Core.synced follows. */
        public void sync() { add("sync"); }
        public void sync(Object token) { add("sync", token); }
        /** Sends a message. Its kind is its type, for faults and for the reader. */
        public void send(long to, String data, String kind) { add("send", to, data, kind); }
        /** Answers a client: "ok" with a result, "fail" (it certainly did not happen) or "info" (unknown). */
        public void reply(String id, String outcome, Object result) { add("reply", id, outcome, result); }
        /** Reports an entry that was carried out, and `restored` a snapshot that replaced everything. */
        public void applied(long index, long term, Object entry) { add("applied", index, term, entry.hashCode()); }
        public void restored(long index, long term) { add("restored", index, term); }
        /** Reports a broken rule and ends the run. A cause is a message: Map.of("from", 2, "to", 1, "data", data). */
        public void violation(String name, String sentence, String advice, Map<?, ?>... causes) {
            add("violation", name, sentence, advice, Arrays.stream(causes).map(TreeMap<Object, Object>::new).toList());
        }
        private void add(Object... step) { script.add(Arrays.asList(step)); }
    }
    private record Node(Core core, Out out) {}
    /** Answers lines of events until stdin ends. `hello` says what the core can do. */
    public static void serve(Map<String, Object> hello, Start start) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, "UTF-8"), 1 << 20);
        PrintStream answers = new PrintStream(new FileOutputStream(FileDescriptor.out), false, "UTF-8");
        Map<Object, Node> nodes = new HashMap<>();
        for (; (text = in.readLine()) != null; answers.flush()) {
            List<Object> line = new ArrayList<>();
            at = 0;
            for (Object event : (List<?>) value())
                line.add(((List<?>) event).get(2).equals("hello") ? hello : step(nodes, (List<?>) event, start));
            answers.print(json(line) + "\n");
        }
    }

    @SuppressWarnings("unchecked")
    private static Object step(Map<Object, Node> nodes, List<?> event, Start start) {
        try {
            long now = (Long) event.get(1);
            String word = (String) event.get(2);
            if (word.equals("boot")) {
                Out out = new Out();
                nodes.put(event.get(0), new Node(start.boot((Map<String, Object>) event.get(3), now, out), out));
            }
            Core core = nodes.get(event.get(0)).core;
            Out out = nodes.get(event.get(0)).out;
            core.tick(now);
            if (word.equals("message"))
                for (int i = 3; i < event.size(); i += 2) core.message((Long) event.get(i), (String) event.get(i + 1));
            if (word.equals("request"))
                core.request((String) event.get(3), (String) event.get(4), (String) event.get(5), event.get(6));
            if (word.equals("synced") || word.equals("failed")) core.synced(event.get(3), word.equals("synced"));
            core.finish();
            if (word.equals("end")) nodes.remove(event.get(0));
            List<Object> script = out.script;
            out.script = new ArrayList<>();
            return Map.of("do", script, "wake", out.wake, "state", out.state);
        } catch (RuntimeException | Error why) {
            StringWriter stack = new StringWriter();
            why.printStackTrace(new PrintWriter(stack));
            return Map.of("died", stack.toString());
        }
    }

    private static String json(Object value) {
        StringJoiner parts = new StringJoiner(",");
        if (value instanceof Map<?, ?> map) {
            map.forEach((key, each) -> parts.add(json(key) + ":" + json(each)));
            return "{" + parts + "}";
        }
        if (value instanceof List<?> list) {
            list.forEach(each -> parts.add(json(each)));
            return "[" + parts + "]";
        }
        if (!(value instanceof String string)) return String.valueOf(value);
        return '"' + string.replace("\\", "\\\\").replace("\"", "\\\"").replace("\n", "\\n").replace("\t", "\\t") + '"';
    }

    private static String text; // the line that is read, and the place in it
    private static int at;
    private static Object value() {
        char first = text.charAt(at);
        if (first == '"') return string();
        if (first == '[' || first == '{') {
            List<Object> list = new ArrayList<>();
            Map<String, Object> map = new LinkedHashMap<>();
            for (at++; text.charAt(at) != ']' && text.charAt(at) != '}'; at += text.charAt(at) == ',' ? 1 : 0)
                if (first == '[') list.add(value());
                else map.put(string(), at++ < 0 ? null : value());
            at++;
            return first == '[' ? list : map;
        }
        int begin = at;
        while (",]}".indexOf(text.charAt(at)) < 0) at++;
        String word = text.substring(begin, at);
        if (word.equals("true") || word.equals("false")) return word.equals("true");
        return word.equals("null") ? null : (Object) Long.parseLong(word);
    }
    private static String string() {
        StringBuilder read = new StringBuilder();
        while (text.charAt(++at) != '"') read.append(text.charAt(text.charAt(at) == '\\' ? ++at : at));
        at++;
        return read.toString();
    }
}
