/* MEMORY: the sizes of keys. The numbers are logical sizes, as store_memory counts them, and so equal on all replicas.
 * INFO memory reports a node's real usage. */
#include "store/commands/call.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/mutation.h"

/* Validates SAMPLES. It has no effect, since the whole value is always counted. */
static bool parse_samples(struct store_call *call)
{
    for (unsigned i = 3; i < call->argc; i++) {
        int64_t samples;
        if (!arg_is(call->argv[i], "samples") || i + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        }
        if (!arg_integer(call->argv[++i], &samples)) {
            reply_not_integer(call);
            return false;
        }
        if (samples < 0) {
            reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

void memory_usage(struct store_call *call)
{
    if (!parse_samples(call)) {
        return;
    }
    const struct key *key = keyspace_peek(call->store, call->argv[2]);
    if (key != NULL) {
        reply_integer(call, (int64_t)mutation_logical_bytes(key));
    } else {
        reply_null(call);
    }
}

void memory_stats(struct store_call *call)
{
    struct store_stats stats;
    const uint64_t keys = store_keys(call->store), bytes = store_memory(call->store);
    store_stats(call->store, &stats);
    reply_map(call, 5);
    reply_integer_field(call, "total.allocated", stats.table_bytes + stats.entry_bytes);
    reply_integer_field(call, "overhead.total", stats.table_bytes);
    reply_integer_field(call, "keys.count", keys);
    reply_integer_field(call, "keys.bytes-per-key", keys > 0 ? bytes / keys : 0);
    reply_integer_field(call, "dataset.bytes", bytes);
}

void memory_doctor(struct store_call *call)
{
    reply_text(call, "The store gives memory back by itself. INFO memory says how much this node uses, and may use.");
}

void memory_malloc_stats(struct store_call *call)
{
    reply_text(call, "Stats not supported for the current allocator");
}

/* MEMORY PURGE has nothing to do, since store_tidy continually returns freed memory to the system. */
void memory_purge(struct store_call *call)
{
    reply_ok(call);
}

void memory_help(struct store_call *call)
{
    static const char *const lines[] = {
        "MEMORY <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "DOCTOR",
        "    Return memory problems reports.",
        "MALLOC-STATS",
        "    Return internal statistics report from the memory allocator.",
        "PURGE",
        "    Attempt to purge dirty pages for reclamation by the allocator.",
        "STATS",
        "    Return information about the memory usage of the server.",
        "USAGE <key> [SAMPLES <count>]",
        "    Return memory in bytes used by <key> and its value. Nested values are",
        "    sampled up to <count> times (default: 5, 0 means sample all).",
        "HELP",
        "    Prints this help.",
    };
    reply_help(call, lines, sizeof lines / sizeof lines[0]);
}
