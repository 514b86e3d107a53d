/* LCS: the longest common subsequence of two strings.
 *
 * Let L(r, c) be its length for the first r bytes of one string and the first c bytes of the other. Within a row L
 * grows by 0 or 1 from one column to the next, so a row is kept as one bit for each column, and 64 columns are
 * computed at once (H. Hyyro, "Bit-parallel LCS-length computation revisited"). Backtracking through the rows gives
 * the subsequence. Of several equally long ones, it picks the same as Redis. */
#include <stdlib.h>
#include <string.h>

#include "store/commands/strings/string.h"
#include "store/keyspace/plain.h"

/* Bounds of memory and time. Redis takes 4 bytes for each pair of positions, and refuses to take more than a string may
 * have. Here the rows together have a bound, too, which only concerns strings above 8 MB (docs/COMPATIBILITY.md). */
#define PAIRS_MAX (STORE_VALUE_BYTES_MAX / 4)
#define TABLE_BYTES_MAX ((uint64_t)64 * 1024 * 1024)
#define BYTE_VALUES 256u

struct lcs_options {
    bool length, ranges, match_lengths;
    int64_t shortest; /* MINMATCHLEN: shorter ranges are not replied */
};

struct lcs {
    struct store_call *call;
    struct lcs_options options;
    const uint8_t *row_text, *column_text; /* the longer string, and the shorter one */
    size_t rows, columns, words;           /* `words`: 64-bit words per row */
    bool swapped;                          /* argv[1] is the shorter one */
    uint64_t *table;                       /* rows from 0; a bit is 0 where L grows */
    uint64_t *matches;                     /* for each byte value, a bit mask of the columns that have it */
    char *common;
};

static uint64_t grows(const struct lcs *lcs, size_t row, size_t column)
{
    return ~lcs->table[row * lcs->words + (column - 1) / 64] >> (column - 1) % 64 & 1;
}

static uint64_t length_at(const struct lcs *lcs, size_t row, size_t columns)
{
    const uint64_t *words = lcs->table + row * lcs->words;
    uint64_t length = 0;
    for (size_t i = 0; i < columns / 64; i++) {
        length += (uint64_t)__builtin_popcountll(~words[i]);
    }
    if (columns % 64 > 0) {
        length += (uint64_t)__builtin_popcountll(~words[columns / 64] << (64 - columns % 64));
    }
    return length;
}

/* Computes all rows of the table. Returns false if the read was cancelled. */
static bool fill_table(struct lcs *lcs)
{
    memset(lcs->table, 0xff, lcs->words * sizeof *lcs->table);
    for (size_t i = 0; i < lcs->columns; i++) {
        lcs->matches[lcs->column_text[i] * lcs->words + i / 64] |= UINT64_C(1) << i % 64;
    }
    for (size_t row = 1; row <= lcs->rows; row++) {
        const uint64_t *above = lcs->table + (row - 1) * lcs->words;
        const uint64_t *matches = lcs->matches + lcs->row_text[row - 1] * lcs->words;
        uint64_t *to = lcs->table + row * lcs->words, carry = 0;
        for (size_t i = 0; i < lcs->words; i++) {
            uint64_t sum;
            const bool first = __builtin_add_overflow(above[i], above[i] & matches[i], &sum);
            const bool second = __builtin_add_overflow(sum, carry, &sum);
            carry = first || second;
            to[i] = sum | (above[i] & ~matches[i]);
        }
        if (!keyspace_should_continue(lcs->call->store, 2 * lcs->words * sizeof *to)) {
            return false;
        }
    }
    return true;
}

/* --- The way back ------------------------------------------------------------------------------------------------- */

/* A substring that both strings have: its length, and its offset in each. */
struct range {
    size_t row, column, len;
};

static void reply_ends(struct store_call *call, size_t first, size_t len)
{
    reply_array(call, 2);
    reply_integer(call, (int64_t)first);
    reply_integer(call, (int64_t)(first + len - 1));
}

/* Ends the current range and begins the next. Returns how many ranges it has replied. */
static size_t end_range(const struct lcs *lcs, struct range *range)
{
    const size_t len = range->len;
    range->len = 0;
    if (!lcs->options.ranges || len == 0 || (int64_t)len < lcs->options.shortest) {
        return 0;
    }
    reply_array(lcs->call, lcs->options.match_lengths ? 3 : 2);
    reply_ends(lcs->call, lcs->swapped ? range->column : range->row, len);
    reply_ends(lcs->call, lcs->swapped ? range->row : range->column, len);
    if (lcs->options.match_lengths) {
        reply_integer(lcs->call, (int64_t)len);
    }
    return 1;
}

