#include "consensus/entries/drops.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static_assert(sizeof(struct drop) == 24, "entry format");

enum wal_status drops_load(struct drops *drops, struct wal *wal)
{
    enum wal_status status = WAL_OK;

    drops->n = 0;
    for (uint64_t i = wal_first(wal); i <= wal_last(wal) && status == WAL_OK; i++) {
        struct wal_entry entry = {.index = i, .type = wal_type_of(wal, i)};
        void *data;
        if (entry.type == WAL_BARRIER && wal_len_of(wal, i) == sizeof(struct drop) &&
            (status = wal_read_sync(wal, i, &data, &entry.len)) == WAL_OK) {
            entry.data = data;
            status = drops_append(drops, &entry) ? WAL_OK : WAL_NO_MEMORY;
            free(data);
        }
    }
    return status;
}

bool drops_append(struct drops *drops, const struct wal_entry *entry)
{
    if (entry->type != WAL_BARRIER || entry->len != sizeof(struct drop)) {
        return true;
    }
    struct drop *list = realloc(drops->list, (drops->n + 1) * sizeof *list);
    if (list != NULL) {
        drops->list = list;
        memcpy(&list[drops->n], entry->data, sizeof *list);
        drops->n += list[drops->n].index == entry->index; /* otherwise it is an ordinary barrier */
    }
    return list != NULL;
}

void drops_truncate(struct drops *drops, uint64_t index)
{
    while (drops->n > 0 && drops->list[drops->n - 1].index >= index) {
        drops->n--;
    }
}
