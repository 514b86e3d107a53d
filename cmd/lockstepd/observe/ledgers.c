#include "cmd/lockstepd/observe/ledgers.h"

#include <stdio.h>

#include "base/number.h"
#include "store/database_rules.h"
#include "store/ledger.h"
#include "store/ledger_search.h"
#include "store/idmp.h"

#define BATCH_KEYS 4096u
#define WINDOW_MS 300000u
/* Memory counts as full when at most 1/FULL_PART of the limit is left. Writes are refused a little below the limit,
 * since admission counts the most that they may add. */
#define FULL_PART 50u

static bool is_plain(unsigned char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '-' && c <= ':') || c == '_';
}

static bool needs_escape(unsigned char c)
{
    return c < ' ' || c > '~' || c == '\'' || c == '\\';
}

static void quote(char word[LEDGERS_NAME_BYTES], struct iovec name)
{
    const unsigned char *bytes = name.iov_base;
    char text[LEDGERS_NAME_BYTES - sizeof "$''(...)"] = "";
    bool quotes = name.iov_len == 0, escapes = false;
    size_t i = 0;

    for (size_t n = 0; i < name.iov_len && bytes[i] != '\0' && n + sizeof "\\xff" <= sizeof text; i++) {
        quotes = quotes || !is_plain(bytes[i]);
        escapes = escapes || needs_escape(bytes[i]);
        n += (size_t)snprintf(text + n, sizeof text - n, needs_escape(bytes[i]) ? "\\x%02x" : "%c", bytes[i]);
    }
    (void)snprintf(word, LEDGERS_NAME_BYTES, "%s%s%s%s%s", escapes ? "$" : "", quotes ? "'" : "", text,
                   quotes ? "'" : "", i < name.iov_len ? "(...)" : "");
}

static struct ledger_name name_of(unsigned database, struct iovec key)
{
    struct ledger_name name = {.database = database};

    quote(name.key, key);
    return name;
}

struct tally {
    struct ledgers_report *report;
    const struct store *store;
    uint64_t wall_ms;
};

static void count_ledger(void *ctx, unsigned database, struct iovec key)
{
    const struct tally *tally = ctx;
    struct ledgers_report *r = tally->report;
    struct store_ledger_stats stats;

    if (!store_ledger_stats(tally->store, database, key, &stats)) {
        return;
    }
    r->count++;
    r->bytes += stats.bytes;
    r->entries += stats.entries;
    r->tombstones += stats.tombstones;
    if (stats.bytes > r->largest_bytes) {
        r->largest = name_of(database, key);
        r->largest_bytes = stats.bytes;
        r->largest_keeps = stats.keeps;
    }
    if (stats.keeps && stats.entries > 0 && stats.consumers == 0 && !stats.no_archive && r->n_unarchived++ == 0) {
        r->unarchived = name_of(database, key);
    }
    if (stats.is_suspended && r->n_suspended++ == 0) {
        r->suspended = name_of(database, key);
    }
    if (stats.lag_since_ms != 0 && saturating_sub(tally->wall_ms, stats.lag_since_ms) > r->lag_ms) {
        r->lag_ms = tally->wall_ms - stats.lag_since_ms;
        r->lag_entries = stats.lag_entries;
        r->lagging = name_of(database, key);
        quote(r->consumer, stats.slowest);
    }
}

/* Returns the growth in bytes per second. The measurement restarts after a large trim. */
static uint64_t measure_growth(struct ledgers_scan *s, struct ledgers_size now)
{
    if (s->older.ms == 0 || s->report.count == 0 || now.bytes < s->report.bytes - s->report.bytes / 8) {
        s->older = s->newer = now;
    } else if (now.ms - s->newer.ms >= WINDOW_MS) {
        s->older = s->newer;
        s->newer = now;
    }
    return now.ms > s->older.ms ? saturating_sub(now.bytes, s->older.bytes) * 1000 / (now.ms - s->older.ms) : 0;
}

/* Returns the bytes that the policy can evict. For the volatile policies this is an estimate, which assumes that keys
 * with a deadline have average size. Ledgers can have a deadline, too. */
static uint64_t evictable_bytes(const struct ledgers_report *r, struct store *store, enum store_policy policy)
{
    const uint64_t bytes = saturating_sub(store_memory(store), r->bytes + store_idmp_record_bytes(store));
    const uint64_t keys = saturating_sub(store_keys(store), r->count);

    if (policy == STORE_NOEVICTION || keys == 0) {
        return 0;
    }
    const uint64_t most =
        policy >= STORE_ALLKEYS_LRU ? bytes : bytes / keys * saturating_sub(store_keys_with_deadline(store), r->count);
    const uint64_t unprotected =
        store_database_rules(store)->protected_databases != 0 ? store_unprotected_bytes(store) : most;
    return most < unprotected ? most : unprotected;
}

static void forecast(struct ledgers_report *r, struct store *store, const struct ledgers_moment *now)
{
    const uint64_t limit = now->limit_bytes;

    r->room_bytes = saturating_sub(limit + evictable_bytes(r, store, now->policy), store_memory(store));
    r->is_full = limit != 0 && r->room_bytes <= limit / FULL_PART && r->bytes > store_memory(store) / 4;
    r->full_s = r->is_full ? 0 : limit != 0 && r->growth > 0 ? r->room_bytes / r->growth : LEDGERS_NEVER;
}

void ledgers_scan_next(struct ledgers_scan *survey, struct store *store, const struct ledgers_moment *now)
{
    struct tally tally = {.report = &survey->next, .store = store, .wall_ms = now->wall_ms};
    struct store_ledger_search search = {.each = count_ledger, .ctx = &tally, .cursor = survey->cursor};

    if (store_ledger_search(store, &search, BATCH_KEYS)) {
        survey->next.growth = measure_growth(survey, (struct ledgers_size){now->steady_ms, survey->next.bytes});
        forecast(&survey->next, store, now);
        survey->report = survey->next;
        survey->next = (struct ledgers_report){0};
    }
    survey->cursor = search.cursor;
}
