/* Locks whose holders have a token, and keys that one client fills while others wait. */
#include "store/blocking.h"
#include "store/commands/keys/expiry.h"
#include "store/commands/number.h"
#include "store/commands/strings/string.h"
#include "store/fill.h"
#include "store/keyspace/locks/tokens.h"
#include "store/plant.h"

/* --- LOCK --------------------------------------------------------------------------------------------------------- */

/* Parses options that each take a number. `words` has their names, and ends with NULL; `given` gets their values.
 * Replies an error and returns false if an option is unknown or repeated. */
static bool parse_options(struct store_call *call, const char *const *words, struct iovec *given)
{
    for (unsigned i = 2; i < call->argc; i += 2) {
        unsigned w = 0;
        while (words[w] != NULL && !arg_is(call->argv[i], words[w])) {
            w++;
        }
        if (words[w] == NULL || given[w].iov_base != NULL || i + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        }
        given[w] = call->argv[i + 1];
    }
    if (given[0].iov_base == NULL) {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

/* Parses the options of LOCK, and computes the deadline from PX. Returns false after replying an error. */
static bool parse_lock(struct store_call *call, int64_t *deadline_ms)
{
    static const char *const words[] = {"PX", "BLOCK", NULL};
    struct iovec given[2] = {{0}};
    return parse_options(call, words, given) && call_time_ok(call) &&
           expiry_parse(call, given[0], EXPIRY_PX, deadline_ms);
}

bool store_lock_check(struct store *store, const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    struct store_call call = {
        .store = store, .command = store_command_find("lock", 4), .argv = argv, .argc = argc, .reply = reply};
    int64_t deadline_ms;
    return parse_lock(&call, &deadline_ms);
}

void cmd_lock(struct store_call *call)
{
    int64_t deadline_ms = 0;
    if (!parse_lock(call, &deadline_ms)) {
        return;
    }
    if (keyspace_find(call->store, call->argv[1]) != NULL) {
        reply_null(call);
        return;
    }
    char text[NUMBER_INTEGER_BYTES_MAX];
    const int64_t token = (int64_t)keyspace_new_token(call->store);
    const struct iovec value = {text, number_format_integer(token, text)};
    keyspace_set_lock(call->store, call->argv[1], value, (uint64_t)deadline_ms);
    reply_integer(call, token);
}

/* --- GETFILL ------------------------------------------------------------------------------------------------------ */

/* What a GETFILL finds. */
struct found {
    const struct key *key; /* NULL if there is no value */
    bool may_fill;         /* the value is absent, or expires soon */
    uint64_t left_ms;      /* time left of another client's fill lease */
    int64_t lease_ms;
};

/* Fills `found` with the state of the key and its fill lease at `now_ms`. Returns false after replying an error. */
static bool probe_fill(struct store_call *call, uint64_t now_ms, struct found *found)
{
    static const char *const words[] = {"PX", "EARLY", "BLOCK", NULL};
    struct iovec given[3] = {{0}};
    int64_t early_ms = 0;
    uint64_t token, until_ms = 0;
    bool found_other;
    *found = (struct found){0};
    if (!parse_options(call, words, given) || !call_time_ok(call)) {
        return false;
    }
    if (!arg_integer(given[0], &found->lease_ms) ||
        (given[1].iov_base != NULL && (!arg_integer(given[1], &early_ms) || early_ms < 0))) {
        reply_not_integer(call);
        return false;
    }
    if (found->lease_ms <= 0 || found->lease_ms > FILL_LEASE_MS_MAX) {
        reply_error(call, "ERR a lease has 1 to %d milliseconds", (int)FILL_LEASE_MS_MAX);
        return false;
    }
    found->key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return false;
    }
    const uint64_t deadline_ms = found->key != NULL ? key_deadline_ms(found->key) : 0;
    found->may_fill =
        deadline_ms <= now_ms || (deadline_ms != KEYSPACE_NO_DEADLINE && deadline_ms - now_ms <= (uint64_t)early_ms);
    if (found->may_fill && keyspace_filler(call->store, call->argv[1], &token, &until_ms) && until_ms > now_ms) {
        found->left_ms = until_ms - now_ms;
    }
    return true;
}

void cmd_getfill(struct store_call *call)
{
    struct found found;
    const uint64_t now_ms = store_time_ms(call->store);
    if (!probe_fill(call, now_ms, &found)) {
        return;
    }
    reply_array(call, 2);
    string_reply(call, found.key);
    const bool fills = found.may_fill && found.left_ms == 0;
    reply_integer(call,
                  fills ? (int64_t)keyspace_fill(call->store, call->argv[1], now_ms + (uint64_t)found.lease_ms) : 0);
}

void cmd_getfill_probe(struct store_call *call)
{
    struct found found;
    if (probe_fill(call, keyspace_read_time_ms(call->store), &found)) {
        reply_array(call, 2);
        string_reply(call, found.key);
        reply_integer(call, !found.may_fill      ? STORE_FILL_NOT_NEEDED
                            : found.left_ms == 0 ? STORE_FILL_FREE
                                                 : (int64_t)found.left_ms);
    }
}

void cmd_cancelfills(struct store_call *call)
{
    if (!STORE_PLANT(STORE_PLANT_CANCEL_KEEPS_FILLS)) {
        keyspace_end_fills(call->store);
    }
    reply_ok(call);
}
