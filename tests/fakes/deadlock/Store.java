import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A store on one node that takes its lock twice after some writes. */
public class Store {
    static final Semaphore lock = new Semaphore(1);
    static final Map<String, String> values = new HashMap<>();
    static int writes;

    static void compactJournal() {
        lock.acquireUninterruptibly();
        writes = 0;
        lock.release();
    }

    static String field(String request, String name) {
        Matcher match = Pattern.compile("\"" + name + "\": ?([^,}]+)").matcher(request);
        return match.find() ? match.group(1) : null;
    }

    static String execute(String request) {
        String result = null;
        lock.acquireUninterruptibly();
        if (field(request, "f").equals("\"read\"")) {
            result = values.get(field(request, "key"));
        } else {
            values.put(field(request, "key"), field(request, "value"));
            if (++writes > 10) compactJournal();
        }
        lock.release();
        return "{\"id\": " + field(request, "id") + ", \"type\": \"ok\", \"result\": " + result + "}\n";
    }

    static void serve(Socket connection) {
        try (Scanner requests = new Scanner(connection.getInputStream())) {
            while (requests.hasNextLine()) connection.getOutputStream().write(execute(requests.nextLine()).getBytes());
        } catch (IOException closed) {
            // The client has given up.
        }
    }

    public static void main(String[] arguments) throws IOException {
        String[] address = arguments[0].split(":");
        ServerSocket listener = new ServerSocket(Integer.parseInt(address[1]), 128, InetAddress.getByName(address[0]));
        while (true) {
            Socket connection = listener.accept();
            new Thread(() -> serve(connection)).start();
        }
    }
}
