/* Scripts: what they reply, what goes into the log, and what they leave behind. */
#include <sys/resource.h>

#include "store/keyspace/key.h"
#include "store/value/value.h"
#include "store/eviction.h"
#include "tests/unit/script_probe.h"
#include "tests/unit/suite.h"

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static const struct {
    const char *script, *reply;
} rows[] = {
    {"return 1", ":1"},
    {"return", "_"},
    {"return {1, 'a', {2}, true, false, 3.9}", "*6 :1 $a *1 :2 :1 _ :3"},
    {"return {1, nil, 2}", "*1 :1"},
    {"return {KEYS[1], ARGV[1], #KEYS}", "*3 $key $arg :1"},
    {"return {ok = 'fine'}", "+fine"},
    {"return {err = 'BAD luck'}", "-BAD luck"},
    {"return {map = {a = {1}}}", "%1 $a *1 :1"},
    {"return {set = {a = true}}", "~1 $a"},
    {"return redis.call('SET', 'a', 1.5)", "+OK"},
    {"redis.call('SET', 'a', 1) return redis.call('INCR', 'a')", ":2"},
    {"return redis.call('GET', 'nokey')", "_"},
    {"local a = {} for i = 1, 7999 do a[i] = 1 end return redis.call('LPUSH', 'l', unpack(a))", ":7999"},
    {"redis.call('MSET', 'a', 1, 'b', 2) return redis.call('MGET', 'a', 'c', 'b')", "*3 $1 _ $2"},
    {"redis.call('SET', 'a', 'x') return redis.pcall('INCR', 'a')", "-ERR value is not an integer or out of range"},
    {"return redis.error_reply('thing')", "-ERR thing"},
    {"return redis.sha1hex('')", "$da39a3ee5e6b4b0d3255bfef95601890afd80709"},
    {"return redis.call('TIME')", "*2 $1700000000 $0"},
    {"return cjson._VERSION", "$2.1.0"},
    {"return cjson.encode({1, 2})", "$[1,2]"},
    {"return cjson.new().encode({{a = {1, {}}}, 'x', {b = 'y'}})", "$[{\"a\":[1,{}]},\"x\",{\"b\":\"y\"}]"},
    {"return bit.band(7, 3)", ":3"},
    {"return {cmsgpack.unpack(cmsgpack.pack(1, -70000, 1.5, 'a', {1, {b = {}}}, nil, true))}",
     "*5 :1 :-70000 :1 $a *2 :1 *0"},
    {"return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2)}", "*3 :2 :1 :2"},
    {"return {struct.unpack('>I2hBs', struct.pack('>I2hBs', 1, -2, 200, 'abc'))}", "*5 :1 :-2 :200 $abc :10"},
    {"return struct.pack('Bc0', 2, 'ab') == '\\2ab'", ":1"},
    {"local ok, e = pcall(redis.call, 'nope') return {tostring(ok), e}",
     "*2 $false $ERR Unknown Redis command called from script"},
    {"return {next({}), rawget(_G, 'nothing'), 1}", "*0"},
    {"local t = {} for name in pairs(bit) do t[#t + 1] = name end return #t > 5", ":1"},
    {"return {xpcall(function() return 1, 2 end, tostring)}", "*3 :1 :1 :2"},
    {"return {xpcall(function() error('x', 0) end, function(e) return e .. 'y' end)}", "*2 _ $xy"},
    {"return {bit.tohex(255), bit.tohex(255, 2), bit.tohex(255, -2147483648)}", "*3 $000000ff $ff $000000FF"},
    {"return {('ab'):rep(2), ('ab'):rep(-1), #(''):rep(2147483647)}", "*3 $abab $ :0"},
    {"return {unpack({1, 2, 3}, 2)}", "*2 :2 :3"},
    {"return {unpack({1, 2, 3}, 2, 2), #{unpack({}, 2, 1)}}", "*2 :2 :0"},
};

START_TEST(values_become_replies)
{
    const char *reply = eval(rows[_i].script);
    ck_assert_msg(strcmp(reply, rows[_i].reply) == 0, "%s: got <%s>, want <%s>", rows[_i].script, reply,
                  rows[_i].reply);
}
END_TEST

/* What a script must not do, and the words of the error. */
static const struct {
    const char *script, *error;
} refused[] = {
    {"x = 1", "Attempt to modify a readonly table"},
    {"return x", "nonexistent global variable 'x'"},
    {"redis.call = nil", "Attempt to modify a readonly table"},
    {"string.upper = nil", "Attempt to modify a readonly table"},
    {"rawset(redis, 'call', 1)", "Attempt to modify a readonly table"},
    {"table.insert(redis, 1)", "Attempt to modify a readonly table"},
    {"setmetatable(_G, {})", "Attempt to modify a readonly table"},
    {"getmetatable('').__index = 1", "Attempt to modify a readonly table"},
    {"getmetatable(_G).__index.x = 1", "attempt to index field '__index'"},
    {"return os.execute('true')", "attempt to call field 'execute'"},
    {"return io", "nonexistent global variable 'io'"},
    {"return require('os')", "nonexistent global variable 'require'"},
    {"return getfenv(1)", "nonexistent global variable 'getfenv'"},
    {"return loadstring(string.dump(function() end))()", "attempt to call a nil value"},
    {"return redis.call('EVAL', 'return 1', 0)", "not allowed from script"},
    {"return redis.call('lockstep.script', 'flush')", "Unknown Redis command"},
    {"return redis.call('GET')", "Wrong number of args"},
    {"local a = {} a[1] = a return a", "reached lua stack limit"},
    {"return unpack({}, 0, 2147483647)", "too many results to unpack"},
    {"local s = ('x'):rep(50000000) return {s, s, s, s, s, s}", "the reply of the script is too large"},
    {"local s = ('x'):rep(50000000) return cjson.encode({s, s, s})", "the text would be too large"},
    {"local a = {} a[1] = a return cjson.encode(a)", "excessive nesting"},
    {"cjson.encode_sparse_array(false, 0)", "out of range"},
    {"not lua", "Error compiling script"},
    {"\033Lua", "Error compiling script"},
};

START_TEST(the_sandbox_holds)
{
    const char *reply = eval(refused[_i].script);
    ck_assert_msg(reply[0] == '-' && strstr(reply, refused[_i].error) != NULL, "%s: got <%s>, want <%s>",
                  refused[_i].script, reply, refused[_i].error);
    ck_assert_str_eq(eval("return redis.call('SET', 'a', ('x'):upper())"), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "GET a"), "$X");
}
END_TEST

