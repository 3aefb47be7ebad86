import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.ConnectException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.
 *  Requests run at the same time, each in a thread. To get one program for each client instead, remove "concurrent" below. */
public class Client {
    // What your server's replies mean, one per line; `capsize doctor` prints the lines. Example: not-leader 503 ask *
    // ok: a success, or the application's refusal. absent: a read found no key. fail: it did nothing, and never will.
    // not-leader: the same, from a follower. info: it may still take effect. * is any text; the longest pattern wins.
    static final String REPLIES = """
        """;

    /** (2) HOW TO ASK YOUR SERVER: build the request.
     *  `answer` reads the reply: change it if values are wrapped, as in {"value": 5}.
     *  To use your own client library, call it in `answer`, with its retries switched off. */
    static HttpRequest.Builder requestFor(String f, String key, String value) {
        // @IF SPEC@
        // `f` is a method of the class in spec.py, `key` names the object, and `value` holds the arguments by name.
        var path = key.equals("null") ? "/" + f : "/" + key + "/" + f;
        // @ELSE@
        var path = key.equals("null") ? "/" + f : "/kv/" + key;
        // @END@
        var request = HttpRequest.newBuilder(URI.create("http://" + server + path));
        return switch (f) {
            // @IF SPEC@
            // @ELSE@
            case "read" -> request.GET(); // a value is a number or a text, here as JSON
            case "write" -> request.PUT(HttpRequest.BodyPublishers.ofString(value));
            // @END@
            case "status" -> request.GET(); // with `status = true` in system.toml; answers {"role": "leader", "term": 4, "leader": "n2"}
            // Each of these allows more faults. Switch it on under [client] in system.toml. `value` names the node: "n2".
            case "members", "replica" -> request.GET(); // answer ["n1", "n2", "n3"], the voters; and [applied index, "digest of the data"]
            case "snapshot", "transfer", "add_member", "remove_member" -> request.POST(HttpRequest.BodyPublishers.ofString(value)); // answer a removal only when it is committed
            // @IF SPEC@
            default -> request.POST(HttpRequest.BodyPublishers.ofString(value));
            // @ELSE@
            // Compare-and-set finds more bugs. `value` is [old, new]: write new only if the key has old, in one step. Answer
            // true, or false if it had another value. Then remove "cas" from `lacks` in system.toml.
            // case "cas" -> request.uri(URI.create("http://" + server + path + "/cas")).POST(HttpRequest.BodyPublishers.ofString(value));
            default -> null;
            // @END@
        };
    }

    /** A request. Its keys always come in this order, so no JSON library is needed. */
    static final Pattern LINE = Pattern.compile("\\{\"id\": (\\d+)(?:, \"connection\": \\d+, \"timeout_s\": ([^,]+))?, \"f\": \"([\\w-]+)\", \"key\": (.*?), \"value\": (.*)}");
    static { // Java reads it once, when the first client is made
        System.setProperty("jdk.httpclient.keepalive.timeout", "0"); // on a kept connection, Java may repeat a request by itself
    }

    static final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static final Pattern REPORTS_ERROR = Pattern.compile("\"err(or)?\":(\"[^\"]|[{t1-9-])|\"success\":false");
    static String server;

    /** Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.
     *  An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft. */
    static String answer(String f, String key, String value, Duration timeout) throws Exception {
        if (f.equals("open")) {
            int colon = server.lastIndexOf(':');
            var address = new InetSocketAddress(server.substring(0, colon), Integer.parseInt(server.substring(colon + 1)));
            try (var socket = new Socket()) {
                socket.connect(address, (int) timeout.toMillis());
            }
            return ok("null");
        }
        var request = requestFor(f, key, value);
        if (request == null) return error("fail", "unknown operation " + f);
        if (request.build().bodyPublisher().isPresent()) request.header("Content-Type", "application/json");
        var reply = exchange(request, timeout, 3);
        int status = reply.statusCode();
        var text = (status + " " + reply.body()).strip().replaceAll("\\s+", " ");
        var meaning = listedMeaning(f, text);
        if (meaning.isEmpty()) meaning = usualMeaning(f, key, value, status, reply.body());
        return switch (meaning) {
            // @IF SPEC@
            case "ok" -> status >= 300 ? ok("{\"error\": " + status + "}") : ok(valueOf(reply.body()));
            // @ELSE@
            case "ok" -> {
                if (f.equals("cas")) yield ok(status >= 300 ? "false" : isJson(reply.body()) ? reply.body() : "true");
                yield reply.request().method().equals("GET") ? ok(status < 300 ? valueOf(reply.body()) : "false") : ok("null");
            }
            case "absent" -> ok("null");
            // @END@
            case "not-leader" -> error("fail", text) + ", \"not_leader\": true";
            case "fail", "info" -> error(meaning, text);
            default -> error("info", text) + ", \"unlisted\": \"Client.java\"";
        };
    }

    /** Return what REPLIES says about a reply; "" if no line matches. */
    static String listedMeaning(String f, String text) {
        String listed = "", longest = "";
        for (var line : REPLIES.split("\n")) {
            var parts = line.strip().split(" +", 2);
            if (parts.length < 2 || parts[1].length() <= longest.length() || (parts[0].equals("absent") && !f.equals("read"))) continue;
            if (text.matches(Pattern.quote(parts[1]).replace("*", "\\E.*\\Q"))) {
                listed = parts[0];
                longest = parts[1];
            }
        }
        return listed;
    }

