/* For tests that compare stores: random commands as text, drawn from patterns, and a checksum of a dataset. Include it
 * in one file per program. */
#ifndef LOCKSTEP_TESTS_UNIT_RANDOM_COMMANDS_H
#define LOCKSTEP_TESTS_UNIT_RANDOM_COMMANDS_H

#include "store/keyspace/digest/digest.h"
#include "store/keyspace/state.h"
#include "tests/unit/store_probe.h"

#define TEXT_BYTES 8192u

/* %s, %l, %t, %z, %h, %x, %p, %g, %b and %j are keys that mostly hold one type, and %k is any key. %n is a digit, %w
 * many pairs of words, and a|b one of the two. */
static const char *const commands[] = {"set %s %n%n%n",
                                       "set %s %n px %n1",
                                       "setrange %s 40000 %n",
                                       "incr %s",
                                       "get %s",
                                       "pttl %k",
                                       "pexpire %k %n%n1",
                                       "type %k",
                                       "object encoding %k",
                                       "move %k 0|1",
                                       "ping",
                                       "publish news %n",
                                       "spublish %k %n",
                                       "rpush %l %n %n %n",
                                       "rpush %l %w",
                                       "lrange %l 0 -1",
                                       "sadd %t %n %n m%n",
                                       "sadd %t %w",
                                       "spop %t",
                                       "smembers %t",
                                       "zadd %z %n %n -0 m%n",
                                       "zadd %z %w",
                                       "hset %h %n %n f%n v",
                                       "hset %h %w",
                                       "hpexpire %h %n%n1 fields 2 %n %n",
                                       "hgetall %h",
                                       "pfadd %p %n %n",
                                       "xadd %x * f %n",
                                       "xadd %x * %w",
                                       "xgroup create %x g 0 mkstream",
                                       "xgroup create %x g 0 mkstream",
                                       "xinfo stream %x full",
                                       "geoadd %g %n %n m%n",
                                       "ledger.open %b u|v nofloor",
                                       "ledger.open %b u|v nofloor",
                                       "ledger.transfer %b t%n%n u v 1",
                                       "ledger.send %b %b t%n%n u v 1",
                                       "ledger.send %b %k s%n u|v v 1|2 withstatus",
                                       "json.set %j $ {\"a\":[%n]}",
                                       "json.numincrby %j $..* %n",
                                       "json.mget %j %j %k $.a|.a|$[",
                                       "json.mset %j $ {\"a\":[%n]} %j $|$.b|$.a[0] %n|[]",
                                       "json.mset %j $ 1 %j $",
                                       "mget %s %s %k",
                                       "mset %s %n %s %n %s %n",
                                       "mset %s 1 %s",
                                       "msetnx %s 1 %k 2",
                                       "msetnx %s 1 %s",
                                       "msetex 2|2|3 %s 1 %s 2 nx|xx|keepttl|bad",
                                       "msetex 2 %s 1 %s 2 px %n0",
                                       "del %k %k %k",
                                       "unlink %k %k",
                                       "exists %k %k %k",
                                       "touch %k %k",
                                       "lockstep.types %k %k %k",
                                       "dbsize",
                                       "lcs %p %p",
                                       "rename %k %k",
                                       "renamenx %k %k",
                                       "copy %k %k",
                                       "copy %k %k db 0|1|99 replace",
                                       "sort %l alpha|desc store %l",
                                       "sort %z by nosort get # store %l",
                                       "pfcount %p %p",
                                       "pfmerge %p %p %p",
                                       "bitop and|or|xor|not %s %s %s",
                                       "georadius %g 1 1 %n00 km store|storedist %z",
                                       "georadiusbymember %g m%n 900 km store %g",
                                       "geosearchstore %g %g fromlonlat 1 1 byradius %n00 km",
                                       "sdiff %t %t",
                                       "sinter %t %t",
                                       "sunion %t %t %t",
                                       "sintercard 2 %t %t",
                                       "sdiffstore %t %t %t",
                                       "sinterstore %t %t %t",
                                       "sunionstore %t %t %t",
                                       "smove %t %t %n",
                                       "zdiff 2 %z %z withscores",
                                       "zinter 2 %z %t",
                                       "zunion 2|2|3 %z %z withscores",
                                       "zintercard 2 %z %z",
                                       "zdiffstore %z 2 %z %z",
                                       "zinterstore %z 2 %z %z weights 2 %n|x",
                                       "zunionstore %z 2 %z %t",
                                       "zrangestore %z %z %n -1",
                                       "zmpop 2|2|3 %z %z min|max",
                                       "bzmpop 0 2 %z %z max count %n",
                                       "bzpopmin %z %z 0|0|x",
                                       "bzpopmax %z %z %z 0",
                                       "blpop %l %l %l 0|0|-1",
                                       "brpop %l %l 0",
                                       "lmpop 2|2|3 %l %l left|right",
                                       "blmpop 0 3 %l %l %l left count %n",
                                       "lmove %l %l left|right left|right|up",
                                       "blmove %l %l left|right left|right 0|0|x",
                                       "rpoplpush %l %l",
                                       "brpoplpush %l %l 0",
                                       "xread count 1|2|x streams %x %x %x 0|$|+ 0|0|> 0",
                                       "xreadgroup group g c%n count 2 streams %x %x >|0 >|>|$",
                                       "xreadgroup group g c claim %n streams %x %x >|0 >",
                                       "xreadgroup noack streams %x %x > >"};
