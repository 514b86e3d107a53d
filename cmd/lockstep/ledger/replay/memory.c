/* The memory of a replay. The ledger trims replayed entries as it would any others: once they are older than KEEP, and
 * all consumers have acknowledged them. The replay acknowledges for the archive, but other consumers must run. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/replay/replay.h"

#define POLL_MS 100u
/* A consumer counts as stalled after this time. Consumers usually acknowledge every second. */
#define STALLED_MS 5000u
#define ADVICE_MAX 600u

/* Writes advice on how to make room. Returns true if a lagging consumer keeps the ledger from trimming. */
static bool advise_on_consumer(struct replay_ledger *l, uint64_t needed_n, char advice[ADVICE_MAX])
{
    struct record info, consumer = {0};
    (void)snprintf(advice, ADVICE_MAX, "Raise maxmemory, or lower the ledger's KEEP for the time of the replay");
    if (!ledger_client_info(&l->client, &info)) {
        return false;
    }
    struct reply_cursor all = record_inside(record_get(&info, "consumers"));
    uint64_t least = needed_n;
    for (struct iovec one; record_take_value(&all, &one) && record_append_reply(&consumer, one); consumer.n = 0) {
        if (!record_has(&consumer, "name", l->fork.consumer) && record_number(&consumer, "n") < least) {
            least = record_number(&consumer, "n");
            (void)snprintf(advice, ADVICE_MAX,
                           "The consumer \"%.*s\" has acknowledged only %" PRIu64
                           " entries, so the later ones can't be trimmed. Run it beside the replay, or raise maxmemory",
                           RECORD_SHOWN(record_get(&consumer, "name")), least);
        }
    }
    return least < needed_n;
}

static uint64_t info_number(struct iovec text, const char *field)
{
    const char *at = memmem(text.iov_base, text.iov_len, field, strlen(field)),
               *end = (char *)text.iov_base + text.iov_len;
    return at != NULL ? journal_id_ms(
                            (struct iovec){(void *)(uintptr_t)(at + strlen(field)), (size_t)(end - at) - strlen(field)})
                      : 0;
}

/* Returns the free memory, or UINT64_MAX if it is unknown: INFO may be denied, or describe another shard. */
static uint64_t free_bytes(struct ledger_client *client)
{
    const struct iovec argv[] = {request_arg("INFO")};
    struct reply_item reply;
    if (!target_call(client->target, &(struct target_request){.database = client->database, .argv = argv, .argc = 1},
                     &reply)) {
        (void)ledger_client_unreachable(client);
        return UINT64_MAX;
    }
    const struct iovec text = reply_item_bytes(&reply);
    const uint64_t limit = info_number(text, "\nmaxmemory:"), used = info_number(text, "\nmem_logical:");
    return limit == 0 || info_number(text, "\nshards:") > 1 ? UINT64_MAX : limit > used ? limit - used : 0;
}

void replay_plan_memory(struct replay *r, struct replay_ledger *l)
{
    char advice[ADVICE_MAX];
    const uint64_t left = l->fork.lost_bytes > 0 ? free_bytes(&l->client) : UINT64_MAX;
    if (l->fork.lost_bytes <= left) {
        return;
    }
    const bool is_held = advise_on_consumer(l, l->fork.end.n, advice) || !l->is_exact || !l->fork.has_consumer;
    const uint64_t needed = is_held ? l->fork.lost_bytes : l->fork.young_bytes;
    if (needed > left) {
        replay_note(r, l,
                    "warning: the lost entries need about %" PRIu64 " MB of memory, and %" PRIu64 " MB are free. %s",
                    (needed >> 20) + 1, left >> 20, advice);
    }
}

static bool set_keep(struct replay_ledger *l, uint64_t seconds)
{
    char digits[RECORD_DIGITS_MAX];
    (void)record_digits(digits, seconds);
    return ledger_client_call(&l->client, LEDGER_ARGS("LEDGER.CONFIG", ledger_key_arg, "KEEP", digits), NULL);
}

bool replay_restore_keep(struct replay_ledger *l)
{
    return !l->keeps_less || set_keep(l, l->keeps_s[1]);
}

bool replay_await_memory(struct replay_ledger *l)
{
    char error[LEDGER_CLIENT_ERROR_MAX], advice[ADVICE_MAX];
    struct journal_info full, now;
    memcpy(error, l->client.error, sizeof error);
    l->keeps_less = l->keeps_s[0] < l->keeps_s[1];
    if ((l->keeps_less && !set_keep(l, l->keeps_s[0])) || !journal_info(&l->client, l->fork.consumer, &full)) {
        return false;
    }
    now = full;
    for (uint64_t until_ms = now_ms() + STALLED_MS; now_ms() < until_ms && now.bytes > full.bytes / 2;) {
        const uint64_t trimmed_n = now.trimmed.n;
        pause_ms(POLL_MS);
        if (!journal_info(&l->client, l->fork.consumer, &now)) {
            return false;
        }
        until_ms = now.trimmed.n > trimmed_n ? now_ms() + STALLED_MS / 4 : until_ms;
    }
    if (now.trimmed.n > l->trimmed_n) {
        l->trimmed_n = now.trimmed.n;
        return true;
    }
    (void)advise_on_consumer(l, now.added, advice);
    return ledger_client_fail(&l->client, "%s %s", error, advice);
}
