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
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.grpc.GrpcConfigKeys;
import org.apache.ratis.protocol.ClientId;
import org.apache.ratis.protocol.Message;
import org.apache.ratis.protocol.RaftClientReply;
import org.apache.ratis.protocol.RaftClientRequest;
import org.apache.ratis.protocol.RaftGroup;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.protocol.RaftPeer;
import org.apache.ratis.protocol.SnapshotManagementRequest;
import org.apache.ratis.protocol.TransferLeadershipRequest;
import org.apache.ratis.protocol.exceptions.LeaderNotReadyException;
import org.apache.ratis.protocol.exceptions.LeaderSteppingDownException;
import org.apache.ratis.rpc.CallId;
import org.apache.ratis.server.DivisionInfo;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.RaftServerConfigKeys;
import org.apache.ratis.server.protocol.TermIndex;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.util.TimeDuration;

/**
 * A map around Apache Ratis, and nothing else: read, write and cas, one JSON object a line over TCP.
 *
 * Requests go to the library's own server in this process, which answers a write when it is committed and applied, and
 * a read on any node by read index. Nothing is tried twice.
 */
final class Server {
    private static final RaftGroupId GROUP = RaftGroupId.valueOf(new UUID(0, 1));

    private final ClientId client = ClientId.randomId();
    private final Store store = new Store();
    private final String reads;
    private final RaftServer raft;

    /** Arguments: name, host:port for clients, folder, reads, entries between snapshots, least election timeout in ms,
     * whether followers chain appends, more of the library's properties as name=value with commas, host:port for members,
     * name=host:port at which each member is reached. */
    public static void main(String[] args) throws Exception {
        Server server;
        try {
            server = new Server(args);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1); // what has begun to run would go on without it
            return;
        }
        String[] clients = args[1].split(":");
        try (ServerSocket listener =
            new ServerSocket(Integer.parseInt(clients[1]), 64, InetAddress.getByName(clients[0]))) {
            while (true) {
                Socket client = listener.accept();
                new Thread(() -> server.serve(client)).start();
            }
        }
    }

    private Server(String[] args) throws IOException {
        reads = args[3];
        RaftProperties properties = new RaftProperties();
        RaftServerConfigKeys.setStorageDir(properties, List.of(new File(args[2])));
        RaftServerConfigKeys.Read.setOption(properties, RaftServerConfigKeys.Read.Option.LINEARIZABLE);
        RaftServerConfigKeys.Snapshot.setAutoTriggerEnabled(properties, true);
        RaftServerConfigKeys.Snapshot.setAutoTriggerThreshold(properties, Long.parseLong(args[4]));
        int patience = Integer.parseInt(args[5]);
        RaftServerConfigKeys.Rpc.setTimeoutMin(properties, TimeDuration.valueOf(patience, TimeUnit.MILLISECONDS));
        RaftServerConfigKeys.Rpc.setTimeoutMax(properties, TimeDuration.valueOf(2 * patience, TimeUnit.MILLISECONDS));
        properties.set("raft.server.log.append-entries.compose.enabled", args[6]); // by name: 3.1 has no method for it
        for (String property : args[7].isEmpty() ? new String[0] : args[7].split(",")) {
            String[] pair = property.split("=");
            properties.set(pair[0], pair[1]);
        }
        String[] members = args[8].split(":");
        GrpcConfigKeys.Server.setHost(properties, members[0]);
        GrpcConfigKeys.Server.setPort(properties, Integer.parseInt(members[1]));
        List<RaftPeer> peers = new ArrayList<>();
        for (int i = 9; i < args.length; i++) {
            String[] peer = args[i].split("=");
            peers.add(RaftPeer.newBuilder().setId(peer[0]).setAddress(peer[1]).build());
        }
        raft = RaftServer.newBuilder().setServerId(RaftPeer.newBuilder().setId(args[0]).build().getId())
            .setGroup(RaftGroup.valueOf(GROUP, peers)).setProperties(properties).setStateMachine(store)
            .setOption(RaftStorage.StartupOption.RECOVER).build();
        raft.start();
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
        try {
            switch (request.get("f").getAsString()) {
                case "status":
                    return outcome("ok", status());
                case "transfer":
                    RaftPeer next = RaftPeer.newBuilder().setId(request.get("value").getAsString()).build();
                    return outcome(raft.transferLeadership(new TransferLeadershipRequest(
                        client, raft.getId(), GROUP, CallId.getAndIncrement(), next.getId(), 3000)));
                case "snapshot": // another operator's request: to take one now
                    return outcome(raft.snapshotManagement(SnapshotManagementRequest.newCreate(
                        client, raft.getId(), GROUP, CallId.getAndIncrement(), 3000, 1)));
                case "read":
                    if (reads.equals("local")) {
                        return outcome("ok", store.get(request.get("key")));
                    }
                    if (reads.equals("linearizable")) {
                        return outcome(ask(request, RaftClientRequest.readRequestType()));
                    }
                    // through the log, like a write
                case "write":
                case "cas":
                    if (!raft.getDivision(GROUP).getInfo().isLeader()) {
                        JsonObject refusal = failure("fail", "not the leader");
                        refusal.addProperty("not_leader", true);
                        return refusal;
                    }
                    return outcome(ask(request, RaftClientRequest.writeRequestType()));
                default:
                    return failure("fail", "no such operation");
            }
        } catch (IOException error) {
            return failure("info", error);
        }
    }

    private RaftClientReply ask(JsonObject request, RaftClientRequest.Type type) throws IOException {
        return raft.submitClientRequest(RaftClientRequest.newBuilder().setClientId(client).setServerId(raft.getId())
            .setGroupId(GROUP).setCallId(CallId.getAndIncrement()).setMessage(Message.valueOf(request.toString()))
            .setType(type).build());
    }

    private JsonObject status() throws IOException {
        RaftServer.Division division = raft.getDivision(GROUP);
        DivisionInfo info = division.getInfo();
        TermIndex last = division.getRaftLog().getLastEntryTermIndex();
        JsonObject status = new JsonObject();
        status.addProperty("role", info.getCurrentRole().name().toLowerCase());
        status.addProperty("term", info.getCurrentTerm());
        status.addProperty("leader", info.getLeaderId() == null ? null : info.getLeaderId().toString());
        status.addProperty("commit_index", division.getRaftLog().getLastCommittedIndex());
        status.addProperty("applied_index", info.getLastAppliedIndex());
        status.addProperty("base_index", Math.max(0, division.getRaftLog().getStartIndex() - 1));
        status.addProperty("last_index", last == null ? null : last.getIndex());
        return status;
    }

    private static JsonObject outcome(RaftClientReply reply) {
        if (reply.isSuccess()) {
            Message result = reply.getMessage(); // none of a transfer
            return outcome("ok", result == null
                ? JsonNull.INSTANCE : JsonParser.parseString(result.getContent().toStringUtf8()));
        }
        Exception error = reply.getException();
        boolean refused = error instanceof LeaderNotReadyException || error instanceof LeaderSteppingDownException;
        return failure(refused ? "fail" : "info", error);
    }

    private static JsonObject outcome(String type, JsonElement result) {
        JsonObject outcome = new JsonObject();
        outcome.addProperty("type", type);
        outcome.add("result", result);
        return outcome;
    }

    private static JsonObject failure(String type, Object error) {
        JsonObject outcome = outcome(type, JsonNull.INSTANCE);
        outcome.add("error", new JsonPrimitive(String.valueOf(error)));
        return outcome;
    }
}
