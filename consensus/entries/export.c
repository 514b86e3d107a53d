#include "consensus/entries/export.h"

#include <assert.h>

#include "consensus/replica/internal.h"

#define READ_ENTRIES_MAX 4096u

void replica_log_bounds(const struct replica *r, uint64_t *first, uint64_t *last)
{
    *first = 1;
    *last = 0;
    if (r->dead || !r->started) {
        return;
    }
    *first = wal_first(r->log.wal);
    *last = r->apply.index < wal_durable(r->log.wal) ? r->apply.index : wal_durable(r->log.wal);
}

static void read_cb(struct wal_read *wal_read, enum wal_status status, const struct wal_entry *entries, unsigned n)
{
    struct replica_log_read *read = wal_read->data;
    struct replica *r = read->replica;
    struct wal_read taken = *wal_read; /* keeps the buffers until the owner has seen the entries */
    unsigned given = 0;

    read->replica = NULL;
    if (status == WAL_CORRUPT && !r->dead) {
        replica_heal_entry(r, taken.first);
    }
    while (given < n && entries[given].index <= read->last) {
        given++;
    }
    const enum replica_status result = status != WAL_OK ? REPLICA_IO : given > 0 ? REPLICA_OK : REPLICA_BUSY;
    read->cb(read, result, entries, result == REPLICA_OK ? given : 0); /* the callback may start the next read */
    wal_read_fini(r->log.wal, &taken);
}

enum replica_status replica_log_read_start(struct replica *r, struct replica_log_read *read, uint64_t index,
                                           size_t bytes_max)
{
    uint64_t first, last;

    replica_log_bounds(r, &first, &last);
    assert(index >= first);
    assert(index <= last);
    read->last = last;
    read->read = (struct wal_read){.data = read, .cb = read_cb};
    const enum wal_status status = wal_read_start(r->log.wal, &read->read, index, last, bytes_max, READ_ENTRIES_MAX);
    read->replica = status == WAL_OK ? r : NULL;
    return status == WAL_OK ? REPLICA_OK : status == WAL_NO_MEMORY ? REPLICA_NO_MEMORY : REPLICA_IO;
}

void replica_log_read_cancel(struct replica_log_read *read)
{
    if (read->replica != NULL) {
        wal_read_fini(read->replica->log.wal, &read->read);
        read->replica = NULL;
    }
}
