// Jedis as a relay: see run.sh of the clients.
import java.util.Arrays;
import java.util.Scanner;
import java.util.Set;
import java.util.stream.Collectors;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.exceptions.JedisException;

public class Relay {
    static UnifiedJedis connect(String mode, Set<HostAndPort> nodes) {
        var sentinels = nodes;
        var address = nodes.iterator().next();
        UnifiedJedis client;
        if (mode.equals("sentinel")) {
            // Sentinel
            client = RedisSentinelClient.builder().masterName("mymaster").sentinels(sentinels).build();
        } else if (mode.equals("cluster")) {
            // Cluster mode
            client = RedisClusterClient.builder().nodes(nodes).maxAttempts(1).build();
        } else if (mode.equals("default-cluster")) {
            client = RedisClusterClient.create(nodes);
        } else {
            // Load balancer
            client = RedisClient.create(address);
        }
        return client;
    }

    public static void main(String[] args) {
        var client = connect(args[0], Arrays.stream(args).skip(2).map(HostAndPort::from).collect(Collectors.toSet()));
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            try {
                System.out.println(client.incr(args[1] + lines.nextLine().substring("INCR".length())));
            } catch (JedisException error) {
                System.out.println("-" + error.getMessage());
            }
        }
        client.close();
    }
}