/* --- Effects ------------------------------------------------------------------------------------------------------ */

START_TEST(the_effects_are_applied)
{
    probe_script(&probe, "SET gone 1; SET kept 2");
    ck_assert_str_eq(eval("redis.call('DEL', 'gone') redis.call('SETEX', 'new', 10, 'v') redis.call('GET', 'kept')"),
                     "_");
    ck_assert_str_eq(probe_ask(&probe, "MGET gone kept new"), "*3 _ $2 $v");
    ck_assert_str_eq(probe_ask(&probe, "PTTL new"), ":10000");
}
END_TEST

START_TEST(a_batch_runs_on_one_overlay)
{
    probe_ask(&probe, "SET n 5");
    begin();
    ck_assert_int_eq(RUN("INCR", "n"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return redis.call('INCR', KEYS[1])", "1", "n"), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(RUN("DEL", "n"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return redis.call('INCR', KEYS[1])", "1", "n"), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(probe_ask(&probe, "GET n"), "$5");
    ck_assert_str_eq(end(), ":7 :1");
    ck_assert_str_eq(probe_ask(&probe, "GET n"), "$1");
}
END_TEST

/* What a script reads as a consumer is read by nobody else, once its effects are applied. */
START_TEST(a_script_is_a_consumer)
{
    eval("redis.call('XADD', 's', '1-1', 'a', '1') redis.call('XADD', 's', '2-1', 'a', '2') "
         "redis.call('XGROUP', 'CREATE', 's', 'g', '0')");
    ck_assert_str_eq(eval("return redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 1, 'STREAMS', 's', '>')"),
                     "*1 *2 $s *1 *2 $1-1 *2 $a $1");
    ck_assert_str_eq(eval("return redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', '>')"),
                     "*1 *2 $s *1 *2 $2-1 *2 $a $2");
    ck_assert_str_eq(eval("return redis.call('XACK', 's', 'g', '1-1', '2-1')"), ":2");
    ck_assert_str_eq(eval("return redis.pcall('XREAD', 'BLOCK', 0, 'STREAMS', 's', '2-1')"), "_");
    probe.level = 7;
    ck_assert_str_eq(eval("return redis.pcall('XREAD', 'BLOCK', 0, 'STREAMS', 's', 0)"),
                     "-ERR XREAD command is not allowed with BLOCK option from scripts");
    ck_assert_str_eq(eval("return redis.pcall('XREADGROUP', 'GROUP', 'BLOCK', 'c', 'COUNT', 1, 'STREAMS', 's', '>')"),
                     "-NOGROUP No such key 's' or consumer group 'BLOCK' in XREADGROUP with GROUP option");
}
END_TEST

START_TEST(keys_are_seen_as_at_the_time_of_the_entry)
{
    probe_script(&probe, "SET a 1 PX 100; SET b 2");
    probe.time_ms += 100;
    ck_assert_str_eq(eval("return {redis.call('EXISTS', 'a'), redis.call('KEYS', '*'), redis.call('DBSIZE')}"),
                     "*3 :0 *1 $b :1");
}
END_TEST

/* The entry ends old fills before its commands run. So a script must not find them, either. */
START_TEST(old_fills_have_ended)
{
    char script[160];
    const char *reply = probe_ask(&probe, "GETFILL k PX 1000");
    const unsigned long long token = strtoull(strrchr(reply, ':') + 1, NULL, 10);
    (void)snprintf(script, sizeof script, "return redis.call('SET', 'k', 'v', 'IFFILL', '%llu')", token);
    probe.time_ms += 60999; /* the lease, and a minute for those who are late */
    ck_assert_str_eq(eval(script), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "GETDEL k"), "$v");
    reply = probe_ask(&probe, "GETFILL k PX 1000");
    const unsigned long long next = strtoull(strrchr(reply, ':') + 1, NULL, 10);
    (void)snprintf(script, sizeof script, "return redis.call('SET', 'k', 'v', 'IFFILL', '%llu')", next);
    probe.time_ms += 61000;
    ck_assert_str_eq(eval(script), "_");
    ck_assert_str_eq(probe_ask(&probe, "GET k"), "_");
}
END_TEST

START_TEST(a_script_that_stores_nothing_ends_a_fill)
{
    char line[80] = "SET k v IFFILL ";
    strcat(line, strrchr(probe_ask(&probe, "GETFILL k PX 1000"), ':') + 1);
    ck_assert_str_eq(eval("return redis.call('SINTERSTORE', 'k', 'l', 'm')"), ":0");
    ck_assert_str_eq(probe_ask(&probe, line), "_");
}
END_TEST

/* The transaction of another client runs on the overlay, since a script follows in the same entry. */
START_TEST(a_transaction_that_deletes_nothing_ends_a_fill)
{
    char line[80] = "SET k old IFFILL ";
    struct iovec del[] = {{"DEL", 3}, {"k", 1}};
    const struct store_queued commands[] = {{del, 2, 0}};
    const struct iovec name = {"k", 1};
    strcat(line, strrchr(probe_ask(&probe, "GETFILL k PX 1000"), ':') + 1);
    const struct store_watch watch = {.key = name, .revision = store_watch_revision(probe.store, name)};
    const struct store_request request = {.watches = &watch, .n_watches = 1, .commands = commands, .n_commands = 1};
    begin();
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(RUN("EVAL", "return 1", "0"), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), "*1 :0 :1");
    ck_assert_str_eq(probe_ask(&probe, line), "_");
}
END_TEST

START_TEST(a_script_ends_the_fill_of_a_key_that_exists)
{
    char script[160];
    (void)probe_ask(&probe, "SET k old PX 5000");
    const char *reply = probe_ask(&probe, "GETFILL k PX 1000 EARLY 10000");
    (void)snprintf(script, sizeof script, "return redis.call('SET', 'k', 'new', 'IFFILL', '%s')",
                   strrchr(reply, ':') + 1);
    ck_assert_str_eq(eval(script), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "GET k"), "$new");
}
END_TEST

/* As outside of scripts, this takes as long as the part, and not as the string. */
START_TEST(a_script_changes_parts_of_a_long_string)
{
    ck_assert_str_eq(eval("redis.call('SETRANGE', 'k', 4000000, 'x') "
                          "for i = 1, 100 do redis.call('SETRANGE', 'k', i, 'y') end "
                          "return redis.call('STRLEN', 'k')"),
                     ":4000001");
    ck_assert_uint_lt(n_asked, 100); /* about once for each MiB that was read or written */
}
END_TEST

