#include "store/merge/cells/cell_value.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/commands/real.h"

#define LEVEL LEVEL_MERGE
/* The maximum size of a cell's losing assignments. A head is stored as a string, whose size is limited. */
#define LOSERS_BYTES_MAX ((size_t)STORE_VALUE_BYTES_MAX / 2)

double score_of(struct iovec bytes)
{
    double score = 0;
    if (bytes.iov_len == sizeof score) {
        memcpy(&score, bytes.iov_base, sizeof score);
    }
    return isnan(score) ? 0 : score;
}

/* --- Assignments -------------------------------------------------------------------------------------------------- */

void cell_resolve(struct cell *cell, struct iovec body)
{
    for (unsigned i = 0; i < cell->n; i++) {
        struct version *v = &cell->at[i];
        if (v->kind == VERSION_VALUE && !v->has_bytes) {
            v->has_bytes = true;
            v->bytes = body;
        }
    }
}

/* True if assignment `a` wins against `b`. The origin of `a` must be at least that of `b`. */
static bool wins(const struct version *a, const struct version *b, uint64_t order)
{
    if (order != ORDER_LAST && score_of(a->bytes) != score_of(b->bytes)) {
        return (score_of(a->bytes) > score_of(b->bytes)) == (order == ORDER_HIGHEST);
    }
    if (a->amount.integer != b->amount.integer) {
        return a->amount.integer < b->amount.integer;
    }
    return a->dot.timestamp >= b->dot.timestamp;
}

/* The winning assignment, or NULL if the cell has no assignment. */
static struct version *winner_of(struct cell *cell)
{
    struct version *winner = NULL;
    uint64_t order = UINT64_MAX;
    for (unsigned i = 0; i < cell->n; i++) {
        if (cell->at[i].kind == VERSION_VALUE) {
            order = order == UINT64_MAX || order == cell->at[i].number ? cell->at[i].number : ORDER_LAST;
        }
    }
    for (unsigned i = 0; i < cell->n; i++) {
        if (cell->at[i].kind == VERSION_VALUE && (winner == NULL || wins(&cell->at[i], winner, order))) {
            winner = &cell->at[i];
        }
    }
    return winner;
}

bool cell_trim(struct cell *cell)
{
    const struct version *winner = winner_of(cell);
    size_t bytes = 0;
    for (unsigned i = 0; i < cell->n; i++) {
        bytes += cell->at[i].kind == VERSION_VALUE && &cell->at[i] != winner ? cell->at[i].bytes.iov_len : 0;
    }
    if (bytes <= LOSERS_BYTES_MAX) {
        return false;
    }
    const struct version kept = *winner;
    (void)cell_clear(cell, KIND(VERSION_VALUE), kept.dot);
    *cell_put(cell, kept.dot, VERSION_VALUE, 0) = kept;
    return true;
}

void cell_assign(struct cell *cell, struct dot dot, enum version_order order)
{
    (void)cell_clear(cell, KINDS_LIVE, dot);
    cell_put(cell, dot, VERSION_VALUE, 0)->number = order;
}

/* --- Numbers ------------------------------------------------------------------------------------------------------ */

static long double add_finite(long double a, long double b)
{
    const long double sum = real_add(LEVEL, a, b);
    return isfinite(sum) ? sum : copysignl(REAL_MAX, sum);
}

static long double real_of(struct amount amount)
{
    return add_finite(real_round(LEVEL, (long double)amount.integer), amount.real);
}

/* Parses a value as an amount. Returns false if it is not a finite number. */
static bool amount_parse(struct iovec value, enum keyspace_type type, struct amount *amount)
{
    int64_t integer;
    *amount = (struct amount){0};
    if (type == KEYSPACE_ZSET) {
        const double score = score_of(value);
        if (fabs(score) < 0x1p62 && score == trunc(score)) {
            amount->integer = (int64_t)score;
        } else {
            amount->real = score;
        }
    } else if (value.iov_len < NUMBER_INTEGER_BYTES_MAX && arg_integer(value, &integer)) {
        amount->integer = integer;
    } else if (!number_parse_real(value, LEVEL, &amount->real)) {
        return false;
    }
    return isfinite(amount->real);
}

