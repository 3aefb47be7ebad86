import com.hazelcast.config.Config;
import com.hazelcast.config.NetworkConfig;
import com.hazelcast.core.Hazelcast;
import com.hazelcast.core.HazelcastInstance;
import com.hazelcast.cp.IAtomicReference;
import com.hazelcast.cp.internal.RaftService;
import com.hazelcast.cp.internal.raft.impl.RaftNodeImpl;
import com.hazelcast.instance.impl.HazelcastInstanceProxy;
import com.hazelcast.internal.json.Json;
import com.hazelcast.internal.json.JsonObject;
import com.hazelcast.internal.json.JsonValue;
import java.io.IOException;
import java.io.PrintStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/** An embedded member that answers capsize's client protocol. Each key is an atomic reference in one Raft group. */
public final class Member {
    private static final int GROUPS = 3;
    private static final int GROUP_SIZE = 3;

    private final HazelcastInstance hazelcast;
    private final Map<String, IAtomicReference<String>> references = new ConcurrentHashMap<>();

    private Member(String host, int port, String advertised, List<String> members) {
        Config config = new Config();
        config.setProperty("hazelcast.local.localAddress", host);
        NetworkConfig network = config.getNetworkConfig();
        network.setPort(port).setPortAutoIncrement(false).setPublicAddress(advertised);
        // Automatic detection would ask the metadata services of clouds.
        network.getJoin().getAutoDetectionConfig().setEnabled(false);
        network.getJoin().getMulticastConfig().setEnabled(false);
        network.getJoin().getTcpIpConfig().setEnabled(true).setMembers(members);
        config.getCPSubsystemConfig().setCPMemberCount(members.size()).setGroupSize(GROUP_SIZE);
        // Otherwise Hazelcast repeats an operation whose outcome is unknown, and may apply it twice.
        config.getCPSubsystemConfig().setFailOnIndeterminateOperationState(true);
        config.getCPSubsystemConfig().getRaftAlgorithmConfig().setLeaderHeartbeatPeriodInMillis(1000);
        hazelcast = Hazelcast.newHazelcastInstance(config);
    }

    /** Arguments: host, port for clients, port for members, advertised address, addresses of all members. */
    public static void main(String[] arguments) throws IOException {
        String host = arguments[0];
        Member member = new Member(host, Integer.parseInt(arguments[2]), arguments[3], List.of(arguments[4].split(",")));
        try (var listener = new ServerSocket(Integer.parseInt(arguments[1]), 128, InetAddress.getByName(host))) {
            while (true) {
                Socket client = listener.accept();
                new Thread(() -> member.serve(client)).start();
            }
        }
    }

    private void serve(Socket client) {
        try (client) {
            client.setTcpNoDelay(true);
            var requests = new Scanner(client.getInputStream(), StandardCharsets.UTF_8);
            var answers = new PrintStream(client.getOutputStream(), true, StandardCharsets.UTF_8);
            while (requests.hasNextLine()) {
                JsonObject request = Json.parse(requests.nextLine()).asObject();
                answers.print(answer(request).add("id", request.get("id")) + "\n");
            }
        } catch (IOException error) {
            System.err.println("lost a client: " + error);
        }
    }

    private JsonObject answer(JsonObject request) {
        JsonValue key = request.get("key");
        JsonValue value = request.get("value");
        JsonObject ok = Json.object().add("type", "ok");
        try {
            switch (request.get("f").asString()) {
                case "read" -> {
                    String held = reference(key).get();
                    ok.add("result", held == null ? Json.NULL : Json.parse(held));
                }
                case "write" -> reference(key).set(stored(value));
                case "cas" -> {
                    var pair = value.asArray();
                    ok.add("result", reference(key).compareAndSet(stored(pair.get(0)), stored(pair.get(1))));
                }
                case "status" -> ok.add("result", Json.object().add("groups", groups()));
                case "group_of" -> ok.add("result", groupOf(value));
                case "set_up_cluster" -> {
                    for (int group = 0; group < GROUPS; group++) {
                        reference(Json.value(group)).get(); // the first use creates a group
                    }
                }
                default -> {
                    return Json.object().add("type", "fail").add("error", "unknown operation");
                }
            }
            return ok;
        } catch (Exception error) {
            return Json.object().add("type", "info").add("error", error.getClass().getSimpleName());
        }
    }

    private static String stored(JsonValue value) {
        return value.isNull() ? null : value.toString();
    }

    private static String groupOf(JsonValue key) {
        return "data-" + Math.floorMod(key.isNumber() ? key.asLong() : key.toString().hashCode(), GROUPS);
    }

    /** A new reference asks the metadata group. That may block, so it must not hold a lock of the map. */
    private IAtomicReference<String> reference(JsonValue key) {
        String name = key + "@" + groupOf(key);
        if (!references.containsKey(name)) {
            references.put(name, hazelcast.getCPSubsystem().getAtomicReference(name));
        }
        return references.get(name);
    }

    /** No public interface has roles and terms. Only the thread of a replica sees both at the same moment. */
    private JsonObject groups() throws Exception {
        var engine = ((HazelcastInstanceProxy) hazelcast).getOriginal().node.getNodeEngine();
        Map<String, CompletableFuture<JsonObject>> statuses = new HashMap<>();
        for (var node : engine.<RaftService>getService(RaftService.SERVICE_NAME).getAllRaftNodes()) {
            RaftNodeImpl replica = (RaftNodeImpl) node;
            statuses.put(node.getGroupId().getName(), CompletableFuture.supplyAsync(() -> status(replica), replica::execute));
        }
        JsonObject groups = Json.object();
        for (var status : statuses.entrySet()) {
            groups.add(status.getKey(), status.getValue().get(1, TimeUnit.SECONDS));
        }
        return groups;
    }

    private static JsonObject status(RaftNodeImpl replica) {
        var state = replica.state();
        JsonObject status = Json.object().add("role", state.role().name()).add("term", state.term());
        status.add("commit_index", state.commitIndex()).add("applied_index", state.lastApplied());
        return replica.getGroupId().getName().equals("METADATA") ? status : status.add("needs", Json.array("METADATA"));
    }
}
