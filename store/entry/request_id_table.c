#include "store/entry/request_id_table.h"

#include "store/keyspace/state.h"
#include "store/snapshot/format.h"

static_assert(REQUEST_ID_TABLE_ROWS * REQUEST_ID_ROW_BYTES <= SNAPSHOT_WHOLE_MAX, "one record holds the table");
static_assert(STORE_BARRIERS_MAX * sizeof(uint64_t) <= SNAPSHOT_WHOLE_MAX, "one record holds the fences");

/* --- Barriers ----------------------------------------------------------------------------------------------------- */

static unsigned count_below(const struct store_barriers *fences, uint64_t opened)
{
    unsigned low = 0, high = fences->n;

    while (low < high) {
        const unsigned middle = (low + high) / 2;
        if (fences->opened[middle] < opened) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool store_barriers_have(const struct store_barriers *fences, uint64_t opened)
{
    const unsigned at = count_below(fences, opened);

    return (at < fences->n && fences->opened[at] == opened) || (at == 0 && fences->n == STORE_BARRIERS_MAX);
}

void store_barriers_add(struct store_barriers *fences, uint64_t opened)
{
    uint64_t *all = fences->opened;
    const unsigned at = count_below(fences, opened);

    if (store_barriers_have(fences, opened)) {
        return;
    }
    if (fences->n == STORE_BARRIERS_MAX) {
        memmove(all, all + 1, (at - 1) * sizeof *all);
        all[at - 1] = opened;
    } else {
        memmove(all + at + 1, all + at, (fences->n++ - at) * sizeof *all);
        all[at] = opened;
    }
}

const struct store_barriers *store_barriers(const struct store *store)
{
    return &store->stamps.fences;
}

/* --- Sessions ----------------------------------------------------------------------------------------------------- */

/* The index of a session's row, or table->n if it has none. */
static unsigned find(const struct request_id_table *table, uint64_t session)
{
    unsigned i = 0;

    while (i < table->n && table->rows[i].session != session) {
        i++;
    }
    return i;
}

static struct request_id_row *add(struct request_id_table *table, uint64_t session)
{
    struct request_id_row *row = &table->rows[0];

    if (table->n < REQUEST_ID_TABLE_ROWS) {
        row = &table->rows[table->n++];
    } else {
        for (unsigned i = 1; i < table->n; i++) {
            row = table->rows[i].time_ms < row->time_ms ? &table->rows[i] : row;
        }
        table->forgotten_ms = row->time_ms;
    }
    *row = (struct request_id_row){.session = session};
    return row;
}

void request_id_table_note(struct request_id_table *table, const void *data, size_t len, uint64_t time_ms)
{
    struct store_request_id_reader reader;
    struct store_request_id stamp;
    struct request_id_row *row = NULL;

    store_request_id_reader_init(&reader, data, len);
    while (store_request_id_next(&reader, &stamp)) {
        if (row == NULL || row->session != stamp.session) {
            const unsigned i = find(table, stamp.session);
            row = i < table->n ? &table->rows[i] : add(table, stamp.session);
        }
        const uint64_t last = stamp.number + stamp.count - 1;
        row->highest = last > row->highest ? last : row->highest;
        row->time_ms = time_ms;
        if (stamp.tag.tunnel != 0 && stamp.tag.number == STORE_TAG_BARRIER) {
            store_barriers_add(&table->fences, stamp.tag.opened);
        }
    }
}

bool store_may_have_applied(const struct store *store, uint64_t session, uint64_t number, uint64_t since_ms)
{
    const struct request_id_table *table = &store->stamps;
    const unsigned i = find(table, session);

    return (i < table->n && table->rows[i].highest >= number) ||
           (table->forgotten_ms != 0 && table->forgotten_ms >= since_ms);
}

/* --- In snapshots ------------------------------------------------------------------------------------------------- */

size_t request_id_table_bytes(const struct request_id_table *table)
{
    const size_t fences = table->fences.n * sizeof(uint64_t);

    return (table->n == 0 ? 0 : snapshot_record_bytes(true) + (size_t)table->n * REQUEST_ID_ROW_BYTES) +
           (fences == 0 ? 0 : snapshot_record_bytes(false) + fences);
}

static uint8_t *barriers_encode(uint8_t *to, const struct store_barriers *fences)
{
    const struct snapshot_record record = {
        .kind = SNAPSHOT_TOKENS, .type = SNAPSHOT_REQUEST_IDS, .value_len = fences->n * (uint32_t)sizeof(uint64_t)};

    to = fences->n > 0 ? snapshot_record_encode(to, &record) : to;
    for (unsigned i = 0; i < fences->n; i++) {
        to = entry_store64(to, fences->opened[i]);
    }
    return to;
}

static bool barriers_decode(const struct snapshot_record *record, const uint8_t *payload, struct store_barriers *fences)
{
    const unsigned n = record->value_len / sizeof(uint64_t);

    if (fences->n > 0 || n == 0 || n > STORE_BARRIERS_MAX || record->value_len % sizeof(uint64_t) != 0) {
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        fences->opened[i] = entry_load64(payload + i * sizeof(uint64_t));
        if (i > 0 && fences->opened[i] <= fences->opened[i - 1]) {
            return false;
        }
    }
    fences->n = n;
    return true;
}

uint8_t *request_id_table_encode(uint8_t *to, const struct request_id_table *table)
{
    const struct snapshot_record record = {.kind = SNAPSHOT_TOKENS,
                                           .type = SNAPSHOT_REQUEST_IDS,
                                           .value_len = table->n * REQUEST_ID_ROW_BYTES,
                                           .has_deadline = true,
                                           .deadline_ms = table->forgotten_ms};

    to = table->n > 0 ? snapshot_record_encode(to, &record) : to;
    for (unsigned i = 0; i < table->n; i++) {
        const struct request_id_row *row = &table->rows[i];
        to = entry_store64(entry_store64(entry_store64(to, row->session), row->highest), row->time_ms);
    }
    return barriers_encode(to, &table->fences);
}

bool request_id_table_decode(const struct snapshot_record *record, const uint8_t *payload,
                             struct request_id_table *table)
{
    const unsigned n = record->value_len / REQUEST_ID_ROW_BYTES;

    if (record->revision != 0 || record->name_len != 0) {
        return false;
    }
    if (!record->has_deadline) {
        return table->n > 0 && barriers_decode(record, payload, &table->fences);
    }
    if (table->n > 0 || n == 0 || n > REQUEST_ID_TABLE_ROWS || record->value_len % REQUEST_ID_ROW_BYTES != 0) {
        return false;
    }
    table->forgotten_ms = record->deadline_ms;
    for (const uint8_t *at = payload; table->n < n; at += REQUEST_ID_ROW_BYTES) {
        table->rows[table->n++] =
            (struct request_id_row){entry_load64(at), entry_load64(at + 8), entry_load64(at + 16)};
    }
    return true;
}