static size_t integer_format(int128 integer, uint8_t *text)
{
    uint8_t digits[40];
    size_t n = 0, len = 0;
    if (integer >= INT64_MIN && integer <= INT64_MAX) {
        return number_format_integer((int64_t)integer, (char *)text);
    }
    for (uint128 left = integer < 0 ? -(uint128)integer : (uint128)integer; left > 0; left /= 10) {
        digits[n++] = (uint8_t)('0' + left % 10);
    }
    if (integer < 0) {
        text[len++] = '-';
    }
    while (n > 0) {
        text[len++] = digits[--n];
    }
    return len;
}

static struct iovec amount_format(struct amount amount, enum keyspace_type type, struct cell_text *text)
{
    struct iovec value = {.iov_base = text->bytes};
    if (type == KEYSPACE_ZSET) {
        const double score = (double)real_of(amount);
        memcpy(text->bytes, &score, sizeof score);
        value.iov_len = sizeof score;
    } else if (amount.real != 0) {
        value.iov_len = number_format_real(real_of(amount), (char *)text->bytes);
    } else {
        value.iov_len = integer_format(amount.integer, text->bytes);
    }
    return value;
}

/* The amount that a reset marker subtracts from the version. */
static struct amount reset_of(const struct cell *cell, const struct version *v)
{
    const struct version *marker = v->kind == VERSION_TOTAL ? cell_marker_of(cell, v) : NULL;
    return marker != NULL ? marker->amount : (struct amount){0};
}

static void add_difference(struct amount *sum, struct amount more, struct amount less)
{
    sum->integer = int128_add(sum->integer, int128_subtract(more.integer, less.integer));
    if (more.real != less.real) {
        sum->real = add_finite(sum->real, add_finite(more.real, -less.real));
    }
}

/* Adds all totals, shares and transfers, in the order of origins. */
static struct amount sum_of(const struct cell *cell, struct amount sum)
{
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        if ((KIND(v->kind) & (KIND(VERSION_TOTAL) | KINDS_OF_ESCROW)) != 0) {
            add_difference(&sum, v->amount, reset_of(cell, v));
        }
    }
    return sum;
}

/* A hash of all that the cell's value depends on, except this total. It ignores markers that have no effect. */
static uint64_t hash_of_others(const struct cell *cell, const struct version *total)
{
    uint64_t hash = 0;
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        const struct version *marker = v->kind == VERSION_TOTAL ? cell_marker_of(cell, v) : NULL;
        const uint64_t words[4] = {hash, (uint64_t)v->kind << 32 | v->dot.origin, v != total ? v->dot.timestamp : 0,
                                   marker != NULL ? marker->number : 0};
        hash = (KIND(v->kind) & KINDS_LIVE) != 0 ? XXH3_64bits(words, sizeof words) : hash;
    }
    return hash;
}

static bool hint_of(const struct cell *cell, struct iovec *value)
{
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        struct reader r = reader_of(v->bytes);
        if (v->kind == VERSION_TOTAL && v->has_bytes && take_fixed(&r, sizeof(uint64_t)) == hash_of_others(cell, v)) {
            *value = reader_rest(&r);
            return true;
        }
    }
    return false;
}

struct iovec cell_show(struct cell *cell, enum keyspace_type type, struct cell_text *text)
{
    struct version *winner = winner_of(cell);
    struct amount base = {0};
    struct iovec value;
    const bool counts = (cell_kinds(cell) & KINDS_LIVE) != KIND(VERSION_VALUE);
    if (winner != NULL && (!counts || !amount_parse(winner->bytes, type, &base))) {
        value = winner->bytes;
        winner->has_bytes = false;
        return value;
    }
    return hint_of(cell, &value) ? value : amount_format(sum_of(cell, base), type, text);
}

/* Computes the origin's total after the increment. Returns false if it is not finite. */
static bool total_after(const struct cell_increment *increment, struct amount *total)
{
    struct amount old = {0}, new;
    if (increment->has_old && arg_equal(increment->old, increment->new)) {
        return true;
    }
    if ((increment->has_old && !amount_parse(increment->old, increment->type, &old)) ||
        !amount_parse(increment->new, increment->type, &new)) {
        return false;
    }
    if (old.real == 0 && new.real == 0) {
        total->integer = int128_add(total->integer, new.integer - old.integer);
        return true;
    }
    total->real = real_add(LEVEL, total->real, real_subtract(LEVEL, real_of(new), real_of(old)));
    return isfinite(total->real);
}

