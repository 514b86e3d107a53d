#include "store/merge/cells/cell.h"

#include <math.h>
#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/keyspace.h"
#include "store/plant.h"

/* The first byte of a version: its kind, and which fields follow. */
enum { KIND_MASK = 7, SAME_DOT = 8, HAS_NUMBER = 16, HAS_INTEGER = 32, HAS_REAL = 64, HAS_BYTES = 128 };

/* The range of frexpl's exponents for finite 80-bit numbers. */
#define EXPONENT_MIN (-16444)
#define EXPONENT_MAX 16384

void cell_fini(struct cell *cell)
{
    free(cell->at);
    *cell = (struct cell){0};
}

static void cell_reserve(struct cell *cell, unsigned n)
{
    if (n > cell->capacity) {
        cell->capacity = 2 * n + 6;
        cell->at = must_realloc(cell->at, cell->capacity * sizeof *cell->at);
    }
}

static int compare(const struct version *a, const struct version *b)
{
    if (a->dot.origin != b->dot.origin) {
        return a->dot.origin < b->dot.origin ? -1 : 1;
    }
    if (a->dot.timestamp != b->dot.timestamp) {
        return a->dot.timestamp < b->dot.timestamp ? -1 : 1;
    }
    if (a->kind != b->kind) {
        return a->kind < b->kind ? -1 : 1;
    }
    if (a->about != b->about) {
        return a->about < b->about ? -1 : 1;
    }
    return (KIND(a->kind) & KINDS_OF_ESCROW) == 0 ? 0 : a->number < b->number ? -1 : a->number > b->number;
}

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

static bool has_about(enum version_kind kind)
{
    return kind == VERSION_MARKER || kind == VERSION_TRANSFER;
}

/* As put_signed, with 128 bits. */
static void integer_write(struct buffer *to, int128 integer)
{
    uint128 bits = (uint128)integer << 1 ^ (integer < 0 ? ~(uint128)0 : 0);
    for (; bits > 127; bits >>= 7) {
        buffer_add_fixed(to, (uint64_t)bits | 128, 1);
    }
    buffer_add_fixed(to, (uint64_t)bits, 1);
}

static int128 integer_read(struct reader *r)
{
    uint128 bits = 0;
    for (unsigned shift = 0; r->ok && shift < 128; shift += 7) {
        const uint64_t byte = take_fixed(r, 1);
        bits |= (uint128)(byte & 127) << shift;
        if (byte < 128) {
            return (int128)(bits >> 1 ^ (bits & 1 ? ~(uint128)0 : 0));
        }
    }
    r->ok = false;
    return 0;
}

/* Encodes the number in a portable form, since processors differ in the layout of a `long double`. */
static void real_write(struct buffer *to, long double real)
{
    int exponent;
    const long double fraction = frexpl(fabsl(real), &exponent);
    buffer_add_fixed(to, (uint64_t)(exponent - EXPONENT_MIN) << 1 | (real < 0), 3);
    buffer_add_fixed(to, (uint64_t)ldexpl(fraction, 64), 8);
}

static long double real_read(struct reader *r)
{
    const uint64_t head = take_fixed(r, 3), fraction = take_fixed(r, 8);
    const int exponent = (int)(head >> 1) + EXPONENT_MIN;
    r->ok = r->ok && exponent <= EXPONENT_MAX && fraction >> 63 == 1;
    const long double real = r->ok ? ldexpl((long double)fraction, exponent - 64) : 0;
    return head & 1 ? -real : real;
}

void cell_encode(const struct cell *cell, struct buffer *to)
{
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        const bool same_dot = i > 0 && v[-1].dot.origin == v->dot.origin && v[-1].dot.timestamp == v->dot.timestamp;
        const unsigned first = v->kind | (same_dot ? SAME_DOT : 0u) | (v->number != 0 ? HAS_NUMBER : 0u) |
                               (v->amount.integer != 0 ? HAS_INTEGER : 0u) | (v->amount.real != 0 ? HAS_REAL : 0u) |
                               (v->has_bytes ? HAS_BYTES : 0u);
        buffer_add_fixed(to, first, 1);
        if (!same_dot) {
            buffer_add_fixed(to, v->dot.origin, ORIGIN_BYTES);
            buffer_add_fixed(to, v->dot.timestamp, TIMESTAMP_BYTES);
        }
        if (has_about(v->kind)) {
            buffer_add_fixed(to, v->about, ORIGIN_BYTES);
        }
        if (first & HAS_NUMBER) {
            buffer_add_number(to, v->number);
        }
        if (first & HAS_INTEGER) {
            integer_write(to, v->amount.integer);
        }
        if (first & HAS_REAL) {
            real_write(to, v->amount.real);
        }
        if (first & HAS_BYTES) {
            buffer_add_text(to, v->bytes);
        }
    }
}