    /** Return what a reply means with every server; "" if only REPLIES can tell. */
    static String usualMeaning(String f, String key, String value, int status, String content) {
        var body = content.toLowerCase(Locale.ROOT);
        if (Set.of(301, 302, 307, 308, 421).contains(status)) return "not-leader";
        if (Set.of(401, 405, 415).contains(status)) return "fail";
        if (f.equals("remove_member") && (status == 202 || body.contains("leader") || body.contains("false"))) return ""; // perhaps not committed
        if (!key.equals("null") && (status == 202 || body.contains("leader"))) return "";
        // @IF SPEC@
        if (!key.equals("null") && !body.isBlank() && !isJson(content)) return "";
        // @ELSE@
        if (f.equals("read") && status == 404) return "absent";
        if (Set.of("read", "get", "cas").contains(f) && !isJson(content)) return "";
        if (f.equals("write")) { // any word but a field's name may be a refusal, as in {"committed": false}
            var known = (" ok success true null " + key + " " + value + " ").toLowerCase(Locale.ROOT).replaceAll("[^a-z]", " ");
            for (var word : body.replaceAll("\"[^\"]*\"\\s*:", "").split("[^a-z]+")) {
                if (!word.isEmpty() && !known.contains(" " + word + " ")) return "";
            }
        }
        // @END@
        return status < 300 && !REPORTS_ERROR.matcher(body.replaceAll("\\s", "")).find() ? "ok" : "";
    }

    /** Send a request, and follow redirects: a follower may name the leader. Java itself would turn some into a GET. */
    static HttpResponse<String> exchange(HttpRequest.Builder request, Duration timeout, int redirects) throws Exception {
        var reply = http.send(request.timeout(timeout).build(), HttpResponse.BodyHandlers.ofString());
        var leader = reply.headers().firstValue("Location");
        if (Set.of(301, 302, 307, 308).contains(reply.statusCode()) && leader.isPresent() && redirects > 0) {
            return exchange(request.uri(reply.uri().resolve(leader.get())), timeout, redirects - 1);
        }
        return reply;
    }

    static final Pattern STRING = Pattern.compile("\"(?:[^\"\\\\\\x00-\\x1f]++|\\\\[\"\\\\/bfnrt]|\\\\u\\p{XDigit}{4})*+\"");
    static final Pattern SCALAR = Pattern.compile("true|false|null|-?(0|[1-9]\\d*)(\\.\\d+)?([eE][-+]?\\d+)?");
    static final Pattern FLAT = Pattern.compile("\\[(?:[\"0](?:,[\"0])*+)?]|\\{(?:\":[\"0](?:,\":[\"0])*+)?}");

    /** Return whether a body is JSON. Each string shrinks to " and each other value to 0, until one is left. */
    static boolean isJson(String body) {
        if (STRING.matcher(body).replaceAll("").contains("\"")) return false;
        var text = SCALAR.matcher(STRING.matcher(body).replaceAll("\"")).replaceAll("0").replaceAll("[ \t\r\n]", "");
        while (FLAT.matcher(text).find()) text = FLAT.matcher(text).replaceAll("0");
        return text.equals("0") || text.equals("\"");
    }

    /** Return the JSON value in a body; else its text, or null if it is empty. */
    static String valueOf(String body) {
        return isJson(body) ? body : body.isBlank() ? "null" : quoted(body.strip().replaceAll("\\s", " "));
    }

    static String quoted(String text) {
        return "\"" + text.replaceAll("\\p{Cntrl}", "\uFFFD").replaceAll("[\"\\\\]", "\\\\$0") + "\"";
    }

    static String ok(String result) {
        return "\"type\": \"ok\", \"result\": " + result.replaceAll("[\r\n]", " ");
    }

    static String error(String type, String why) {
        return "\"type\": \"" + type + "\", \"error\": " + quoted(why);
    }

    static String outcomeOf(Matcher request) {
        var seconds = request.group(2) != null ? request.group(2) : System.getenv().getOrDefault("CAPSIZE_TIMEOUT_S", "2");
        var timeout = Duration.ofMillis((long) Math.ceil(1000 * Double.parseDouble(seconds)));
        try {
            return answer(request.group(3), request.group(4).replace("\"", ""), request.group(5), timeout);
        } catch (ConnectException refused) {
            return error("fail", refused.toString());
        } catch (Exception lost) {
            return error("info", lost.toString());
        }
    }

    public static void main(String[] arguments) throws Exception {
        server = arguments[0];
        var lines = new BufferedReader(new InputStreamReader(System.in));
        var answers = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        try (var threads = Executors.newVirtualThreadPerTaskExecutor()) {
            for (String line; (line = lines.readLine()) != null; ) {
                Matcher request = LINE.matcher(line);
                if (!request.matches()) throw new IOException("not a request: " + line);
                threads.execute(() -> answers.println("{\"id\": " + request.group(1) + ", \"concurrent\": true, " + outcomeOf(request) + "}"));
            }
        }
    }
}
