import java.io.File;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.CountDownLatch;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.server.quorum.QuorumPeer;
import org.apache.zookeeper.server.quorum.QuorumPeer.QuorumServer;
import org.apache.zookeeper.server.quorum.QuorumPeer.ServerState;

/**
 * Five ZooKeeper servers in one process, stopped and started until one of them lacks acknowledged nodes.
 *
 * <pre>java -Dzookeeper.preAllocSize=64 -Dzookeeper.admin.enableServer=false -cp 'apache-zookeeper-3.9.6-bin/lib/*' SnapshotHole.java</pre>
 *
 * Why it happens: docs/findings/zookeeper.md.
 */
public class SnapshotHole {
    static final int CLIENTS = 27400, PEERS = 27410, ELECTIONS = 27420;
    static final Map<Integer, QuorumPeer> running = new HashMap<>();
    static File folder;
    static int made;

    public static void main(String[] none) throws Exception {
        folder = Files.createTempDirectory("snapshot-hole").toFile();
        for (int id = 1; id <= 4; id++) start(id);
        for (int id = 1; id <= 4; id++) held(id);
        start(5);
        held(5);

        make(40, 2);
        stop(1);
        make(10, 2);
        stop(5);
        int leader = leader(); // a new epoch, and a new file of the log
        stop(leader);
        start(leader);
        make(900, 2);
        start(5); // is sent a snapshot
        make(5, 5);
        stop(leader());
        System.out.println("n" + leader() + " leads");
        make(5, 5);
        start(1); // is sent what n5 has in its log
        make(5, 1);

        TreeSet<String> lacks = new TreeSet<>(held(5));
        lacks.removeAll(held(1));
        System.out.println("of " + made + " nodes n1 lacks " + lacks.size()
            + (lacks.isEmpty() ? "" : ": " + lacks.first() + " to " + lacks.last()));
        System.exit(lacks.isEmpty() ? 0 : 1);
    }

    static void start(int id) throws Exception {
        Map<Long, QuorumServer> all = new HashMap<>();
        for (int n = 1; n <= 5; n++)
            all.put((long) n, new QuorumServer(n, at(PEERS + n), at(ELECTIONS + n), at(CLIENTS + n)));
        File data = new File(folder, "n" + id);
        QuorumPeer peer = new QuorumPeer(all, data, data, CLIENTS + id, 3, id, 2000, 8, 8, 8);
        peer.start();
        running.put(id, peer);
        System.out.println("n" + id + " started");
    }

    static void stop(int id) throws Exception {
        QuorumPeer peer = running.remove(id);
        peer.shutdown();
        peer.join();
        System.out.println("n" + id + " stopped");
    }

    static int leader() throws Exception {
        while (true) {
            for (int id : running.keySet())
                if (running.get(id).getPeerState() == ServerState.LEADING) return id;
            Thread.sleep(100);
        }
    }

    /** Make nodes of 4 KB through a server, and wait until each is acknowledged. */
    static void make(int count, int id) throws Exception {
        try (ZooKeeper client = client(id)) {
            CountDownLatch missing = new CountDownLatch(count);
            for (int n = 0; n < count; n++)
                client.create(String.format("/%05d", made++), new byte[4096], Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT,
                    (code, path, context, name) -> { if (code == 0) missing.countDown(); }, null);
            missing.await();
        }
        System.out.println(count + " nodes made through n" + id);
    }

    static List<String> held(int id) throws Exception {
        try (ZooKeeper client = client(id)) {
            return client.getChildren("/", false);
        }
    }

    static ZooKeeper client(int id) throws Exception {
        CountDownLatch connected = new CountDownLatch(1);
        ZooKeeper client = new ZooKeeper("127.0.0.1:" + (CLIENTS + id), 40_000,
            event -> { if (event.getState() == KeeperState.SyncConnected) connected.countDown(); });
        connected.await();
        return client;
    }

    static InetSocketAddress at(int port) {
        return new InetSocketAddress("127.0.0.1", port);
    }
}