/* Decodes one version. `previous` is the version before it in the cell, or NULL. */
static void version_read(struct reader *r, struct version *v, const struct version *previous)
{
    const uint64_t first = take_fixed(r, 1);
    v->kind = (enum version_kind)(first & KIND_MASK);
    if ((first & SAME_DOT) && previous != NULL) {
        v->dot = previous->dot;
    } else {
        v->dot.origin = take_origin(r);
        v->dot.timestamp = take_fixed(r, TIMESTAMP_BYTES);
    }
    v->about = has_about(v->kind) ? take_origin(r) : 0;
    v->number = first & HAS_NUMBER ? take_number(r) : 0;
    v->amount.integer = first & HAS_INTEGER ? integer_read(r) : 0;
    v->amount.real = first & HAS_REAL ? real_read(r) : 0;
    v->has_bytes = (first & HAS_BYTES) != 0;
    v->bytes = v->has_bytes ? take_text(r, STORE_VALUE_BYTES_MAX) : (struct iovec){0};
    r->ok = r->ok && v->dot.timestamp > 0 && v->number <= INT64_MAX &&
            (previous != NULL ? compare(previous, v) < 0 : (first & SAME_DOT) == 0);
}

bool cell_decode(struct cell *cell, struct iovec bytes)
{
    struct reader r = reader_of(bytes);
    cell->n_markers_read = 0;
    for (cell->n = 0; reader_has_more(&r); cell->n++) {
        cell_reserve(cell, cell->n + 1);
        version_read(&r, &cell->at[cell->n], cell->n > 0 ? &cell->at[cell->n - 1] : NULL);
        cell->n_markers_read += cell->at[cell->n].kind == VERSION_MARKER;
    }
    if (!r.ok) {
        cell->n = cell->n_markers_read = 0;
    }
    return r.ok;
}

/* --- Versions ----------------------------------------------------------------------------------------------------- */

unsigned cell_count(const struct cell *cell, enum version_kind kind)
{
    unsigned n = 0;
    for (unsigned i = 0; i < cell->n; i++) {
        n += cell->at[i].kind == kind;
    }
    return n;
}

struct version *cell_find_or_add(struct cell *cell, const struct version *version)
{
    unsigned i = cell->n;
    while (i > 0 && compare(&cell->at[i - 1], version) >= 0) {
        i--;
    }
    if (i == cell->n || compare(&cell->at[i], version) != 0) {
        cell_reserve(cell, cell->n + 1);
        for (unsigned behind = cell->n++; behind > i; behind--) {
            cell->at[behind] = cell->at[behind - 1];
        }
        cell->at[i] = *version;
    }
    return &cell->at[i];
}

struct version *cell_put(struct cell *cell, struct dot dot, enum version_kind kind, uint32_t about)
{
    const struct version version = {.dot = dot, .kind = kind, .about = about};
    struct version *place = cell_find_or_add(cell, &version);
    *place = version;
    return place;
}

void cell_remove(struct cell *cell, unsigned i)
{
    for (cell->n--; i < cell->n; i++) {
        cell->at[i] = cell->at[i + 1];
    }
}

bool cell_clear(struct cell *cell, unsigned kinds, struct dot dot)
{
    bool has_changed = false;
    for (unsigned i = cell->n; i-- > 0;) {
        if ((KIND(cell->at[i].kind) & kinds) == 0) {
            continue;
        }
        const struct version removed = cell->at[i];
        cell_remove(cell, i);
        has_changed = true;
        if (removed.kind == VERSION_TOTAL && removed.dot.origin != dot.origin &&
            !STORE_PLANT(STORE_PLANT_MERGE_NO_MARKER)) {
            struct version *marker = cell_put(cell, dot, VERSION_MARKER, removed.dot.origin);
            marker->number = removed.dot.timestamp;
            marker->amount = removed.amount;
            i = cell->n; /* restart the loop: the versions have moved */
        }
    }
    return has_changed;
}

