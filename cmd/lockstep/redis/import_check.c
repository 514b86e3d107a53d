/* Compares what the cluster holds with what was copied: each value, its deadline, and the functions. */
#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/redis/import.h"
#include "store/store.h"

/* The largest difference between the clocks that the comparison tolerates. */
#define CLOCK_MS 5000u

static bool has_expired(const struct import_key *key)
{
    return key->deadline_ms != 0 && key->deadline_ms <= wall_ms() + CLOCK_MS;
}

/* True if the reply to DUMP has the digest of the value that was copied. */
static bool value_is_equal(const struct import_key *key, const struct reply_item *reply)
{
    const struct iovec payload = {.iov_base = (void *)(uintptr_t)reply->text, .iov_len = reply->len};
    struct value_digest found;
    return reply->type == '$' && !reply->is_null && value_digest_dumped(payload, wall_ms(), &found) &&
           found.elements == key->digest.elements && found.digest == key->digest.digest;
}

static bool deadline_is_equal(const struct import *import, const struct import_key *key, const struct reply_item *reply)
{
    const int64_t expected = (int64_t)key->deadline_ms, difference = reply->integer - expected;
    if (reply->type != ':' || expected == 0 || reply->integer < 0) {
        return reply->type == ':' && expected == 0 && reply->integer == -1;
    }
    return difference <= import->deadline_slack_ms && -difference <= import->deadline_slack_ms;
}

static bool is_tried_again(struct import *import, const struct import_key *key)
{
    return import->again != NULL && names_add(import->again, key->database, (struct iovec){key->name, key->len});
}

/* Handles the two replies for key n, which have the tags 2n (the value) and 2n + 1 (the deadline). */
static void answered(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct import *import = ctx;
    struct import_key *key = import_pending(import, tag / 2);
    if (tag % 2 == 0) {
        key->differs = !value_is_equal(key, reply);
        return;
    }
    if (!key->differs && deadline_is_equal(import, key, reply)) {
        import->equal++;
        import->digest += key->digest.digest;
    } else if (!is_tried_again(import, key) && !has_expired(key)) {
        import->different++;
        import_report(import, key->database, (struct iovec){key->name, key->len}, "differs: the %s",
                      key->differs ? "value" : "deadline");
    }
    import_forget(import, tag / 2);
}

static bool ask(struct import *import, const char *command, const struct rdb_item *item, uint64_t tag)
{
    const struct iovec argv[] = {request_arg(command), item->name};
    return target_add(&import->target,
                      &(struct target_request){.database = item->database, .argv = argv, .argc = 2, .tag = tag});
}

void import_check_begin(struct import *import)
{
    import->target.answered = answered;
    import->target.ctx = import;
    import->next_tag = 0;
}

static bool compare_large(struct import *import, const struct rdb_item *item, struct import_key *key)
{
    struct value_digest found;
    if (!import_digest_large(import, item, key->digest.elements, &found)) {
        return false;
    }
    key->differs = found.elements != key->digest.elements || found.digest != key->digest.digest;
    return true;
}

bool import_check_key(struct import *import, const struct rdb_item *item, unsigned version)
{
    struct rdb_reader reader = {.at = item->value.iov_base, .left = item->value.iov_len, .version = version};
    const uint64_t tag = import_remember(import, item, 0);
    struct import_key *key = import_pending(import, tag);
    if (tag == 0) {
        return false;
    }
    const bool is_large = import_is_large(item, version);
    if (!(is_large && rdb_type_kind(item->type) == RDB_STREAM
              ? value_digest_entries(&reader, &key->digest)
              : value_digest(&reader, item->type, wall_ms(), &key->digest))) {
        snprintf(import->target.error, sizeof import->target.error, "a value of the source is malformed");
        return false;
    }
    return (is_large ? compare_large(import, item, key) : ask(import, "DUMP", item, 2 * tag)) &&
           ask(import, "PEXPIRETIME", item, 2 * tag + 1);
}

int import_check_file(struct import *import, struct rdb_file *file)
{
    struct progress progress = {.of = file->bytes, .begun = file->at, .begun_ms = now_ms(), .things = "keys checked"};
    struct names libraries = {0};
    struct rdb_item item;
    enum rdb_item_kind kind;
    bool ok = true;
    import_check_begin(import);
    while (ok && (kind = rdb_file_next(file, &item)) != RDB_ITEM_END && kind != RDB_ITEM_FAILED) {
        const bool expired = item.deadline_ms != 0 && item.deadline_ms <= wall_ms();
        if (kind == RDB_ITEM_FUNCTION) {
            ok = names_add(&libraries, 0, item.value) || import_no_memory(import);
        } else if (kind == RDB_ITEM_KEY && !expired && item.database < STORE_DATABASES) {
            ok = import_check_key(import, &item, file->version);
        }
        rdb_item_free(&item);
        progress.done = file->at;
        progress.n++;
        if (!import->quiet && progress.n % 256 == 0) {
            progress_bar(&progress);
        }
    }
    ok = ok && target_finish(&import->target) && import_functions_check(import, &libraries);
    names_clear(&libraries);
    if (!ok) {
        import_fail("all keys were copied, but not all could be checked: %s", import->target.error);
        return EXIT_FAILED;
    }
    return EXIT_OK;
}
