#include "store/prefixes/table.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/keyspace/digest/digest.h"
#include "store/merge.h"

#define NO_ROW UINT32_MAX

struct prefix_row {
    uint64_t revision, until_ms;
    uint32_t outer; /* the row of the next shorter prefix of this one, or NO_ROW */
    uint8_t state, prefix_len, group_len;
    char prefix[STORE_PREFIX_BYTES_MAX], group[STORE_PREFIX_GROUP_BYTES_MAX];
};

/* --- One row ------------------------------------------------------------------------------------------------------ */

static struct iovec prefix_of(const struct prefix_row *row)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)row->prefix, .iov_len = row->prefix_len};
}

static struct store_prefix view(const struct prefix_row *row)
{
    return (struct store_prefix){.prefix = prefix_of(row),
                                 .state = (enum store_prefix_state)row->state,
                                 .group = {.iov_base = (void *)(uintptr_t)row->group, .iov_len = row->group_len},
                                 .until_ms = row->until_ms,
                                 .revision = row->revision};
}

/* A group's name is a letter, then letters, digits and hyphens, all in lower case. A merge group's name ends with its
 * mark. */
static bool is_group_name(struct iovec name)
{
    const char *text = name.iov_base;
    if (name.iov_len == 0 || name.iov_len > STORE_PREFIX_GROUP_BYTES_MAX || text[0] < 'a' || text[0] > 'z') {
        return false;
    }
    for (size_t i = 1; i < name.iov_len; i++) {
        const bool letter = text[i] >= 'a' && text[i] <= 'z', digit = text[i] >= '0' && text[i] <= '9';
        if (!letter && !digit && text[i] != '-' && (text[i] != STORE_MERGE_MARK || i + 1 < name.iov_len)) {
            return false;
        }
    }
    return true;
}

bool prefix_is_valid(const struct store_prefix *row)
{
    if (row->prefix.iov_len > STORE_PREFIX_BYTES_MAX || row->until_ms > INT64_MAX) {
        return false;
    }
    switch (row->state) {
    case STORE_PREFIX_OPEN:
        return (row->group.iov_len == 0 || store_merge_rules_of(row->group) != 0) && row->until_ms == 0;
    case STORE_PREFIX_FROZEN:
        return (row->group.iov_len == 0 || is_group_name(row->group)) && row->until_ms > 0;
    case STORE_PREFIX_AWAY:
        return (is_group_name(row->group) || store_merge_rules_of(row->group) != 0) && row->until_ms == 0;
    }
    return false;
}

static void row_write(struct prefix_row *to, const struct store_prefix *from)
{
    *to = (struct prefix_row){.revision = from->revision,
                              .until_ms = from->until_ms,
                              .state = (uint8_t)from->state,
                              .prefix_len = (uint8_t)from->prefix.iov_len,
                              .group_len = (uint8_t)from->group.iov_len};
    if (from->prefix.iov_len > 0) {
        memcpy(to->prefix, from->prefix.iov_base, from->prefix.iov_len);
    }
    if (from->group.iov_len > 0) {
        memcpy(to->group, from->group.iov_base, from->group.iov_len);
    }
}

/* --- Finding ------------------------------------------------------------------------------------------------------ */

/* Runs several times for each key of a request. Prefixes are short, so a loop is cheaper than a call of memcmp. */
static inline int compare(struct iovec a, struct iovec b)
{
    const size_t common = a.iov_len < b.iov_len ? a.iov_len : b.iov_len;
    const uint8_t *x = a.iov_base, *y = b.iov_base;
    for (size_t i = 0; i < common; i++) {
        if (x[i] != y[i]) {
            return x[i] - y[i];
        }
    }
    return (a.iov_len > b.iov_len) - (a.iov_len < b.iov_len);
}

