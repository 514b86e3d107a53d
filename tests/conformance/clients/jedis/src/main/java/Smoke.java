import java.io.File;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.Pipeline;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.Response;
import redis.clients.jedis.SslOptions;
import redis.clients.jedis.StreamEntryID;
import redis.clients.jedis.Transaction;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.params.SetParams;
import redis.clients.jedis.params.XReadParams;
import redis.clients.jedis.resps.StreamEntry;
import redis.clients.jedis.util.SafeEncoder;

/** jedis against HOST PORT PROTOCOL: connect, set/get, pipeline, transaction, money, expire. */
public final class Smoke {
    private static void check(boolean ok, String what) {
        if (!ok) {
            throw new AssertionError(what);
        }
    }

    private static void basics(Jedis c) {
        check("PONG".equals(c.ping()), "PING");
        check("OK".equals(c.set("je:k", "v")), "SET");
        check("v".equals(c.get("je:k")), "GET");
        check(c.get("je:none") == null, "GET of a missing key");
        check(c.mget("je:k", "je:none").equals(Arrays.asList("v", null)), "MGET");
    }

    private static void pipelines(Jedis c) {
        c.del("je:n");
        Pipeline pipe = c.pipelined();
        for (int i = 0; i < 100; i++) {
            pipe.incr("je:n");
        }
        List<Object> replies = pipe.syncAndReturnAll();
        for (int i = 0; i < 100; i++) {
            check(replies.get(i).equals((long) i + 1), "pipeline reply " + i);
        }
    }

    private static void transactions(Jedis c, Jedis other) {
        c.watch("je:n");
        Transaction done = c.multi();
        done.incr("je:n");
        done.get("je:n");
        check(done.exec().equals(Arrays.asList(101L, "101")), "EXEC");
        c.watch("je:n");
        other.incr("je:n");
        Transaction failed = c.multi();
        failed.set("je:n", "lost");
        check(failed.exec() == null, "EXEC succeeded although a watched key had changed");
        check("102".equals(c.get("je:n")), "the counter after the transactions");
    }

    private static Object send(Jedis c, String name, String... args) {
        return SafeEncoder.encodeObject(c.sendCommand(() -> SafeEncoder.encode(name), args));
    }

    /** Commands that the library does not know. A second run gets the replies of the first one. */
    private static void money(Jedis c) {
        send(c, "LEDGER.OPEN", "books:je", "bank", "NOFLOOR");
        send(c, "LEDGER.OPEN", "books:je", "shop");
        Object begin = send(c, "LEDGER.TRANSFER", "books:je", "order-1", "bank", "shop", "5", "PENDING", "100");
        Object end = send(c, "LEDGER.VOID", "books:je", "order-1");
        List<?> history = (List<?>) send(c, "LEDGER.HISTORY", "books:je", "shop");
        check(history.size() == 2 && ((List<?>) history.get(0)).get(0).equals(end), "LEDGER.HISTORY");
        StreamEntry first = c.xread(XReadParams.xReadParams().count(1), Map.of("books:je", new StreamEntryID(0, 0)))
                .get(0).getValue().get(0);
        check(first.getID().toString().equals(begin) && "pending".equals(first.getFields().get("kind")), "XREAD of a journal");
        for (int i = 0; i < 2; i++) {
            Transaction pay = c.multi();
            pay.sendCommand(() -> SafeEncoder.encode("IDMP"), "je", "order-1");
            pay.sendCommand(() -> SafeEncoder.encode("CHECK"), "NX", "je:closed");
            Response<Long> paid = pay.incr("je:paid");
            pay.exec();
            check(paid.get() == 1, "IDMP and CHECK in a transaction");
        }
        check(Arrays.asList(5L, 5L).equals(send(c, "INCREX", "je:c", "BYINT", "5")), "INCREX");
        check(send(c, "MSETEX", "2", "je:m", "v", "je:l", "v", "EX", "100").equals(1L), "MSETEX");
        check(send(c, "DIGEST", "je:m").equals(send(c, "DIGEST", "je:l")), "DIGEST");
        check(send(c, "DELIFEQ", "je:m", "w").equals(0L) && send(c, "DELIFEQ", "je:m", "v").equals(1L), "DELIFEQ");
        c.del("je:paid", "je:c", "je:l");
    }

    private static void expiry(Jedis c) {
        check(c.expire("je:k", 100) == 1, "EXPIRE");
        check(c.ttl("je:k") > 0 && c.ttl("je:k") <= 100, "TTL");
        c.set("je:short", "x", SetParams.setParams().px(1));
        while (c.get("je:short") != null) {
            continue;
        }
        try {
            c.incr("je:k");
            throw new AssertionError("INCR of text succeeded");
        } catch (JedisDataException error) {
            check(error.getMessage().contains("not an integer"), error.getMessage());
        }
        check(c.del("je:k", "je:n") == 2, "DEL");
    }

    /** User, password and certificates: ../run.sh describes the variables. Java takes the certificates from its properties. */
    private static DefaultJedisClientConfig config(RedisProtocol protocol) {
        DefaultJedisClientConfig.Builder config = DefaultJedisClientConfig.builder().protocol(protocol);
        if (System.getenv("SMOKE_USER") != null) {
            config.user(System.getenv("SMOKE_USER")).password(System.getenv("SMOKE_PASSWORD"));
        }
        if (System.getenv("SMOKE_CACERT") != null) {
            SslOptions.Builder tls = SslOptions.builder(); // by default, the certificate must name the host
            String own = System.getProperty("javax.net.ssl.keyStore");
            if (own != null) {
                tls.keystore(new File(own), System.getProperty("javax.net.ssl.keyStorePassword").toCharArray());
            }
            config.sslOptions(tls.build());
        }
        return config.build();
    }

    public static void main(String[] args) {
        HostAndPort address = new HostAndPort(args[0], Integer.parseInt(args[1]));
        RedisProtocol protocol = args[2].equals("3") ? RedisProtocol.RESP3 : RedisProtocol.RESP2;
        DefaultJedisClientConfig config = config(protocol);
        try (Jedis c = new Jedis(address, config); Jedis other = new Jedis(address, config)) {
            basics(c);
            pipelines(c);
            transactions(c, other);
            money(c);
            expiry(c);
        }
    }
}