START_TEST(flushall_hides_what_is_beneath)
{
    probe_script(&probe, "SET a 1; SET b 2");
    ck_assert_str_eq(eval("redis.call('FLUSHALL') redis.call('SET', 'c', 3) return {redis.call('DBSIZE'), "
                          "redis.call('GET', 'a')}"),
                     "*2 :1 _");
    ck_assert_str_eq(probe_ask(&probe, "KEYS *"), "*1 $c");
}
END_TEST

START_TEST(sort_sees_keys_that_patterns_lead_to)
{
    probe_script(&probe, "RPUSH l a b c; MSET w_a 3 w_b 2 w_c 1; HSET h_a f x");
    ck_assert_str_eq(eval("redis.call('SET', 'w_b', 9) return redis.call('SORT', 'l', 'BY', 'w_*', 'GET', '#', 'GET', "
                          "'h_*->f')"),
                     "*6 $c _ $a $x $b _");
    ck_assert_str_eq(eval("return redis.call('SORT', 'l', 'BY', 'w_*', 'STORE', 'd')"), ":3");
    ck_assert_str_eq(probe_ask(&probe, "LRANGE d 0 -1"), "*3 $c $a $b");
}
END_TEST

static uint64_t entry_bytes(void)
{
    struct store_stats stats;
    while (store_tidy(probe.store)) {
    }
    store_stats(probe.store, &stats);
    return stats.entry_bytes;
}

static void change_sorted_set(void)
{
    eval("for i = 1, 1000 do redis.call('ZADD', 'z', i, 'member-' .. i) end");
    ck_assert_str_eq(eval("redis.call('ZREM', 'z', 'member-1') redis.call('ZADD', 'z', 0, 'new') "
                          "return {redis.call('ZCARD', 'z'), redis.call('ZRANGE', 'z', 0, 1)}"),
                     "*2 :1000 *2 $new $member-2");
    ck_assert_str_eq(probe_ask(&probe, "ZRANGE z 0 1"), "*2 $new $member-2");
    ask_error = "BUSY no more";
    begin();
    RUN("EVAL", "redis.call('ZREMRANGEBYRANK', 'z', 0, 500) while true do end", "0");
    end();
    ask_error = NULL;
    ck_assert_str_eq(probe_ask(&probe, "ZCARD z"), ":1000");
    eval("redis.call('ZREMRANGEBYSCORE', 'z', 100, 200) redis.call('COPY', 'z', 'copy') redis.call('DEL', 'z')");
    ck_assert_str_eq(probe_ask(&probe, "ZCARD copy"), ":899");
    eval("redis.call('ZADD', 'copy', 1, 'x') redis.call('FLUSHALL') redis.call('ZADD', 'copy', 1, 'x')");
    ck_assert_str_eq(probe_ask(&probe, "ZCARD copy"), ":1");
    probe_ask(&probe, "DEL copy");
}

/* Comparing two of them is one step, which takes milliseconds. */
START_TEST(long_strings_do_not_keep_the_host_waiting)
{
    static const char *const bodies[] = {
        "%s for i = 1, 300 do local less = a < b end",
        "coroutine.wrap(function() %s for i = 1, 300 do local less = a < b end end)()",
        "%s local c = coroutine.create(function() for i = 1, 300 do local less = a < b end end) coroutine.resume(c)"};
    static const char strings[] = "local a = string.rep('x', 10000000) local b = a .. 'y'";
    char text[512];
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(text, sizeof text, bodies[_i], strings);
#pragma GCC diagnostic pop
    n_asked = 0;
    eval("for i = 1, 300 do local less = 'a' < 'b' end");
    ck_assert_uint_le(n_asked, 2);
    eval("for i = 1, 100000 do pcall(type) end");
    ck_assert_uint_ge(n_asked, 30);
    n_asked = 0;
    eval(text);
    ck_assert_uint_ge(n_asked, 200);
    ck_assert_str_eq(eval("return {pcall(coroutine.wrap(function(x) error('no ' .. x) end), 1)}"),
                     "*2 _ $user_script:1: no 1");
    ck_assert_str_eq(eval("local f = coroutine.wrap(function(x) local y = coroutine.yield(x + 1) return y * 2 end) "
                          "return {f(1), f(5)}"),
                     "*2 :2 :10");
}
END_TEST

/* Not even if the script deletes what it shares with the content. */
START_TEST(trials_leave_no_nodes_behind)
{
    change_sorted_set();
    const uint64_t bytes = entry_bytes();
    for (unsigned i = 0; i < 10; i++) {
        change_sorted_set();
    }
    ck_assert_uint_eq(entry_bytes(), bytes);
}
END_TEST

START_TEST(databases_are_kept_apart)
{
    probe_script(&probe, "SET a 1; SET b 2");
    ck_assert_str_eq(eval("redis.call('SELECT', 3) redis.call('SET', 'a', 'three') redis.call('SELECT', 0) "
                          "redis.call('FLUSHDB') redis.call('SELECT', 3) "
                          "return {redis.call('GET', 'a'), redis.call('DBSIZE'), redis.call('KEYS', '*')}"),
                     "*3 $three :1 *1 $a");
    ck_assert_str_eq(probe_ask(&probe, "DBSIZE"), ":0");
    ck_assert_str_eq(eval("redis.call('SELECT', 3) local a = redis.call('GET', 'a') redis.call('FLUSHALL') "
                          "return {a, redis.call('GET', 'a')}"),
                     "*2 $three _");
    ck_assert_uint_eq(store_keys(probe.store), 0);
    probe_script(&probe, "SET a 1; SELECT 5; SET b 2; SELECT 0");
    ck_assert_str_eq(eval("redis.call('FLUSHDB') redis.call('SELECT', 5) return redis.call('GET', 'b')"), "$2");
}
END_TEST

