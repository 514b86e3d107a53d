/* Migrates idempotency records with a prefix. Before the target's leader opens the prefix, it copies the records from
 * its node's replica of the source group. Nothing is executed on these keys meanwhile, so the source gets no new
 * ones. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/commands/call.h"
#include "store/commands/growth.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/state.h"
#include "store/plant.h"
#include "store/prefixes.h"

/* Added to the deadlines, so that no record expires early if the clocks of the two groups differ. */
#define MARGIN_MS 60000u
#define BYTES_MAX ((size_t)1024 * 1024)
/* The maximum number of table buckets that one call scans. */
#define BUCKETS_MAX 4096u

struct search {
    const struct store_prefix_opening *opening;
    struct iovec prefix;
    struct store_prefix_idmp_records *found;
    bool is_full;
};

/* Skip records that would expire as soon as the target took them, and would be found again and again. The source has
 * such records if it has had no leader for long. */
static bool is_wanted(const struct search *search, const struct key *key)
{
    const struct iovec subject = idmp_record_subject(key);
    struct store_prefix row;
    return !STORE_PLANT(STORE_PLANT_IDMP_STAYS) && subject.iov_len >= search->prefix.iov_len &&
           memcmp(subject.iov_base, search->prefix.iov_base, search->prefix.iov_len) == 0 &&
           prefixes_of_key(&search->opening->giver->prefixes, subject, &row) &&
           row.prefix.iov_len == search->prefix.iov_len &&
           key_deadline_ms(key) + MARGIN_MS > search->opening->receiver->time_ms &&
           keyspace_find_in(search->opening->receiver, DATABASE_IDMP, key_name(key)) == NULL;
}

static void search_cb(void *ctx, struct key *key)
{
    struct search *search = ctx;
    struct store_prefix_idmp_records *found = search->found;
    const unsigned n = found->argc / 3;
    if (search->is_full || !is_wanted(search, key)) {
        return;
    }
    if (n == STORE_PREFIX_IDMP_RECORDS_MAX || found->bytes > BYTES_MAX) {
        search->is_full = true;
        return;
    }
    const int len = snprintf(found->deadlines[n], sizeof found->deadlines[n], "%" PRIu64, key_deadline_ms(key));
    struct iovec *argv = found->argv + found->argc;
    argv[0] = key_name(key);
    argv[1] = key_value(key);
    argv[2] = (struct iovec){.iov_base = found->deadlines[n], .iov_len = (size_t)len};
    found->argc += 3;
    found->bytes += argv[0].iov_len + argv[1].iov_len;
}

void store_prefix_idmp_records_next(const struct store_prefix_opening *opening, struct iovec prefix, uint64_t *cursor,
                                    struct store_prefix_idmp_records *found)
{
    const struct table *table = database_table(opening->giver, DATABASE_IDMP);
    struct search search = {.opening = opening, .prefix = prefix, .found = found};
    found->argv[0] = (struct iovec){.iov_base = IDMP_RECORDS_COMMAND, .iov_len = sizeof IDMP_RECORDS_COMMAND - 1};
    found->argc = 1;
    found->bytes = 0;
    for (unsigned i = 0; i < BUCKETS_MAX && table->n_keys > 0 && !search.is_full; i++) {
        const uint64_t next = table_scan(table, *cursor, search_cb, &search);
        *cursor = search.is_full ? *cursor : next; /* if full, rescan this bucket in the next call */
        if (next == 0) {
            break;
        }
    }
    *cursor = table->n_keys > 0 ? *cursor : 0;
    found->argc = found->argc > 1 ? found->argc : 0;
}

void cmd_idmp_records(struct store_call *call)
{
    struct store *store = call->store;
    const unsigned selected = store->selected;
    database_select(store, DATABASE_IDMP);
    for (unsigned i = 1; i + 2 < call->argc; i += 3) {
        const struct iovec name = call->argv[i], value = call->argv[i + 1];
        int64_t deadline_ms = 0;
        (void)arg_integer(call->argv[i + 2], &deadline_ms);
        if (deadline_ms > 0 && deadline_ms < INT64_MAX - MARGIN_MS && idmp_record_may_arrive(store, name, value) &&
            keyspace_find(store, name) == NULL) {
            keyspace_set_string(store, name, value, (uint64_t)deadline_ms + MARGIN_MS, STORE_EVENT_SET);
        }
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    database_select(store, selected);
    reply_ok(call);
}

uint64_t growth_idmp_records(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    (void)g;
    for (unsigned i = 1; i + 2 < argc; i += 3) {
        bytes += argv[i].iov_len + argv[i + 1].iov_len + KEYSPACE_KEY_BYTES + KEYSPACE_DEADLINE_BYTES;
    }
    return bytes;
}
