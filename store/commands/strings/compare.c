/* Compare-and-set and compare-and-delete: conditions on the value of a string, or on its digest. */
#include "store/commands/strings/compare.h"

#include <inttypes.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* Bytes to hash between two checks of whether to pause. */
#define CHUNK_BYTES ((size_t)256 * 1024)

/* Writes the digest of a string to `text` in hexadecimal. May pause. */
static void digest_of(struct store *store, const struct key *key, char text[STRING_DIGEST_BYTES + 1])
{
    const struct plain plain = plain_open(store, key);
    const struct iovec value = plain.bytes;
    XXH3_state_t state;
    (void)XXH3_64bits_reset(&state);
    for (size_t at = 0; at < value.iov_len;) {
        const size_t piece = value.iov_len - at < CHUNK_BYTES ? value.iov_len - at : CHUNK_BYTES;
        (void)XXH3_64bits_update(&state, (const char *)value.iov_base + at, piece);
        at += piece;
        if (!keyspace_should_continue(store, piece)) {
            break;
        }
    }
    plain_close(&plain);
    (void)snprintf(text, STRING_DIGEST_BYTES + 1, "%016" PRIx64, (uint64_t)XXH3_64bits_digest(&state));
}

bool comparison_parse(struct iovec word, struct comparison *comparison)
{
    const bool equal = arg_is(word, "IFEQ"), digest_equal = arg_is(word, "IFDEQ");
    const bool digest = digest_equal || arg_is(word, "IFDNE");
    if (!equal && !digest && !arg_is(word, "IFNE")) {
        return false;
    }
    *comparison = (struct comparison){.wanted = true, .not_equal = !equal && !digest_equal, .digest = digest};
    return true;
}

bool comparison_evaluate(struct store_call *call, const struct comparison *comparison, const struct key *key,
                         bool *holds)
{
    if (key == NULL) {
        *holds = comparison->not_equal;
        return true;
    }
    if (!comparison->digest) {
        *holds = plain_equals(key, comparison->with) != comparison->not_equal;
        return true;
    }
    char digest[STRING_DIGEST_BYTES + 1];
    if (comparison->with.iov_len != STRING_DIGEST_BYTES) {
        reply_error(call, "ERR must be exactly 16 hexadecimal characters");
        return false;
    }
    digest_of(call->store, key, digest);
    *holds = arg_is(comparison->with, digest) != comparison->not_equal; /* digits may be in capitals */
    return true;
}

void cmd_digest(struct store_call *call)
{
    bool found_other;
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    if (key == NULL) {
        reply_null(call);
        return;
    }
    char digest[STRING_DIGEST_BYTES + 1];
    digest_of(call->store, key, digest);
    reply_text(call, digest);
}

/* True if the condition of DELEX holds for the key. Sets `*refused` if an error has been replied. */
static bool delex_condition(struct store_call *call, const struct key *key, bool *refused)
{
    struct comparison comparison;
    bool holds = false;
    *refused = true;
    if (key_type(key) != KEYSPACE_STRING) {
        reply_error(call, "ERR Key should be of string type if conditions are specified");
    } else if (!comparison_parse(call->argv[2], &comparison)) {
        reply_error(call, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    } else {
        comparison.with = call->argv[3];
        *refused = !comparison_evaluate(call, &comparison, key, &holds);
    }
    return holds;
}

void cmd_delex(struct store_call *call)
{
    if (call->argc != 2 && call->argc != 4) {
        reply_error(call, "ERR wrong number of arguments for '%s' command", call->command->name);
        return;
    }
    struct key *key = keyspace_find(call->store, call->argv[1]);
    bool refused = false;
    const bool deletes = key != NULL && (call->argc == 2 || delex_condition(call, key, &refused));
    if (deletes || (key == NULL && call->argc == 2)) {
        keyspace_remove(call->store, call->argv[1], key);
    }
    if (!refused) {
        reply_integer(call, deletes);
    }
}