/* The tree of a large hash belongs to the overlay as well, until the trial ends. */
START_TEST(large_collections_are_shared)
{
    char script[] = "for i = 1, 3000 do redis.call('HSET', 'h', 'field' .. i, i) end";
    ck_assert_str_eq(eval(script), "_");
    ck_assert_uint_eq(key_large(keyspace_find(probe.store, (struct iovec){"h", 1}))->owners, 1);
    const uint64_t digest = store_digest(probe.store);
    begin();
    (void)RUN(
        "EVAL",
        "redis.call('HDEL', 'h', 'field1') redis.call('HSET', 'h', 'field2', 'x') redis.call('COPY', 'h', 'copy') "
        "return redis.call('HLEN', 'copy')",
        "0");
    ck_assert_uint_eq(store_digest(probe.store), digest);
    ck_assert_str_eq(end(), ":2999");
    ck_assert_str_eq(probe_ask(&probe, "HGET h field1"), "_");
    ck_assert_str_eq(probe_ask(&probe, "HGET h field2"), "$x");
    ck_assert_str_eq(probe_ask(&probe, "DEL copy"), ":1");
    ck_assert_uint_eq(key_large(keyspace_find(probe.store, (struct iovec){"h", 1}))->owners, 1);
    ask_error = "ERR enough";
    ck_assert_str_eq(eval("redis.call('DEL', 'h') while true do end"), "-ERR enough");
    ck_assert_uint_eq(key_large(keyspace_find(probe.store, (struct iovec){"h", 1}))->owners, 1);
    ck_assert_uint_eq(key_large(keyspace_find(probe.store, (struct iovec){"h", 1}))->tree.root->owners, 1);
    ck_assert_str_eq(eval("redis.call('HLEN', 'h') redis.call('FLUSHALL') while true do end"), "-ERR enough");
    ck_assert_uint_eq(key_large(keyspace_find(probe.store, (struct iovec){"h", 1}))->owners, 1);
}
END_TEST

/* The script must see what the commands do when they are applied. */
START_TEST(settings_hold_in_scripts)
{
    static const char settings[] = "lockstep.settings always databases number 3 hash-max-listpack-entries number 1";
    static const char encoding[] =
        "redis.call('HSET', 'h', 'a', 1, 'b', 2) return redis.call('OBJECT', 'ENCODING', 'h')";
    ck_assert_str_eq(eval(encoding), "$listpack");
    ck_assert_str_eq(probe_ask(&probe, settings), "+OK");
    ck_assert_str_eq(eval(encoding), "$hashtable");
    ck_assert_str_eq(eval("return redis.pcall('SELECT', 2)"), "+OK");
    ck_assert_str_eq(eval("return redis.pcall('SELECT', 3)"), "-ERR DB index is out of range");
    ck_assert_str_eq(eval("return redis.pcall('MOVE', 'h', 3)"), "-ERR DB index is out of range");
    ck_assert_str_eq(eval("return redis.pcall('MOVE', 'h', 2)"), ":1");
}
END_TEST

START_TEST(keys_go_from_database_to_database)
{
    probe_script(&probe, "SET a 1; SELECT 1; SET b 2; SET c 3; SELECT 2; SET a x; SELECT 0");
    ck_assert_str_eq(eval("return {redis.call('MOVE', 'a', 2), redis.call('COPY', 'a', 'b', 'DB', 1), "
                          "redis.call('COPY', 'a', 'd', 'DB', 1), redis.call('MOVE', 'a', 1), redis.call('DBSIZE')}"),
                     "*5 :0 :0 :1 :1 :0");
    ck_assert_str_eq(probe_script(&probe, "SELECT 1; MGET a b c d"), "*4 $1 $2 $3 $1");
    probe_script(&probe, "SELECT 0; SET z 9");
    ck_assert_str_eq(eval("redis.call('SWAPDB', 1, 0) redis.call('DEL', 'b') redis.call('SELECT', 1) "
                          "redis.call('SET', 'y', 8) local old = redis.call('DBSIZE') redis.call('SWAPDB', 1, 2) "
                          "redis.call('FLUSHDB') redis.call('SELECT', 0) "
                          "return {old, redis.call('GET', 'a'), redis.call('DBSIZE')}"),
                     "*3 :2 $1 :3");
    ck_assert_str_eq(probe_script(&probe, "DBSIZE"), ":3");
    ck_assert_str_eq(probe_script(&probe, "SELECT 1; DBSIZE"), ":0");
    ck_assert_str_eq(probe_script(&probe, "SELECT 2; MGET z y"), "*2 $9 $8");
}
END_TEST

START_TEST(a_script_that_fails_keeps_its_writes)
{
    ck_assert_ptr_nonnull(strstr(eval("redis.call('SET', 'a', 1) error('boom')"), "boom script: "));
    ck_assert_str_eq(probe_ask(&probe, "GET a"), "$1");
}
END_TEST

START_TEST(scripts_respect_the_memory_limit)
{
    probe_script(&probe, "SET a 1");
    memory_left = 50;
    memory_max = 1000;
    ck_assert_ptr_nonnull(strstr(eval("redis.call('GET', 'a') redis.call('SET', 'b', ('x'):rep(100))"), "OOM no"));
    struct rusage before, after;
    getrusage(RUSAGE_SELF, &before);
    ck_assert_str_eq(eval("return redis.pcall('SETRANGE', 'big', 400000000, 'x')"), "-OOM no memory");
    ck_assert_str_eq(eval("return redis.pcall('SETBIT', 'big', 4000000000, 1)"), "-OOM no memory");
    getrusage(RUSAGE_SELF, &after);
    ck_assert_int_lt(after.ru_maxrss - before.ru_maxrss, 100000); /* KiB */
    ck_assert_str_eq(probe_ask(&probe, "EXISTS b big"), ":0");
}
END_TEST

/* A job moves from one key to another. */
#define TAKE_JOB "redis.call('HSET', 'active', 'job', redis.call('RPOP', 'wait')) "

START_TEST(a_script_that_has_written_goes_on_when_memory_is_full)
{
    probe_script(&probe, "RPUSH wait a b");
    memory_left = 0;
    memory_max = 1000;
    begin();
    ck_assert_int_eq(RUN("EVAL", TAKE_JOB "return 1", "0"), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(RUN("EVAL", "return redis.pcall('SET', 'next', 1)", "0"), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), ":1 -OOM no memory");
    ck_assert_str_eq(probe_ask(&probe, "HGET active job"), "$b");
}
END_TEST

