/* What observers are told to do to a copy of a key. tests/integration/test_feed.py compares whole copies. */
#include "store/effect.h"
#include "store_probe.h"
#include "tests/unit/suite.h"

#define TEXT_MAX 4096u
#define VALUE_MAX 100u

struct listener {
    struct store_observer observer;
    size_t value_max; /* 0: VALUE_MAX */
    char text[TEXT_MAX];
    size_t len;
    unsigned settled;
};

__attribute__((format(printf, 2, 3))) static void note(struct listener *l, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const int n = vsnprintf(l->text + l->len, TEXT_MAX - l->len, format, args);
    va_end(args);
    ck_assert_int_ge(n, 0);
    l->len += (size_t)n;
    ck_assert_uint_lt(l->len, TEXT_MAX);
}

static void note_words(struct listener *l, const struct iovec *words, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const bool is_text = memchr(words[i].iov_base, 0, words[i].iov_len) == NULL;
        note(l, " %.*s", is_text ? (int)words[i].iov_len : 3, is_text ? (const char *)words[i].iov_base : "...");
    }
}

static void changed(void *ctx, const struct store_change *change)
{
    struct listener *l = ctx;
    struct store_effect effect;
    const size_t value_max = l->value_max > 0 ? l->value_max : VALUE_MAX;
    store_effect_of(change, value_max, 2 * value_max, &effect);
    note(l, "%s%s", l->len > 0 ? ", " : "", store_event_name(change->event));
    switch (effect.kind) {
    case STORE_EFFECT_NONE:
        break;
    case STORE_EFFECT_VALUE:
        note(l, "=%.*s", (int)effect.value.iov_len, (const char *)effect.value.iov_base);
        break;
    case STORE_EFFECT_COMMAND:
        note(l, ":");
        note_words(l, effect.head, effect.n_head);
        note_words(l, effect.tail, effect.n_tail);
        break;
    case STORE_EFFECT_TOO_LARGE:
        note(l, " too large");
        break;
    }
    store_effect_fini(&effect);
}

static void settled(void *ctx)
{
    ((struct listener *)ctx)->settled++;
}

#define X50 "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"

