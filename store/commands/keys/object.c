/* OBJECT: the internals of a value. Clients expect Redis's encoding names, so the replies follow Redis's rules. They
 * depend only on the current value, not on the writes that led to it. */
#include "store/commands/call.h"
#include "store/commands/keys/encoding.h"
#include "store/value/value.h"

/* Redis keeps strings up to this length in one allocation with their header: "embstr". */
#define EMBEDDED_BYTES_MAX 44
/* Integers from 0 up to here are shared in Redis, which shows as the largest reference count. */
#define SHARED_INTEGERS 10000

/* Returns the key argv[2]. If there is none, replies a null and returns NULL. */
static const struct key *find_or_null(struct store_call *call)
{
    const struct key *key = keyspace_peek(call->store, call->argv[2]);
    if (key == NULL) {
        reply_null(call);
    }
    return key;
}

static bool value_integer(const struct key *key, int64_t *value)
{
    return key_type(key) == KEYSPACE_STRING && arg_integer(key_string(key), value);
}

void object_encoding(struct store_call *call)
{
    const struct key *key = find_or_null(call);
    int64_t value;
    if (key == NULL) {
        return;
    }
    if (key_type(key) != KEYSPACE_STRING) {
        struct value opened;
        value_open(&opened, key, key_type(key));
        reply_text(call, encoding_name(call->store, &opened));
        return;
    }
    if (value_integer(key, &value)) {
        reply_text(call, "int");
    } else {
        reply_text(call, key_value_bytes(key) <= EMBEDDED_BYTES_MAX ? "embstr" : "raw");
    }
}

void object_refcount(struct store_call *call)
{
    const struct key *key = find_or_null(call);
    int64_t value = -1;
    if (key != NULL) {
        bool shared = value_integer(key, &value) && value >= 0 && value < SHARED_INTEGERS;
        reply_integer(call, shared ? INT32_MAX : 1);
    }
}

/* Nodes don't record when a key was last used, so every key has an idle time of 0. */
void object_idletime(struct store_call *call)
{
    const struct key *key = find_or_null(call);
    unsigned frequency;
    if (key != NULL && keyspace_frequency(call->store, key, &frequency)) {
        reply_error(call, "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when "
                          "switching between policies at runtime LRU and LFU data will take some time to adjust.");
    } else if (key != NULL) {
        reply_integer(call, 0);
    }
}

void object_freq(struct store_call *call)
{
    const struct key *key = find_or_null(call);
    unsigned frequency;
    if (key != NULL && keyspace_frequency(call->store, key, &frequency)) {
        reply_integer(call, frequency);
    } else if (key != NULL) {
        reply_error(call, "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note "
                          "that when switching between policies at runtime LRU and LFU data will take some time to "
                          "adjust.");
    }
}

/* A speculation can't know which revision the log will give to a change. */
void object_revision(struct store_call *call)
{
    const struct key *key = find_or_null(call);
    if (key != NULL && keyspace_is_speculative(call->store, key)) {
        reply_error(call, "ERR the key has just changed, and its revision is not known yet: ask again");
    } else if (key != NULL) {
        reply_integer(call, (int64_t)key_revision(key));
    }
}

void object_help(struct store_call *call)
{
    static const char *const lines[] = {
        "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "ENCODING <key>",
        "    Return the kind of internal representation used in order to store the value",
        "    associated with a <key>.",
        "FREQ <key>",
        "    Return the access frequency index of the <key>. The returned integer is",
        "    proportional to the logarithm of the recent access frequency of the key.",
        "IDLETIME <key>",
        "    Return the idle time of the <key>, that is the approximated number of",
        "    seconds elapsed since the last access to the key.",
        "REFCOUNT <key>",
        "    Return the number of references of the value associated with the specified",
        "    <key>.",
        "REVISION <key>",
        "    Return the revision of the last change of the <key>, for CHECK IFREV.",
        "HELP",
        "    Prints this help.",
    };
    reply_help(call, lines, sizeof lines / sizeof lines[0]);
}