START_TEST(a_script_that_takes_too_much_memory_changes_nothing)
{
    static const char *const texts[] = {TAKE_JOB "redis.pcall('SET', 'more', ('x'):rep(2000)) return 1",
                                        "#!lua\n" TAKE_JOB "redis.call('SET', 'more', ('x'):rep(2000))",
                                        "#!lua flags=allow-oom\n" TAKE_JOB
                                        "redis.call('SET', 'more', ('x'):rep(2000))"};
    probe_script(&probe, "RPUSH wait a b");
    memory_left = 500;
    memory_max = 1000;
    ck_assert_str_eq(eval(texts[_i]), "-OOM no memory");
    ck_assert_str_eq(probe_ask(&probe, "LLEN wait"), ":2");
    ck_assert_str_eq(probe_ask(&probe, "EXISTS active more"), ":0");
}
END_TEST

START_TEST(a_script_that_fails_at_another_group_changes_nothing)
{
    probe_script(&probe, "RPUSH wait a b; lockstep.prefix first p: us");
    ck_assert_str_eq(eval(TAKE_JOB "return redis.call('DBSIZE')"), "-CROSSSLOT all groups");
    ck_assert_str_eq(probe_ask(&probe, "LLEN wait"), ":2");
    ck_assert_str_eq(eval(TAKE_JOB "redis.pcall('DBSIZE') return 1"), ":1");
    ck_assert_str_eq(probe_ask(&probe, "LLEN wait"), ":1");
}
END_TEST

/* As on a full disk. */
START_TEST(without_any_room_a_script_may_remove_and_expire)
{
    probe_script(&probe, "SET a 1; SET b 2; SET c 3");
    memory_left = memory_max = 0;
    ck_assert_str_eq(eval("return redis.call('EXPIRE', 'a', 100)"), ":1");
    ck_assert_str_eq(eval("redis.call('DEL', 'b', 'c') return redis.call('SET', 'd', 4)"), "+OK");
}
END_TEST

/* --- Costs: the host is asked in proportion to the work ----------------------------------------------------------- */

static void add_keys(unsigned n)
{
    char line[128];
    (void)snprintf(line, sizeof line, "for i = 1, %u do redis.call('SET', 'k' .. i, i) end", n);
    (void)eval(line);
}

START_TEST(commands_on_all_keys_copy_none)
{
    add_keys(5000);
    (void)eval("return 1");
    n_asked = 0;
    ck_assert_str_eq(eval("redis.call('SCAN', 0) redis.call('RANDOMKEY') return redis.call('DBSIZE')"), ":5000");
    ck_assert_uint_le(n_asked, 1);
}
END_TEST

/* Keys beneath, keys that are changed, new, deleted or dead: each one that is there is found once. */
START_TEST(commands_on_all_keys_see_what_the_script_has_changed)
{
    static const unsigned sizes[][2] = {{3, 3000}, {3000, 3}, {1500, 1500}};
    char script[1024];
    add_keys(sizes[_i][0]);
    probe_script(&probe, "SET dead1 v PX 5; SET dead2 v PX 6; SET dead3 v PX 7; SET lives v PX 500");
    probe.time_ms += 10;
    (void)snprintf(script, sizeof script,
                   "local want, n = {lives = true}, 1 "
                   "for i = 1, %u do "
                   "  if i %% 3 == 0 then redis.call('DEL', 'k' .. i) else want['k' .. i] = true n = n + 1 end "
                   "  if i %% 3 == 1 then redis.call('INCR', 'k' .. i) end end "
                   "for i = 1, %u do redis.call('SET', 'new' .. i, i) want['new' .. i] = true n = n + 1 end "
                   "assert(redis.call('DBSIZE') == n) assert(#redis.call('KEYS', '*') == n) "
                   "for i = 1, 200 do assert(want[redis.call('RANDOMKEY')]) end "
                   "local cursor = '0' repeat local r = redis.call('SCAN', cursor) cursor = r[1] "
                   "  for _, k in ipairs(r[2]) do assert(want[k]) want[k] = nil redis.call('DEL', k) end "
                   "until cursor == '0' "
                   "assert(next(want) == nil) assert(not redis.call('RANDOMKEY')) return redis.call('DBSIZE')",
                   sizes[_i][0], sizes[_i][1]);
    ck_assert_str_eq(eval(script), ":0");
    ck_assert_str_eq(probe_ask(&probe, "DBSIZE"), ":0");
}
END_TEST

START_TEST(a_part_of_a_long_string_costs_no_copy_of_it)
{
    probe_script(&probe, "SETRANGE key 8000000 x");
    (void)eval("return 1");
    n_asked = 0;
    ck_assert_str_eq(
        eval("redis.call('SETBIT', 'key', 9, 1) redis.call('BITFIELD', 'key', 'INCRBY', 'u8', '#70000', 1) "
             "redis.call('STRLEN', 'key') redis.call('DELIFEQ', 'key', 'x') redis.call('EXPIRE', 'key', 9) "
             "return redis.call('GETRANGE', 'key', -1, -1)"),
        "$x");
    ck_assert_uint_le(n_asked, 1);
}
END_TEST

/* Random commands go to a string that is copied page by page, and to an equal one that the script has made. */
START_TEST(a_long_string_is_right_whatever_was_copied_of_it)
{
    static const char make[] = "local t = {} for i = 1, 20000 do t[i] = struct.pack('I4', i * 2654435761 % 2^32) end "
                               "local text = table.concat(t) ";
    static const char compare[] =
        "redis.call('SET', 'whole', text) "
        "local function at() return math.random(-2, 21) * 4096 + math.random(-9, 9) end "
        "local function bit() return at() * 8 + math.random(0, 7) end "
        "local makers = {"
        "function() return {'GETBIT', bit()} end, function() return {'SETBIT', bit(), math.random(0, 1)} end, "
        "function() local a = at() return {'GETRANGE', a, a + math.random(-5, 20)} end, "
        "function() return {'SETNX', 'x'} end, function() return {'MSETNX', 'x'} end, "
        "function() return {'SETRANGE', at(), 'abcdefghijkl'} end, function() return {'APPEND', 'more'} end, "
        "function() local a = bit() return {'BITCOUNT', a, a + math.random(-5, 90), 'BIT'} end, "
        "function() local a = at() return {'BITPOS', 1, a, a + math.random(-5, 20)} end, "
        "function() return {'BITFIELD', 'OVERFLOW', 'SAT', 'INCRBY', 'i64', bit(), 3, 'GET', 'u16', '#' .. at()} end, "
        "function() return {'EXPIRE', math.random(0, 3) * 100} end, function() return {'STRLEN'} end} "
        "for i = 1, 12 do local c = makers[math.random(#makers)]() "
        "  local a = cjson.encode({redis.pcall(c[1], 'key', unpack(c, 2))}) "
        "  assert(a == cjson.encode({redis.pcall(c[1], 'whole', unpack(c, 2))}), c[1]) end "
        "return redis.call('GET', 'key') == redis.call('GET', 'whole')";
    char script[2048];
    (void)snprintf(script, sizeof script, "%s redis.call('SET', 'source', text)", make);
    (void)eval(script);
    for (unsigned seed = 0; seed < 150; seed++) {
        ck_assert_str_eq(probe_ask(&probe, "COPY source key REPLACE"), ":1");
        (void)snprintf(script, sizeof script, "math.randomseed(%u) local text = redis.call('GET', 'source') %s", seed,
                       compare);
        ck_assert_str_eq(eval(script), ":1");
    }
}
END_TEST