unsigned cell_join(struct cell *to, struct cell_side mine, struct cell_side theirs)
{
    unsigned i = 0, j = 0, changes = 0;
    cell_reserve(to, mine.cell->n + theirs.cell->n);
    to->n = 0;
    to->n_markers_read = mine.cell->n_markers_read;
    while (i < mine.cell->n || j < theirs.cell->n) {
        const int order = i == mine.cell->n     ? 1
                          : j == theirs.cell->n ? -1
                                                : compare(&mine.cell->at[i], &theirs.cell->at[j]);
        const struct version *v = order <= 0 ? &mine.cell->at[i] : &theirs.cell->at[j];
        const bool survives = order == 0 || !vector_has_seen(order < 0 ? theirs.seen : mine.seen, v->dot);
        if (survives) {
            to->at[to->n++] = *v;
        }
        changes |= order > 0 && survives ? JOIN_ADDED : order < 0 && !survives ? JOIN_REMOVED : 0u;
        i += order <= 0;
        j += order >= 0;
    }
    return changes;
}

/* --- Markers ------------------------------------------------------------------------------------------------------ */

/* Returns the reset marker about this origin that has seen the most. */
static const struct version *newest_marker(const struct cell *cell, uint32_t about)
{
    const struct version *newest = NULL;
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        if (v->kind == VERSION_MARKER && v->about == about && (newest == NULL || v->number >= newest->number)) {
            newest = v;
        }
    }
    return newest;
}

const struct version *cell_marker_of(const struct cell *cell, const struct version *total)
{
    const struct version *marker = newest_marker(cell, total->dot.origin);
    /* A marker from before the total's first increment belongs to an earlier total, and does not apply. */
    return marker != NULL && total->dot.timestamp <= marker->number + total->number ? marker : NULL;
}

static bool marker_is_needed(const struct cell *cell, const struct version *marker, uint32_t own,
                             const struct vector *vector)
{
    if (newest_marker(cell, marker->about) != marker) {
        return false;
    }
    for (unsigned i = 0; i < cell->n; i++) {
        if (cell->at[i].kind == VERSION_TOTAL && cell_marker_of(cell, &cell->at[i]) == marker) {
            return true;
        }
    }
    if (STORE_PLANT(STORE_PLANT_MERGE_MARKER_EARLY) && marker->dot.origin != own) {
        return false;
    }
    /* The removed total may have grown at its origin. Only that origin can rule this out, unless it is sealed. */
    return marker->about != own && vector_get(vector, marker->about) != STORE_MERGE_SEALED;
}

bool cell_tidy(struct cell *cell, uint32_t own, const struct vector *vector)
{
    const unsigned n = cell->n;
    for (unsigned i = 0; i < cell->n;) {
        if (cell->at[i].kind == VERSION_MARKER && !marker_is_needed(cell, &cell->at[i], own, vector)) {
            cell_remove(cell, i);
        } else {
            i++;
        }
    }
    return cell->n != n;
}

/* --- Deadlines ---------------------------------------------------------------------------------------------------- */

uint64_t cell_deadline_ms(const struct cell *head, uint32_t *setter)
{
    const bool is_set =
        (cell_kinds(head) & KIND(VERSION_DEADLINE)) != 0 || STORE_PLANT(STORE_PLANT_MERGE_DEADLINE_FORGOTTEN);
    uint64_t latest = 0;
    for (unsigned i = 0; i < head->n; i++) {
        const struct version *v = &head->at[i];
        const uint64_t deadline_ms = v->number != 0 ? v->number : KEYSPACE_NO_DEADLINE;
        if (v->kind == (is_set ? VERSION_DEADLINE : VERSION_LIFE) && deadline_ms > latest) {
            latest = deadline_ms;
            if (setter != NULL) {
                *setter = v->dot.origin;
            }
        }
    }
    return latest != 0 ? latest : KEYSPACE_NO_DEADLINE;
}