void cell_add(struct cell *cell, const struct cell_increment *increment, struct cell_text *hint)
{
    const struct dot dot = increment->dot;
    struct version own = {.dot = dot};
    for (unsigned i = 0; i < cell->n; i++) {
        if (cell->at[i].kind == VERSION_TOTAL && cell->at[i].dot.origin == dot.origin) {
            own = cell->at[i];
            cell_remove(cell, i);
            break;
        }
    }
    if (!total_after(increment, &own.amount)) {
        cell_assign(cell, dot, ORDER_LAST);
        return;
    }
    cell_resolve(cell, increment->old);
    struct version *total = cell_put(cell, dot, VERSION_TOTAL, 0);
    total->number = own.number + (dot.timestamp - own.dot.timestamp);
    total->amount = own.amount;
    if (!arg_equal(cell_show(cell, increment->type, hint), increment->new)) {
        const uint64_t hash = hash_of_others(cell, total);
        memcpy(hint->bytes, &hash, sizeof hash);
        memcpy(hint->bytes + sizeof hash, increment->new.iov_base, increment->new.iov_len);
        total->has_bytes = true;
        total->bytes = (struct iovec){.iov_base = hint->bytes, .iov_len = sizeof hash + increment->new.iov_len};
    }
}

/* --- Values that outlive an expiry -------------------------------------------------------------------------------- */

static uint64_t first_timestamp(const struct version *total)
{
    return total->dot.timestamp - total->number;
}

/* Finds `total` in the cell, perhaps with later increments added. Returns NULL if the cell does not have it. */
static const struct version *find_total(const struct cell *cell, const struct version *total)
{
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        if (v->kind == VERSION_TOTAL && v->dot.origin == total->dot.origin &&
            first_timestamp(v) == first_timestamp(total)) {
            return v;
        }
    }
    return NULL;
}

/* Adds the increments that no longer count in the joined cell. Returns false if there are none. */
static bool add_lost(const struct cell *cell, const struct cell_loss *loss, struct amount *sum)
{
    bool has_lost = false;
    for (unsigned i = 0; i < loss->before->n; i++) {
        const struct version *v = &loss->before->at[i];
        if (v->kind != VERSION_TOTAL || first_timestamp(v) >= loss->timestamp) {
            continue;
        }
        const struct version *left = find_total(cell, v);
        if (left == NULL || cell_marker_of(cell, left) != NULL) {
            add_difference(sum, left != NULL ? reset_of(cell, left) : v->amount, reset_of(loss->before, v));
            has_lost = true;
        }
    }
    return has_lost;
}

/* True if the joined cell has this assignment, or one that replaces it. Those of ZADD GT or LT compete by score. */
static bool is_assigned(const struct cell *cell, const struct version *old)
{
    for (unsigned i = 0; i < cell->n; i++) {
        const struct version *v = &cell->at[i];
        if (v->kind == VERSION_VALUE &&
            (old == NULL || v->number == ORDER_LAST || v->number != old->number ||
             (v->dot.origin == old->dot.origin && v->dot.timestamp == old->dot.timestamp))) {
            return true;
        }
    }
    return false;
}

bool cell_keep(struct cell *cell, const struct cell_loss *loss, struct dot dot, struct cell_text *text)
{
    struct amount sum = {0};
    cell_resolve(loss->before, loss->body);
    const struct version *winner = winner_of(loss->before);
    if (is_assigned(cell, winner) || (winner != NULL && winner->dot.timestamp >= loss->timestamp)) {
        return false;
    }
    const bool counts = (winner == NULL || amount_parse(winner->bytes, loss->type, &sum)) && add_lost(cell, loss, &sum);
    if (!counts && winner == NULL) {
        return false;
    }
    struct version *kept = cell_put(cell, dot, VERSION_VALUE, 0);
    kept->amount.integer = 1;
    kept->number = counts ? ORDER_LAST : winner->number;
    kept->bytes = counts ? amount_format(sum, loss->type, text) : winner->bytes;
    kept->has_bytes = kept->bytes.iov_base != loss->body.iov_base; /* the body may expire and move */
    return true;
}