START_TEST(a_key_that_scripts_read_counts_as_used)
{
    store_set_policy(probe.store, STORE_ALLKEYS_LFU);
    probe_script(&probe, "SET key v");
    (void)eval("for i = 1, 1000 do redis.call('GET', 'key') end");
    ck_assert_int_gt(strtol(probe_ask(&probe, "OBJECT FREQ key") + 1, NULL, 10), 10);
}
END_TEST

/* Lua's collector has found some of them to be garbage when they are made again. */
START_TEST(long_strings_that_are_equal_are_the_same)
{
    ck_assert_str_eq(eval("local head, kept = ('job'):rep(40), {} "
                          "for i = 1, 60000 do local k = i % 700 local s = 'a' .. k .. head "
                          "  if i % 3 == 0 then kept[i % 50] = {k, s} end "
                          "  local old = kept[i * 7 % 50] "
                          "  assert(not old or ({[old[2]] = true})[('xa' .. old[1] .. head):sub(2)]) end return 1"),
                     ":1");
}
END_TEST

static const char *const endless[] = {
    "redis.call('SET', 'a', 1) while true do end",
    "redis.call('SET', 'a', 1) while true do pcall(function() while true do end end) end",
    ("redis.call('SET', 'a', 1) local function f() f = coroutine.wrap(f) while true do end end while true do pcall(f) "
     "end"),
    "redis.call('SET', 'a', 1) xpcall(function() while true do end end, function() while true do end end)",
    ("redis.call('SET', 'a', 1) local function loop() while true do end end "
     "coroutine.wrap(function() while true do xpcall(loop, tostring) end end)()"),
    ("redis.call('SET', 'a', 1) local function f(n) while true do "
     "if n > 0 then coroutine.resume(coroutine.create(f), n - 1) end end end f(4)"),
    "redis.call('SET', 'a', 1) local s = 'x' while true do pcall(function() s = s .. s end) end",
};
#define ENDLESS (int)(sizeof endless / sizeof endless[0])

