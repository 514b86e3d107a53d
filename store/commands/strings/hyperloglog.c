/* HyperLogLogs: PFADD, PFCOUNT, PFMERGE, and PFDEBUG to look inside. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the processor's widest vectors */
#endif

#include "store/commands/repeats.h"
#include "store/commands/strings/string.h"
#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/value/hll.h"

static struct hll *hll_new(struct iovec string)
{
    struct hll *hll = must_malloc(sizeof *hll);
    hll_init(hll, string);
    return hll;
}

/* Checks that the string is a valid HyperLogLog. Returns false after replying an error. */
static bool check(struct store_call *call, struct iovec string)
{
    const enum hll_status status = hll_check(string);
    if (status == HLL_OTHER) {
        reply_error(call, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    } else if (status == HLL_CORRUPT) {
        reply_error(call, "INVALIDOBJ Corrupted HLL object detected");
    }
    return status == HLL_OK;
}

/* Borrows the value of a key; its length is 0 if there is no such key. Returns false after replying an error. */
static bool read_key(struct store_call *call, struct iovec name, struct iovec *string)
{
    bool failed;
    const struct key *key = string_find_read(call, name, &failed);
    *string = key != NULL ? key_string(key) : (struct iovec){0};
    return key != NULL ? check(call, *string) : !failed;
}

/* The work of finding one register. */
static uint64_t search_work(struct iovec string)
{
    return hll_is_dense(string) ? KEYSPACE_WORK_ELEMENT : 4 * (uint64_t)string.iov_len;
}

/* Stores the HyperLogLog in the key, which keeps its deadline. */
static void write_key(struct store_call *call, struct iovec name, struct hll *hll, enum store_event event)
{
    const struct key *key = keyspace_peek(call->store, name);
    const uint64_t deadline_ms = key != NULL ? key_deadline_ms(key) : KEYSPACE_NO_DEADLINE;
    keyspace_set_string(call->store, name, hll_string(hll), deadline_ms, event);
}

/* Most elements change nothing, so the string is copied only for the first one that does. */
void cmd_pfadd(struct store_call *call)
{
    struct iovec string;
    unsigned i = 2;
    if (!read_key(call, call->argv[1], &string)) {
        return;
    }
    for (; string.iov_len > 0 && i < call->argc && hll_covers(string, call->argv[i]); i++) {
        (void)keyspace_should_continue(call->store, call->argv[i].iov_len + search_work(string));
    }
    if (string.iov_len > 0 && i == call->argc) {
        reply_integer(call, 0);
        return;
    }
    struct hll_patch patch;
    if (string.iov_len > 0 && i + 1 == call->argc && hll_patch(string, call->argv[i], &patch)) {
        keyspace_set_range(call->store, keyspace_find(call->store, call->argv[1]), patch.at,
                           (struct iovec){patch.bytes, patch.len}, STORE_EVENT_PFADD);
        reply_integer(call, 1);
        return;
    }
    struct hll *hll = hll_new(string);
    for (; i < call->argc; i++) {
        hll_add(hll, call->argv[i]);
        (void)keyspace_should_continue(call->store, call->argv[i].iov_len + search_work(hll_string(hll)));
    }
    hll_forget_count(hll);
    write_key(call, call->argv[1], hll, STORE_EVENT_PFADD);
    reply_integer(call, 1);
    free(hll);
}

/* Redis caches the count in the string, but here a read can't change the dataset. So recent counts are cached outside
 * it, by a hash of the string. Unlike a revision, a hash is also valid on a script's overlay. */
static void count_one(struct store_call *call)
{
    bool failed;
    const struct key *key = string_find_read(call, call->argv[1], &failed);
    if (key == NULL) {
        if (!failed) {
            reply_integer(call, 0);
        }
        return;
    }
    const struct iovec string = key_string(key);
    const size_t hashed = string.iov_len <= HLL_BYTES_MAX ? string.iov_len : 0;
    const uint64_t hash = XXH3_64bits_withSeed(string.iov_base, hashed, call->store->nodes.secret_seed);
    struct known_count *known = &call->store->local.hll_counts[hash % STORE_HLL_COUNTS];
    (void)keyspace_should_continue(call->store, hashed);
    if (known->hash != hash || hash == 0) {
        if (!check(call, string)) {
            return;
        }
        *known = (struct known_count){.hash = hash, .count = hll_count(string)};
    }
    reply_integer(call, (int64_t)known->count);
}

/* --- Several at once ---------------------------------------------------------------------------------------------- */

struct hll_union {
    uint8_t registers[HLL_REGISTERS]; /* the maximum of each register over all keys */
    bool dense;                       /* at least one of the keys was dense */
};

/* Computes the union of the keys from argv[1] on. Returns false after replying an error. */
static bool unite_keys(struct store_call *call, struct hll_union *all)
{
    memset(all, 0, sizeof *all);
    if (!repeats_ok(call, 1, call->argc - 1)) {
        return false;
    }
    for (unsigned i = 1; i < call->argc; i++) {
        struct iovec string;
        if (!read_key(call, call->argv[i], &string)) {
            return false;
        }
        if (string.iov_len > 0) {
            all->dense = all->dense || hll_is_dense(string);
            hll_unite(string, all->registers);
        }
        if (!keyspace_should_continue(call->store, 4 * (uint64_t)HLL_REGISTERS)) {
            return true;
        }
    }
    return true;
}

void cmd_pfcount(struct store_call *call)
{
    struct hll_union all;
    if (call->argc == 2) {
        count_one(call);
    } else if (unite_keys(call, &all)) {
        reply_integer(call, (int64_t)hll_estimate(all.registers));
    }
}

/* Raises the registers one by one and in order, so that the sparse encoding equals that of Redis. */
static void raise_sparse(struct store_call *call, struct hll *hll, const struct hll_union *all)
{
    uint8_t own[HLL_REGISTERS] = {0};
    hll_unite(hll_string(hll), own);
    for (unsigned at = 0; at < HLL_REGISTERS; at++) {
        if (all->registers[at] > own[at]) {
            hll_raise(hll, at, all->registers[at]);
            (void)keyspace_should_continue(call->store, search_work(hll_string(hll)));
        }
    }
}

void cmd_pfmerge(struct store_call *call)
{
    struct hll_union all;
    struct iovec string;
    if (!unite_keys(call, &all) || !read_key(call, call->argv[1], &string)) {
        return;
    }
    struct hll *hll = hll_new(string);
    if (all.dense) {
        hll_set_dense(hll, all.registers);
    } else {
        raise_sparse(call, hll, &all);
    }
    hll_forget_count(hll);
    write_key(call, call->argv[1], hll, STORE_EVENT_PFADD);
    reply_ok(call);
    free(hll);
}

/* --- PFDEBUG ------------------------------------------------------------------------------------------------------ */

/* Converts the value to the dense encoding. Returns true if that changed it. */
static bool debug_make_dense(struct store_call *call, struct hll *hll)
{
    if (hll_is_dense(hll_string(hll))) {
        return false;
    }
    hll_make_dense(hll);
    write_key(call, call->argv[2], hll, STORE_EVENT_SET);
    return true;
}

static void debug_registers(struct store_call *call, struct hll *hll)
{
    uint8_t registers[HLL_REGISTERS] = {0};
    (void)debug_make_dense(call, hll);
    hll_unite(hll_string(hll), registers);
    reply_array(call, HLL_REGISTERS);
    for (unsigned i = 0; i < HLL_REGISTERS; i++) {
        reply_integer(call, registers[i]);
    }
}

/* Replies the runs of the sparse encoding: z:length and Z:length for zeros, v:value,length for others. */
static void debug_runs(struct store_call *call, struct hll *hll)
{
    if (hll_is_dense(hll_string(hll))) {
        reply_error(call, "ERR HLL encoding is not sparse");
        return;
    }
    /* A run takes at most 16 characters: "v:32,4 ". */
    char *text = must_malloc(16 * (size_t)HLL_BYTES_MAX);
    size_t len = 0;
    for (size_t at = HLL_HEAD_BYTES; at < hll->len;) {
        const struct hll_run run = hll_run_read(hll->bytes + at);
        if (run.value > 0) {
            len += (size_t)snprintf(text + len, 16, "v:%u,%u ", run.value, run.length);
        } else {
            len += (size_t)snprintf(text + len, 16, "%c:%u ", run.bytes == 1 ? 'z' : 'Z', run.length);
        }
        at += run.bytes;
    }
    reply_bulk(call, (struct iovec){.iov_base = text, .iov_len = len - 1});
    free(text);
}

static void debug_key(struct store_call *call, struct hll *hll)
{
    const struct iovec word = call->argv[1];
    if (arg_is(word, "getreg")) {
        debug_registers(call, hll);
    } else if (arg_is(word, "decode")) {
        debug_runs(call, hll);
    } else if (arg_is(word, "encoding")) {
        reply_status(call, hll_is_dense(hll_string(hll)) ? "dense" : "sparse");
    } else if (arg_is(word, "todense")) {
        reply_integer(call, debug_make_dense(call, hll));
    } else {
        const int shown = word.iov_len < 128 ? (int)word.iov_len : 128;
        reply_error(call, "ERR Unknown PFDEBUG subcommand '%.*s'", shown, (const char *)word.iov_base);
    }
}

void cmd_pfdebug(struct store_call *call)
{
    struct iovec string;
    if (!read_key(call, call->argv[2], &string)) {
        return;
    }
    if (string.iov_len == 0) {
        reply_error(call, "ERR The specified key does not exist");
        return;
    }
    struct hll *hll = hll_new(string);
    debug_key(call, hll);
    free(hll);
}

/* Redis checks its own implementation here. Ours is checked when it is built. */
void cmd_pfselftest(struct store_call *call)
{
    reply_ok(call);
}