/* How many rows are at or before `name` in the order of prefixes. */
static unsigned rows_up_to(const struct prefixes *p, struct iovec name)
{
    unsigned low = 0, high = p->n;
    while (low < high) {
        const unsigned middle = low + (high - low) / 2;
        if (compare(prefix_of(&p->rows[middle]), name) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* All strings in order between a prefix and a key that begins with it begin with that prefix, too. So the longest
 * prefix of the key is the last row up to the key, or one of those around that row. */
static uint32_t row_of_key(const struct prefixes *p, struct iovec key, unsigned up_to)
{
    uint32_t at = up_to > 0 ? up_to - 1 : NO_ROW;
    while (at != NO_ROW && !prefix_begins(prefix_of(&p->rows[at]), key)) {
        at = p->rows[at].outer;
    }
    return at;
}

bool prefixes_of_key(const struct prefixes *p, struct iovec key, struct store_prefix *row)
{
    const uint32_t at = row_of_key(p, key, rows_up_to(p, key));
    return at != NO_ROW && prefixes_at(p, at, row);
}

bool prefixes_find(const struct prefixes *p, struct iovec prefix, struct store_prefix *row)
{
    const unsigned end = rows_up_to(p, prefix);
    return end > 0 && compare(prefix_of(&p->rows[end - 1]), prefix) == 0 && prefixes_at(p, end - 1, row);
}

bool prefixes_at(const struct prefixes *p, unsigned i, struct store_prefix *row)
{
    if (i >= p->n) {
        return false;
    }
    *row = view(&p->rows[i]);
    return true;
}

/* --- Changing ----------------------------------------------------------------------------------------------------- */

/* Recomputes everything that is derived from the rows, which rarely change. */
static void update(struct prefixes *p)
{
    p->digests = p->gifts = p->oldest = 0;
    p->thaw_ms = UINT64_MAX;
    for (unsigned i = 0; i < p->n; i++) {
        struct prefix_row *row = &p->rows[i];
        struct store_prefix seen = view(row);
        row->outer = row_of_key(p, seen.prefix, i);
        p->digests += digest_prefix(&seen);
        if (seen.state == STORE_PREFIX_FROZEN && seen.until_ms < p->thaw_ms) {
            p->thaw_ms = seen.until_ms;
        }
        if (i == 0 || (!prefix_was_received(&seen) && seen.revision < p->oldest)) {
            p->oldest = seen.revision;
        }
        seen.revision = 0;
        p->gifts += seen.state == STORE_PREFIX_AWAY ? digest_prefix(&seen) : 0;
    }
}

static void grow_rows(struct prefixes *p)
{
    assert(p->n < STORE_PREFIXES_MAX);
    if (p->n < p->capacity) {
        return;
    }
    const unsigned capacity = p->capacity == 0 ? 8 : p->capacity * 2;
    struct prefix_row *rows = realloc(p->rows, capacity * sizeof *rows);
    if (rows == NULL) {
        fprintf(stderr, "store: out of memory for %u prefixes; lower maxmemory or add memory\n", capacity);
        abort();
    }
    p->rows = rows;
    p->capacity = capacity;
}

void prefixes_put(struct prefixes *p, const struct store_prefix *row)
{
    struct store_prefix known;
    struct prefix_row made;
    assert(prefix_is_valid(row));
    row_write(&made, row); /* `row` may point into the table */
    unsigned at = rows_up_to(p, row->prefix);
    if (prefixes_find(p, row->prefix, &known)) {
        at--;
    } else {
        grow_rows(p);
        memmove(p->rows + at + 1, p->rows + at, (p->n - at) * sizeof *p->rows);
        p->n++;
    }
    p->rows[at] = made;
    update(p);
}

static void remove_at(struct prefixes *p, unsigned at)
{
    p->n--;
    memmove(p->rows + at, p->rows + at + 1, (p->n - at) * sizeof *p->rows);
}

void prefixes_remove(struct prefixes *p, struct iovec prefix)
{
    const unsigned end = rows_up_to(p, prefix);
    assert(end > 0);
    assert(compare(prefix_of(&p->rows[end - 1]), prefix) == 0);
    remove_at(p, end - 1);
    update(p);
}

void prefixes_thaw(struct prefixes *p, uint64_t time_ms)
{
    for (unsigned i = p->n; i-- > 0;) {
        if (p->rows[i].state == STORE_PREFIX_FROZEN && p->rows[i].until_ms <= time_ms) {
            remove_at(p, i);
        }
    }
    update(p);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void prefixes_init(struct prefixes *p)
{
    *p = (struct prefixes){.thaw_ms = UINT64_MAX};
}

void prefixes_fini(struct prefixes *p)
{
    free(p->rows);
    prefixes_init(p);
}

void prefixes_replace(struct prefixes *p, struct prefixes *other)
{
    prefixes_fini(p);
    *p = *other;
    prefixes_init(other);
}