/* Fills `common`, whose length is `length`, from its end on. Returns how many ranges were replied. */
static size_t walk_back(const struct lcs *lcs, uint64_t length)
{
    size_t row = lcs->rows, column = lcs->columns, ranges = 0;
    struct range range = {0};
    uint64_t here = length, above = row > 0 ? length_at(lcs, row - 1, column) : 0;
    while (row > 0 && column > 0) {
        const bool match = lcs->row_text[row - 1] == lcs->column_text[column - 1];
        const uint64_t left = here - grows(lcs, row, column);
        const bool up = match || (lcs->swapped ? left <= above : above > left);
        if (match) {
            lcs->common[here - 1] = (char)lcs->row_text[row - 1];
            range = (struct range){row - 1, column - 1, range.len + 1};
        } else {
            ranges += end_range(lcs, &range);
        }
        if (match || !up) {
            above -= grows(lcs, row - 1, column);
            here = left;
            column--;
        }
        if (up) {
            row--;
            here = above;
            above = row > 0 ? length_at(lcs, row - 1, column) : 0;
            if (!keyspace_should_continue(lcs->call->store, lcs->words * sizeof *lcs->table)) {
                return ranges;
            }
        }
    }
    return ranges + end_range(lcs, &range);
}

static void reply_result(struct lcs *lcs)
{
    const uint64_t length = length_at(lcs, lcs->rows, lcs->columns);
    if (lcs->options.ranges) {
        reply_map(lcs->call, 2);
        reply_text(lcs->call, "matches");
        reply_array_open(lcs->call);
        reply_array_close(lcs->call, walk_back(lcs, length));
        reply_text(lcs->call, "len");
    }
    if (lcs->options.ranges || lcs->options.length) {
        reply_integer(lcs->call, (int64_t)length);
    } else {
        (void)walk_back(lcs, length);
        reply_bulk(lcs->call, (struct iovec){.iov_base = lcs->common, .iov_len = length});
    }
}

/* --- The command -------------------------------------------------------------------------------------------------- */

/* Parses the options of LCS. Returns false after replying an error. */
static bool parse_options(struct store_call *call, struct lcs_options *options)
{
    for (unsigned i = 3; i < call->argc; i++) {
        const struct iovec word = call->argv[i];
        if (arg_is(word, "idx")) {
            options->ranges = true;
        } else if (arg_is(word, "len")) {
            options->length = true;
        } else if (arg_is(word, "withmatchlen")) {
            options->match_lengths = true;
        } else if (!arg_is(word, "minmatchlen") || i + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        } else if (!arg_integer(call->argv[++i], &options->shortest)) {
            reply_not_integer(call);
            return false;
        }
    }
    if (options->length && options->ranges) {
        reply_error(call, "ERR If you want both the length and indexes, please just use IDX.");
        return false;
    }
    return true;
}

static bool find_string(struct store_call *call, struct iovec name, const struct key **key)
{
    *key = keyspace_find_read(call->store, name);
    return *key == NULL || key_type(*key) == KEYSPACE_STRING;
}

static void compare(struct lcs *lcs)
{
    lcs->words = lcs->columns / 64 + 1;
    if (lcs->rows + 1 > PAIRS_MAX / (lcs->columns + 1) ||
        lcs->rows + 1 > TABLE_BYTES_MAX / sizeof *lcs->table / lcs->words) {
        reply_error(lcs->call, "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
        return;
    }
    const size_t table_bytes = (lcs->rows + 1) * lcs->words * sizeof *lcs->table;
    lcs->table = keyspace_admits(lcs->call->store, 0, table_bytes) ? malloc(table_bytes) : NULL;
    lcs->matches = calloc(BYTE_VALUES * lcs->words, sizeof *lcs->matches);
    lcs->common = malloc(lcs->columns + 1);
    if (lcs->table == NULL || lcs->matches == NULL || lcs->common == NULL) {
        reply_error(lcs->call, "ERR Insufficient memory, failed allocating transient memory for LCS");
    } else if (fill_table(lcs)) {
        reply_result(lcs);
    }
    free(lcs->table);
    free(lcs->matches);
    free(lcs->common);
}

void cmd_lcs(struct store_call *call)
{
    struct lcs lcs = {.call = call};
    const struct key *keys[2];
    if (!find_string(call, call->argv[1], &keys[0]) || !find_string(call, call->argv[2], &keys[1])) {
        reply_error(call, "ERR The specified keys must contain string values");
        return;
    }
    if (!parse_options(call, &lcs.options) || call->reply == NULL) {
        return;
    }
    const struct plain a = plain_open(call->store, keys[0]), b = plain_open(call->store, keys[1]);
    lcs.swapped = a.bytes.iov_len < b.bytes.iov_len;
    const struct iovec longer = lcs.swapped ? b.bytes : a.bytes, shorter = lcs.swapped ? a.bytes : b.bytes;
    lcs.row_text = longer.iov_base;
    lcs.rows = longer.iov_len;
    lcs.column_text = shorter.iov_base;
    lcs.columns = shorter.iov_len;
    compare(&lcs);
    plain_close(&a);
    plain_close(&b);
}
