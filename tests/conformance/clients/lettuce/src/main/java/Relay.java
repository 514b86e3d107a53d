// Lettuce as a relay: see run.sh of the clients. Its asynchronous commands are a pipeline.
import io.lettuce.core.ClientOptions;
import io.lettuce.core.ClientOptions.DisconnectedBehavior;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisFuture;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.async.RedisStringAsyncCommands;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.resource.ClientResources;
import io.lettuce.core.resource.Delay;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;

public class Relay {
    static RedisStringAsyncCommands<String, String> connect(String mode, List<String> addresses) {
        var sentinels = String.join(",", addresses);
        var nodes = addresses.stream().map(node -> RedisURI.create("redis://" + node)).toList();
        var address = addresses.getFirst();
        if (mode.equals("default")) {
            return RedisClient.create("redis://" + address).connect().async();
        } else if (mode.equals("default-cluster")) {
            return RedisClusterClient.create(nodes).connect().async();
        }
        // All modes
        var resources = ClientResources.builder().reconnectDelay(Delay.constant(Duration.ofMillis(100))).build();
        var once = ClientOptions.builder().disconnectedBehavior(DisconnectedBehavior.REJECT_COMMANDS).build();

        if (mode.equals("sentinel")) {
            // Sentinel
            var client = RedisClient.create(resources, "redis-sentinel://" + sentinels + "#mymaster");
            client.setOptions(once);
            return client.connect().async();
        } else if (mode.equals("cluster")) {
            // Cluster mode
            var client = RedisClusterClient.create(resources, nodes);
            client.setOptions(ClusterClientOptions.builder(once).topologyRefreshOptions(
                ClusterTopologyRefreshOptions.builder()
                    .refreshTriggersReconnectAttempts(1).adaptiveRefreshTriggersTimeout(Duration.ofMillis(500)).build()).build());
            return client.connect().async();
        } else {
            // Load balancer
            var client = RedisClient.create(resources, "redis://" + address);
            client.setOptions(once);
            return client.connect().async();
        }
    }

    public static void main(String[] args) throws InterruptedException {
        var commands = connect(args[0], List.of(args).subList(2, args.length));
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            var replies = new ArrayList<RedisFuture<?>>();
            for (var word : lines.nextLine().split(" ")) {
                var key = args[1] + word.replaceFirst("[A-Z]+", "");
                replies.add(word.startsWith("INCR") ? commands.incr(key) : commands.get(key));
            }
            for (var reply : replies) {
                try {
                    System.out.println(reply.get());
                } catch (ExecutionException error) {
                    System.out.println("-" + error.getCause().getMessage());
                }
            }
        }
        System.exit(0);
    }
}