/* The last one takes too much memory, and the host has nothing against it. */
START_TEST(a_script_that_is_ended_leaves_nothing_behind)
{
    begin();
    ck_assert_int_eq(RUN("EVAL", "return redis.call('SET', 'b', 2)", "0"), STORE_SPECULATION_ANSWERED);
    ask_error = _i < ENDLESS - 1 ? "ERR enough" : NULL;
    ck_assert_int_eq(RUN("EVAL", endless[_i], "0"), STORE_SPECULATION_ANSWERED);
    ask_error = NULL;
    ck_assert_int_eq(RUN("SET", "c", "3"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return 1", "0"), STORE_SPECULATION_LATER);
    ck_assert_str_eq(end(),
                     _i < ENDLESS - 1 ? "+OK -ERR enough" : "+OK -ERR the script uses too much memory: not executed");
    ck_assert_str_eq(probe_ask(&probe, "MGET a b c"), "*3 _ $2 $3");
    ck_assert_str_eq(eval("return 1"), ":1");
}
END_TEST

/* An earlier script in the batch may have written keys that it freezes: then that is not applied. */
START_TEST(scripts_wait_for_a_change_of_prefixes)
{
    begin();
    ck_assert_int_eq(RUN("lockstep.prefix", "freeze", "p", "1800000000000"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return redis.call('SET', KEYS[1], 1)", "1", "pa"), STORE_SPECULATION_LATER);
    (void)end();
}
END_TEST

/* Begins a trial that reads two keys and changes one. The client guesses the revision that the log will give to the
 * change: `revision`. The trial counts other revisions than the log does. */
static void begin_with_guess(char revision[24])
{
    static const char script[] = "return redis.call('MGET', 'a', 'z')";
    probe_script(&probe, "SET a 0; SET z 1");
    (void)eval(script); /* its text is in the log from now on */
    (void)snprintf(revision, 24, "%llu", (unsigned long long)store_revision(probe.store) + 1);
    begin();
    ck_assert_int_eq(RUN("EVAL", script, "0"), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(RUN("SET", "a", "x"), STORE_SPECULATION_LOGGED);
}

START_TEST(scripts_wait_for_a_revision_that_the_log_gives)
{
    char revision[24];
    begin_with_guess(revision);
    ck_assert_int_eq(RUN("CHECK", "IFREV", "a", revision, "EVAL", "return 1", "0"), STORE_SPECULATION_LATER);
    (void)end();
    ck_assert_str_eq(probe_ask(&probe, "OBJECT REVISION a") + 1, revision);
}
END_TEST

START_TEST(a_guard_that_a_trial_can_not_judge_spoils_it)
{
    char revision[24];
    begin_with_guess(revision);
    ck_assert_int_eq(RUN("CHECK", "IFREV", "a", revision, "SET", "b", "1"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return redis.call('EXISTS', 'b')", "0"), STORE_SPECULATION_LATER);
    (void)end();
    ck_assert_str_eq(eval("return redis.call('EXISTS', 'b')"), ":1");
}
END_TEST

/* Revisions from before the entry are known. */
START_TEST(a_trial_judges_old_revisions)
{
    char revision[24];
    probe_script(&probe, "SET a 0");
    (void)snprintf(revision, sizeof revision, "%llu", (unsigned long long)store_revision(probe.store));
    begin();
    ck_assert_int_eq(RUN("CHECK", "IFREV", "a", revision, "SET", "a", "1"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("CHECK", "IFREV", "a", revision, "SET", "a", "2"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return redis.call('GET', 'a')", "0"), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), "$1");
    ck_assert_str_eq(probe_ask(&probe, "GET a"), "$1");
}
END_TEST

/* The script would see, or remove, the keys of one group only. */
START_TEST(a_script_can_not_use_the_keys_of_all_groups)
{
    static const char *const calls[] = {"'FLUSHALL'",  "'FLUSHDB'", "'SWAPDB', 0, 1", "'DBSIZE'",
                                        "'KEYS', '*'", "'SCAN', 0", "'RANDOMKEY'"};
    char script[64];
    probe_script(&probe, "lockstep.prefix first far: us; SET a 1");
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        (void)snprintf(script, sizeof script, "return redis.pcall(%s)", calls[i]);
        ck_assert_str_eq(eval(script), "-CROSSSLOT all groups");
        begin();
        ck_assert_int_eq(RUN("CHECK", "XX", "a", "EVAL", script, "0"), STORE_SPECULATION_ANSWERED);
        ck_assert_int_eq(RUN("IDMP", "client", "1", "EVAL", script, "0"), STORE_SPECULATION_ANSWERED);
        ck_assert_str_eq(end(), "-CROSSSLOT all groups -CROSSSLOT all groups");
    }
    ck_assert_str_eq(probe_ask(&probe, "GET a"), "$1");
}
END_TEST

/* Another leader may have followed whose clock was behind. */
START_TEST(time_may_go_back_after_a_trial_without_effects)
{
    probe_script(&probe, "SET a 1 PX 100");
    probe.time_ms += 1000;
    begin();
    (void)RUN("EVAL", "return 1", "0");
    store_speculation_end(scripts);
    store_batch_fini(&effects);
    probe.time_ms -= 1000;
    ck_assert_str_eq(eval("return redis.call('GET', 'a')"), "$1");
}
END_TEST

/* --- Transactions ------------------------------------------------------------------------------------------------- */

START_TEST(a_transaction_with_a_script_is_one_request)
{
    struct iovec set[] = {{"SET", 3}, {"a", 1}, {"1", 1}};
    struct iovec eval_incr[] = {{"EVAL", 4}, {"return redis.call('INCR', 'a')", 30}, {"0", 1}};
    const struct store_queued commands[] = {{set, 3, 0}, {eval_incr, 3, 0}};
    const struct iovec name = {"a", 1};
    const struct store_watch watch = {.key = name, .revision = store_watch_revision(probe.store, name)};
    struct store_request request = {.watches = &watch, .n_watches = 1, .commands = commands, .n_commands = 2};
    ck_assert(store_request_has_script(&request));
    begin();
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), "*2 +OK :2 *_"); /* the first one has changed the key */
    ck_assert_str_eq(probe_ask(&probe, "GET a"), "$2");
}
END_TEST

/* --- Collections -------------------------------------------------------------------------------------------------- */

START_TEST(a_large_collection_is_seen_and_changed)
{
    char line[64];
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(line, sizeof line, "HSET h f%u %u", i, i);
        (void)probe_ask(&probe, line);
    }
    (void)probe_ask(&probe, "HSET small a 1");
    ck_assert_str_eq(eval("return redis.call('HRANDFIELD', 'small', 1, 'WITHVALUES')"), "*2 $a $1");
    ck_assert_str_eq(eval("redis.setresp(3) return redis.call('HRANDFIELD', 'small', 1, 'WITHVALUES')"), "*1 *2 $a $1");
    ck_assert_str_eq(eval("redis.call('HSET', 'h', 'f1', 'x') redis.call('HDEL', 'h', 'f2') "
                          "redis.call('RENAME', 'small', 'renamed') redis.call('COPY', 'h', 'copy') "
                          "return {redis.call('HGET', 'h', 'f1'), redis.call('HLEN', 'copy'), "
                          "redis.call('HGETALL', 'renamed')}"),
                     "*3 $x :999 *2 $a $1");
    ck_assert_str_eq(eval("redis.call('HSET', 'h', 'f3', 'x') redis.call('FLUSHALL') return redis.call('HLEN', 'h')"),
                     ":0");
    ck_assert_uint_eq(store_memory(probe.store), 0);
}
END_TEST

/* What a script does to a large collection is undone with it. */
START_TEST(a_large_collection_outlives_a_script_that_is_ended)
{
    char line[64];
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(line, sizeof line, "HSET h f%u %u", i, i);
        (void)probe_ask(&probe, line);
    }
    const uint64_t digest = store_digest(probe.store);
    begin();
    (void)RUN("EVAL", "for i = 0, 998 do redis.call('HDEL', 'h', 'f' .. i) end return 1", "0");
    store_speculation_end(scripts);
    store_batch_fini(&effects);
    ck_assert_uint_eq(store_digest(probe.store), digest);
    ck_assert_str_eq(probe_ask(&probe, "HLEN h"), ":1000");
    ck_assert_str_eq(probe_ask(&probe, "HGET h f500"), "$500");
}
END_TEST

#define FUNDED "LEDGER.OPEN b bank NOFLOOR; LEDGER.OPEN b ann; LEDGER.TRANSFER b dep bank ann 100"

START_TEST(no_flush_gets_past_a_ledger_with_money)
{
    probe_script(&probe, FUNDED "; SET ctr 100; HSET h f 1");
    ck_assert_str_eq(eval("redis.call('SELECT', 5) redis.call('SET', 'k', 2) redis.call('FLUSHDB') "
                          "redis.call('SELECT', 0) redis.pcall('FLUSHDB') return redis.call('INCR', 'ctr')"),
                     ":101");
    ck_assert_str_eq(probe_ask(&probe, "GET ctr"), "$101");
    ck_assert_str_eq(eval("for i = 1, 3000 do redis.call('HSET', 'h', i, i) end redis.pcall('FLUSHALL') "
                          "return redis.call('HLEN', 'h')"),
                     ":3001");
    ck_assert_str_eq(eval("redis.call('HLEN', 'h') redis.pcall('FLUSHALL') return redis.call('HLEN', 'h')"), ":3001");
}
END_TEST

START_TEST(a_script_that_settles_a_ledger_can_flush)
{
    probe_script(&probe, FUNDED);
    ck_assert_str_eq(eval("redis.call('LEDGER.TRANSFER', 'b', 'back', 'ann', 'bank', 100) redis.call('FLUSHALL') "
                          "return redis.call('DBSIZE')"),
                     ":0");
    ck_assert_str_eq(probe_ask(&probe, "DBSIZE"), ":0");
}
END_TEST

/* More of them than a command ends at a time. What the script hears must be what the entry then does. */
START_TEST(a_script_finds_no_overdue_reservation)
{
    char line[100];
    probe_script(&probe, FUNDED);
    for (unsigned i = 0; i < 40; i++) {
        (void)snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u ann bank 1 PENDING 10", i);
        (void)probe_ask(&probe, line);
    }
    probe.time_ms += 10000;
    ck_assert_str_eq(eval("redis.pcall('LEDGER.POST', 'b', 'p39') return redis.call('LEDGER.BALANCE', 'b', 'ann')"),
                     "*1 *2 :100 :0");
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.BALANCE b ann"), "*1 *2 :100 :0");
}
END_TEST

START_TEST(a_script_gets_the_reply_of_an_old_transfer_when_memory_is_full)
{
    probe_script(&probe, FUNDED);
    memory_left = 0;
    ck_assert_str_eq(eval("return redis.call('LEDGER.TRANSFER', 'b', 'dep', 'bank', 'ann', 100)"), "$1700000000000-0");
    ck_assert_str_eq(eval("return redis.pcall('LEDGER.TRANSFER', 'b', 'new', 'bank', 'ann', 100)"), "-OOM no memory");
}
END_TEST

START_TEST(an_old_transfer_is_found_in_the_database_of_the_script)
{
    probe.database = 3;
    probe_script(&probe, FUNDED);
    probe.database = 0;
    memory_left = 0;
    ck_assert_str_eq(eval("redis.call('SELECT', 3) "
                          "return redis.call('LEDGER.TRANSFER', 'b', 'dep', 'bank', 'ann', 100)"),
                     "$1700000000000-0");
}
END_TEST

START_TEST(a_transfer_of_the_same_trial_is_found_too)
{
    probe_script(&probe, FUNDED);
    memory_left = 10000;
    begin();
    (void)RUN("EVAL", "redis.call('LEDGER.TRANSFER', 'b', 'n', 'bank', 'ann', 1) redis.call('SETRANGE', 's', 10000, 1)",
              "0");
    (void)RUN("EVAL", "return redis.pcall('LEDGER.TRANSFER', 'b', 'other', 'bank', 'ann', 1)", "0");
    (void)RUN("EVAL", "return type(redis.call('LEDGER.TRANSFER', 'b', 'n', 'bank', 'ann', 1))", "0");
    ck_assert_ptr_nonnull(strstr(end(), " -OOM no memory $string"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script");
    TCase *tc = tcase_create("script");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, values_become_replies, 0, sizeof rows / sizeof rows[0]);
    tcase_add_loop_test(tc, the_sandbox_holds, 0, sizeof refused / sizeof refused[0]);
    tcase_add_test(tc, the_effects_are_applied);
    tcase_add_test(tc, a_batch_runs_on_one_overlay);
    tcase_add_test(tc, a_script_is_a_consumer);
    tcase_add_test(tc, keys_are_seen_as_at_the_time_of_the_entry);
    tcase_add_test(tc, old_fills_have_ended);
    tcase_add_test(tc, a_script_that_stores_nothing_ends_a_fill);
    tcase_add_test(tc, a_transaction_that_deletes_nothing_ends_a_fill);
    tcase_add_test(tc, a_script_ends_the_fill_of_a_key_that_exists);
    tcase_add_test(tc, a_script_changes_parts_of_a_long_string);
    tcase_add_test(tc, flushall_hides_what_is_beneath);
    tcase_add_test(tc, sort_sees_keys_that_patterns_lead_to);
    tcase_add_test(tc, a_script_that_fails_keeps_its_writes);
    tcase_add_loop_test(tc, a_script_that_is_ended_leaves_nothing_behind, 0, sizeof endless / sizeof endless[0]);
    tcase_add_loop_test(tc, long_strings_do_not_keep_the_host_waiting, 0, 3);
    tcase_add_test(tc, trials_leave_no_nodes_behind);
    tcase_add_test(tc, databases_are_kept_apart);
    tcase_add_test(tc, keys_go_from_database_to_database);
    tcase_add_test(tc, settings_hold_in_scripts);
    tcase_add_test(tc, a_script_finds_no_overdue_reservation);
    tcase_add_test(tc, scripts_wait_for_a_change_of_prefixes);
    tcase_add_test(tc, scripts_wait_for_a_revision_that_the_log_gives);
    tcase_add_test(tc, a_guard_that_a_trial_can_not_judge_spoils_it);
    tcase_add_test(tc, a_trial_judges_old_revisions);
    tcase_add_test(tc, a_script_can_not_use_the_keys_of_all_groups);
    tcase_add_test(tc, time_may_go_back_after_a_trial_without_effects);
    tcase_add_test(tc, scripts_respect_the_memory_limit);
    tcase_add_test(tc, a_script_that_has_written_goes_on_when_memory_is_full);
    tcase_add_loop_test(tc, a_script_that_takes_too_much_memory_changes_nothing, 0, 3);
    tcase_add_test(tc, a_script_that_fails_at_another_group_changes_nothing);
    tcase_add_test(tc, commands_on_all_keys_copy_none);
    tcase_add_loop_test(tc, commands_on_all_keys_see_what_the_script_has_changed, 0, 3);
    tcase_add_test(tc, a_part_of_a_long_string_costs_no_copy_of_it);
    tcase_add_test(tc, a_long_string_is_right_whatever_was_copied_of_it);
    tcase_add_test(tc, a_key_that_scripts_read_counts_as_used);
    tcase_add_test(tc, long_strings_that_are_equal_are_the_same);
    tcase_add_test(tc, without_any_room_a_script_may_remove_and_expire);
    tcase_add_test(tc, large_collections_are_shared);
    tcase_add_test(tc, a_transaction_with_a_script_is_one_request);
    tcase_add_test(tc, a_large_collection_is_seen_and_changed);
    tcase_add_test(tc, no_flush_gets_past_a_ledger_with_money);
    tcase_add_test(tc, a_script_that_settles_a_ledger_can_flush);
    tcase_add_test(tc, a_script_gets_the_reply_of_an_old_transfer_when_memory_is_full);
    tcase_add_test(tc, an_old_transfer_is_found_in_the_database_of_the_script);
    tcase_add_test(tc, a_transfer_of_the_same_trial_is_found_too);
    tcase_add_test(tc, a_large_collection_outlives_a_script_that_is_ended);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