static const struct {
    const char *before, *commands, *effects;
} rows[] = {
    {"ping", "set k v; append k w; del k", "set=v, append=vw, del"},
    {"ping", "set k v ex 10; persist k", "set=v, persist=v"},
    {"ping", "hset h f v; hdel h f", "hset: hset h f v, hdel"},
    {"hset h a 1 b 2 c 3", "hgetdel h fields 2 a b", "hdel: HDEL h a b"},
    {"hset h a 1", "hexpire h 10 fields 1 a", "hexpire: RESTORE h 0 ... REPLACE"},
    {"hset h a " X50 X50, "hexpire h 10 fields 1 a", "hexpire too large"},
    {"hset h a 1", "expireat h 1800000000; persist h", "expire: PEXPIREAT h 1800000000000, persist: PERSIST h"},
    {"rpush a 1 2 3", "lmove a b left right; blpop a 0; blmpop 0 1 a right count 5",
     "lpop: lpop a, rpush: RPUSH b 1, lpop: lpop a, rpop"},
    {"rpush a 1 2 3", "rpoplpush a a; blmove a a left right 0",
     "lpush: LMOVE a a RIGHT LEFT, rpush: LMOVE a a left right"},
    {"sadd a 1 2", "smove a b 1; spop a", "srem: srem a 1, sadd: sadd b 1, spop"},
    {"sadd a 1 2; srem a 2; sadd a 3; srem a 1; sadd b 3", "sadd a 3; spop a 1", "spop"},
    {"sadd a 1 2", "sunionstore b a", "sunionstore: RESTORE b 0 ... REPLACE"},
    {"sadd a " X50 " " X50 "a " X50 "b " X50 "c", "sunionstore b a; rename a c",
     "sunionstore too large, rename_from, rename_to too large"},
    {"rpush count 1 2 3 4 5", "lmpop 1 count left; blmpop 0 1 count right; lmpop 1 count left count 2",
     "lpop: lpop count, rpop: rpop count, lpop: lpop count 2"},
    {"zadd z 1 a 2 b 3 c", "bzpopmin z 0; zmpop 1 z max count 1", "zpopmin: zpopmin z, zpopmax: zpopmax z 1"},
    {"ping", "xadd s 1-1 f v; xadd s maxlen ~ 1 limit 0 2-* f w; xtrim s minid 9",
     "xadd: XADD s 1-1 f v, xadd: XADD s MAXLEN = 1 2-0 f w, xtrim: XTRIM s MAXLEN = 0"},
    {"xadd s 1-1 f v", "xgroup create s g $; xreadgroup group g c streams s >",
     "xgroup-create: xgroup create s g $, xseen"},
    {"xadd s 1 f v; xadd s 2 f v; xadd s 3 f v; xgroup create s g 0; xreadgroup group g c count 2 streams s >",
     "xdelex s acked ids 1 1; xackdel s g ids 2 3 2; xnack s g fail ids 1 1; xdelex s delref ids 2 9 1",
     "xdel: XDEL s 2-0, xnack, xdel: XDEL s 1-0"},
    {"xadd s 1 f v; xadd s 2 f v; xadd s 3 f v; xgroup create s g 0; xreadgroup group g c streams s >; xack s g 2",
     "xadd s acked maxlen 0 4 f v; xack s g 1; xtrim s maxlen 0 acked; xtrim s delref maxlen 1",
     "xadd: XADD s MAXLEN = 4 4-0 f v, xtrim: XDEL s 2-0, xack, xtrim: XTRIM s MAXLEN = 2, xtrim: XTRIM s MAXLEN = 1"},
    {"xgroup create s g 0 mkstream", "xreadgroup group g c streams s >; xadd s idmp 1 2 * f v; xadd s idmp 1 2 * f v",
     "xseen, xadd: XADD s 1700000000000-0 f v, xidmp"},
    {"ping", "set k " X50 X50 "x; append k y", "set: RESTORE k 0 ... REPLACE, append: SETRANGE k 101 y"},
    {"set a 1", "flushall; set a 1; swapdb 0 3; flushall",
     "flush: FLUSHALL, set=1, swapdb: swapdb 0 3, swapdb, flush: FLUSHALL"},
    {"ping", "getfill k px 100; set k v; del k; getfill k px 100; del k", "fill, set=v, del, fill, fill"},
    {"ping", "bf.reserve f 0.1 9; copy f g; bf.madd f a b; bf.add f a",
     "bf.reserve: bf.reserve f 0.1 9, copy_to: RESTORE g 0 ... REPLACE, bf.add: bf.madd f a b"},
    {"bf.reserve f 0.1 100000000", "copy f g", "copy_to too large"},
    {"ping", "json.set j $ [1]; json.arrappend j $ 2; json.forget j $[0]; copy j k",
     "json.set: json.set j $ [1], json.arrappend: json.arrappend j $ 2, json.del: json.forget j $[0], "
     "copy_to: RESTORE k 0 ... REPLACE"},
    {"json.set j $ {}", "json.mset j $.a 1 k $ 2", "json.mset: JSON.SET j $.a 1, json.mset: JSON.SET k $ 2"},
    {"ping", "idmp p 1 hset h f v; idmp p 1 hset h f v", "hset: hset h f v"},
};

START_TEST(a_copy_can_follow)
{
    struct probe probe;
    struct listener listener = {.observer = {.changed = changed, .settled = settled, .ctx = &listener}};
    probe_init(&probe);
    (void)probe_script(&probe, rows[_i].before);
    store_observe(probe.store, &listener.observer);
    (void)probe_script(&probe, rows[_i].commands);
    ck_assert_str_eq(listener.text, rows[_i].effects);
    ck_assert_uint_gt(listener.settled, 0);
    store_unobserve(probe.store, &listener.observer);
    probe_fini(&probe);
}
END_TEST

