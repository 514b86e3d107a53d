import java.util.List;
import java.util.Set;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.util.SafeEncoder;

public final class Money {
    private static final String URL = System.getenv().getOrDefault("REDIS_URL", "redis://localhost:7379");
    private static final RedisClient DB = RedisClient.create(URL);
    private static final Set<String> MAY_PASS = Set.of("UNKNOWN", "TRYAGAIN", "SKIPPED", "CLUSTERDOWN", "LOADING");

    /** Repeats a command until its outcome is known. Gives up after a minute. */
    private static Object send(String name, Object... args) throws InterruptedException {
        String[] words = new String[args.length];
        for (int i = 0; i < args.length; i++) {
            words[i] = args[i].toString();
        }
        long giveUp = System.currentTimeMillis() + 60_000;
        while (true) {
            try {
                return SafeEncoder.encodeObject(DB.sendCommand(() -> SafeEncoder.encode(name), words));
            } catch (JedisException error) {
                boolean refused = error instanceof JedisDataException; // all others are those of the connection
                if (refused && !MAY_PASS.contains(code(error)) || System.currentTimeMillis() > giveUp) {
                    throw error;
                }
                Thread.sleep(100);
            }
        }
    }

    private static String code(JedisException error) {
        return error.getMessage().split(" ")[0];
    }

    private static void payOnce() throws InterruptedException {
        send("SET", "acct:7", 100, "NX");
        Object left = send("IDMP", "shop", "pay-42", "DECRBY", "acct:7", 5);
        System.out.println("pay once: " + left + " left");
    }

    private static void transfer() throws InterruptedException {
        send("LEDGER.OPEN", "books", "bank", "UNIT", "EUR", "NOFLOOR");
        for (String account : List.of("alice", "shop", "fees")) {
            send("LEDGER.OPEN", "books", account, "UNIT", "EUR");
        }
        send("LEDGER.TRANSFER", "books", "deposit-1", "bank", "alice", 1000);
        send("LEDGER.TRANSFER", "books", "order-7", "alice", "shop", 250, "AND", "alice", "fees", 5);
        System.out.println("transfer: alice has " + balance("alice"));
        try {
            send("LEDGER.TRANSFER", "books", "order-8", "alice", "shop", 800);
        } catch (JedisDataException error) {
            System.out.println("declined: " + code(error));
        }
    }

    private static Object balance(String account) throws InterruptedException {
        List<?> accounts = (List<?>) send("LEDGER.BALANCE", "books", account);
        return ((List<?>) accounts.get(0)).get(0); // the second number is what is reserved
    }

    private static void reserveAndCapture() throws InterruptedException {
        send("LEDGER.OPEN", "books", "bob", "UNIT", "EUR");
        send("LEDGER.OPEN", "books", "hotel", "UNIT", "EUR");
        send("LEDGER.TRANSFER", "books", "deposit-2", "bank", "bob", 1000);
        send("LEDGER.TRANSFER", "books", "room-9", "bob", "hotel", 300, "PENDING", 3600);
        send("LEDGER.POST", "books", "room-9", 280);
        System.out.println("capture: bob has " + balance("bob"));
    }

    private static void lockWithFence() throws InterruptedException {
        Object token = send("LOCK", "lock:report", "PX", 30000, "BLOCK", 1000);
        if (token == null) {
            System.out.println("lock: somebody else has it");
            return;
        }
        send("CHECK", "FENCE", "lock:report", token, "SET", "report", "mine");
        send("DELEX", "lock:report", "IFEQ", token);
        try {
            send("CHECK", "FENCE", "lock:report", token, "SET", "report", "too late");
        } catch (JedisDataException error) {
            System.out.println("after the lock: " + code(error));
        }
    }

    private static void fillCacheOnce() throws InterruptedException {
        List<?> reply = (List<?>) send("GETFILL", "page:7", "PX", 5000, "BLOCK", 1000);
        Object page = reply.get(0);
        Object token = reply.get(1);
        if (!token.equals(0L)) {
            page = "<html>"; // only this client renders the page
            send("SET", "page:7", page, "EX", 360, "IFFILL", token);
        }
        System.out.println("cache: " + page);
    }

    public static void main(String[] args) throws InterruptedException {
        payOnce();
        transfer();
        reserveAndCapture();
        lockWithFence();
        fillCacheOnce();
        DB.close();
    }
}