#define COMMANDS (sizeof commands / sizeof commands[0])

/* Calls the commands in its arguments, each of which ends with a comma. */
#define SCRIPT                                                                                                         \
    "eval local\tr,c={},{};for\ti=2,#ARGV\tdo\tif(ARGV[i]==',')then\tr[#r+1]=redis[ARGV[1]](unpack(c));c={}"           \
    "else\tc[#c+1]=ARGV[i]end;end;return(r) 1 %k call|pcall"

static uint64_t random_state;

static unsigned draw(size_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)((random_state >> 33) % n);
}

static void add_char(char *text, char c)
{
    const size_t len = strlen(text);
    text[len] = c;
    text[len + 1] = '\0';
}

static void add_symbol(char *text, char symbol)
{
    static const char types[] = "sltzhxpgbj";
    if (symbol == 'n') {
        add_char(text, (char)('0' + draw(10)));
    } else if (symbol == 'w') {
        for (unsigned i = 0; i < 50; i++) {
            append_text(text, TEXT_BYTES, "%u %u ", draw(900), draw(900));
        }
    } else {
        append_text(text, TEXT_BYTES, "{%c}%c", "abcd"[draw(4)],
                    symbol == 'k' || draw(40) == 0 ? types[draw(10)] : symbol);
    }
}

static void add_pattern(char *text, const char *pattern)
{
    for (const char *word = pattern; *word != '\0'; word += strspn(word, " ")) {
        const char *chosen = word;
        for (unsigned n = 1; *word != '\0' && *word != ' '; word++) {
            chosen = *word == '|' && draw(++n) == 0 ? word + 1 : chosen;
        }
        for (; chosen < word && *chosen != '|'; chosen++) {
            if (*chosen == '%') {
                add_symbol(text, *++chosen);
            } else {
                add_char(text, *chosen);
            }
        }
        add_char(text, ' ');
    }
}

static void sum_cb(void *ctx, struct key *key)
{
    *(uint64_t *)ctx += digest_checksum(NULL, key, digest_key(key));
}

/* Of keys, values and deadlines, and perhaps of the idempotency records. */
static uint64_t checksum_of(const struct store *store, bool with_records)
{
    static const unsigned databases[] = {0, 1, DATABASE_IDMP};
    uint64_t sum = 0, cursor = 0;
    for (unsigned i = 0; i < (with_records ? 3u : 2u); i++) {
        const struct table *table = database_table(store, databases[i]);
        sum *= 31;
        while (table->n_keys > 0 && (cursor = table_scan(table, cursor, sum_cb, &sum)) != 0) {
        }
    }
    return sum;
}

#endif