/* A small change to a long string costs little, however long values may be. */
START_TEST(a_part_of_a_string_changes)
{
    struct probe probe;
    char command[2000] = "append new ";
    struct listener listener = {.observer = {.changed = changed, .ctx = &listener}, .value_max = (size_t)64 * 1024};
    probe_init(&probe);
    (void)probe_script(&probe, "setrange short 1000 x");
    store_observe(probe.store, &listener.observer);
    (void)probe_script(&probe, "setrange long 2000 x; append long y; setbit long 1 1; setrange long 1 z; "
                               "bitfield long incrby u8 0 1 incrby u8 0 1; expireat long 1800000000; persist long");
    ck_assert_str_eq(listener.text, "setrange: SETRANGE long 2000 x, append: SETRANGE long 2001 y, "
                                    "setbit: SETRANGE long 0 @, setrange: SETRANGE long 1 z, "
                                    "setbit: bitfield long incrby u8 0 1 incrby u8 0 1, "
                                    "expire: PEXPIREAT long 1800000000000, persist: PERSIST long");
    listener.len = 0;
    (void)probe_script(&probe, "append short y");
    ck_assert_str_eq(listener.text, "append=");
    listener.len = 0;
    memset(command + strlen(command), 'x', sizeof command - strlen(command) - 1);
    (void)probe_ask(&probe, command); /* as long as the string */
    ck_assert_int_eq(strncmp(listener.text, "append=xxx", 10), 0);
    store_unobserve(probe.store, &listener.observer);
    probe_fini(&probe);
}
END_TEST

static bool ask_cb(void *ctx)
{
    (*(unsigned *)ctx)++;
    return true;
}

/* To repeat large values is work, in which others get their turn. */
START_TEST(many_large_values_pause)
{
    struct probe probe;
    struct listener listener = {.observer = {.changed = changed, .ctx = &listener}, .value_max = (size_t)1024 * 1024};
    static char command[300000] = "hset h f ";
    unsigned asked = 0;
    probe_init(&probe);
    memset(command + strlen(command), 'x', sizeof command - strlen(command) - 1);
    ck_assert_str_eq(probe_ask(&probe, command), ":1");
    store_observe(probe.store, &listener.observer);
    store_set_pause(probe.store, &(struct store_pause){.ask = ask_cb, .ctx = &asked});
    for (unsigned i = 0; i < 20; i++) {
        ck_assert_str_eq(probe_ask(&probe, i % 2 == 0 ? "rename h g" : "rename g h"), "+OK");
    }
    ck_assert_uint_ge(asked, 5);
    store_unobserve(probe.store, &listener.observer);
    probe_fini(&probe);
}
END_TEST

/* SPOP takes any member. The copy is told which one. */
START_TEST(a_copy_loses_the_same_member)
{
    struct probe probe;
    struct listener listener = {.observer = {.changed = changed, .ctx = &listener}};
    char expected[64];
    probe_init(&probe);
    (void)probe_script(&probe, "sadd s 1 2 3 4 5");
    store_observe(probe.store, &listener.observer);
    const char *reply = probe_ask(&probe, "spop s");
    ck_assert_int_eq(reply[0], '$');
    snprintf(expected, sizeof expected, "spop: SREM s %s", reply + 1);
    ck_assert_str_eq(listener.text, expected);
    store_unobserve(probe.store, &listener.observer);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("effect");
    tcase_add_loop_test(cases, a_copy_can_follow, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(cases, a_part_of_a_string_changes);
    tcase_add_test(cases, many_large_values_pause);
    tcase_add_test(cases, a_copy_loses_the_same_member);
    Suite *suite = suite_create("effect");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
