import com.alipay.sofa.jraft.Node;
import com.alipay.sofa.jraft.RaftGroupService;
import com.alipay.sofa.jraft.Status;
import com.alipay.sofa.jraft.closure.ReadIndexClosure;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.rpc.RaftRpcServerFactory;
import com.alipay.sofa.jraft.rpc.RpcServer;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonNull;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.google.gson.JsonPrimitive;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * A map around SOFAJRaft, and nothing else: read, write and cas, one JSON object a line over TCP.
 *
 * A write is answered when the library has committed and applied it, a read on any node when its readIndex says that this
 * map is up to date. Nothing is tried twice.
 */
final class Server {
    private final Store store = new Store();
    private final Map<String, PeerId> members = new HashMap<>();
    private final boolean localReads;
    private final Node node;

    /** Arguments: name, host:port for clients, folder, reads, election timeout in ms, host:port for members, name=host:port
     * at which each member is reached. */
    public static void main(String[] args) throws Exception {
        Server server = new Server(args);
        String[] clients = args[1].split(":");
        try (ServerSocket listener =
            new ServerSocket(Integer.parseInt(clients[1]), 64, InetAddress.getByName(clients[0]))) {
            while (true) {
                Socket client = listener.accept();
                new Thread(() -> server.serve(client)).start();
            }
        }
    }

    private Server(String[] args) {
        localReads = args[3].equals("local");
        Configuration everybody = new Configuration();
        for (int i = 6; i < args.length; i++) {
            String[] member = args[i].split("=");
            members.put(member[0], PeerId.parsePeer(member[1]));
            everybody.addPeer(members.get(member[0]));
        }
        NodeOptions options = new NodeOptions();
        options.setElectionTimeoutMs(Integer.parseInt(args[4]));
        options.setInitialConf(everybody);
        options.setFsm(store);
        options.setSnapshotIntervalSecs(10);
        options.setLogUri(args[2] + File.separator + "log");
        options.setRaftMetaUri(args[2] + File.separator + "meta");
        options.setSnapshotUri(args[2] + File.separator + "snapshot");
        RpcServer listener = RaftRpcServerFactory.createRaftRpcServer(PeerId.parsePeer(args[5]).getEndpoint());
        node = new RaftGroupService("map", members.get(args[0]), options, listener).start();
    }

    private void serve(Socket client) {
        try (client; BufferedReader lines = new BufferedReader(new InputStreamReader(client.getInputStream()))) {
            client.setTcpNoDelay(true);
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                JsonObject request = JsonParser.parseString(line).getAsJsonObject();
                JsonObject answer = answer(request);
                answer.add("id", request.get("id"));
                client.getOutputStream().write((answer + "\n").getBytes());
            }
        } catch (IOException gone) {
            // the client's affair
        }
    }

    private JsonObject answer(JsonObject request) {
        CompletableFuture<JsonObject> answer = new CompletableFuture<>();
        switch (request.get("f").getAsString()) {
            case "status":
                return outcome("ok", status());
            case "read":
                if (localReads) {
                    return outcome("ok", store.get(request.get("key")));
                }
                node.readIndex(new byte[0], new ReadIndexClosure() {
                    @Override
                    public void run(Status status, long index, byte[] context) {
                        answer.complete(status.isOk()
                            ? outcome("ok", store.get(request.get("key"))) : outcome("fail", status.getErrorMsg()));
                    }
                });
                break;
            case "members": // an operator's request: the names of those that shall vote from now on
                Configuration wanted = new Configuration();
                request.getAsJsonArray("value").forEach(name -> wanted.addPeer(members.get(name.getAsString())));
                node.changePeers(wanted, status ->
                    answer.complete(outcome(status.isOk() ? "ok" : "info", String.valueOf(status.getErrorMsg()))));
                break;
            case "election_ms": // another one: this node's election timeout from now on
                node.resetElectionTimeoutMs(request.get("value").getAsInt());
                return outcome("ok", JsonNull.INSTANCE);
            case "transfer": // a third one: to hand over to the named member
                Status asked = node.transferLeadershipTo(members.get(request.get("value").getAsString()));
                return asked.isOk() ? outcome("ok", JsonNull.INSTANCE) : outcome("fail", asked.getErrorMsg());
            default:
                if (!node.isLeader()) {
                    JsonObject refusal = outcome("fail", "not the leader");
                    refusal.addProperty("not_leader", true);
                    return refusal;
                }
                Store.Done done = new Store.Done(status -> answer.complete(outcome("info", status.getErrorMsg())), answer);
                node.apply(new Task(Store.bytes(request), done));
        }
        return answer.join();
    }

    private JsonObject status() {
        JsonObject status = new JsonObject();
        status.addProperty("role", node.getNodeState().name().replace("STATE_", "").toLowerCase());
        status.addProperty("term", store.term);
        status.addProperty("term_lags", true);
        status.addProperty("election_ms", node.getOptions().getElectionTimeoutMs());
        PeerId leader = node.getLeaderId();
        JsonArray voters = new JsonArray();
        members.forEach((name, peer) -> {
            if (peer.equals(leader)) {
                status.addProperty("leader", name);
            }
            if (node.isLeader() && node.listPeers().contains(peer)) {
                voters.add(name);
            }
        });
        status.add("members", voters);
        status.addProperty("commit_index", node.getLastCommittedIndex());
        status.addProperty("applied_index", node.getLastAppliedLogIndex());
        status.addProperty("last_index", node.getLastLogIndex());
        return status;
    }

    static JsonObject outcome(String type, JsonElement result) {
        JsonObject outcome = new JsonObject();
        outcome.addProperty("type", type);
        outcome.add("result", result);
        return outcome;
    }

    private static JsonObject outcome(String type, String error) {
        JsonObject outcome = outcome(type, JsonNull.INSTANCE);
        outcome.add("error", new JsonPrimitive(String.valueOf(error)));
        return outcome;
    }
}
