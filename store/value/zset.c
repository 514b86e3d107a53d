#include "store/value/zset.h"

#include <assert.h>
#include <math.h>
#include <sha1.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/value/types.h"

/* Redis calls a sorted set with more members, or a longer name, a "skiplist". */
#define LISTPACK_MEMBERS 128u
#define LISTPACK_BYTES 64u

/* --- Scores ------------------------------------------------------------------------------------------------------- */

/* The first byte of a score: the score itself if it is below SCORE_SHORT. Otherwise SCORE_DOUBLE, and the 8 bytes of a
 * double; or SCORE_PLUS or SCORE_MINUS and a number from 1 to 7, and that many bytes of an integer. */
#define SCORE_SHORT 240u
#define SCORE_DOUBLE 240u
#define SCORE_PLUS 240u
#define SCORE_MINUS 248u
#define SCORE_BYTES_MAX 9u
/* A double holds every integer up to this one exactly. */
#define SCORE_INTEGER_MAX 9007199254740992.0

static size_t score_write(uint8_t to[SCORE_BYTES_MAX], double score)
{
    const double size = fabs(score);
    const uint64_t integer = size <= SCORE_INTEGER_MAX ? (uint64_t)size : 0;
    if ((double)integer != size || (integer == 0 && signbit(score))) {
        to[0] = SCORE_DOUBLE;
        memcpy(to + 1, &score, sizeof score);
        return SCORE_BYTES_MAX;
    }
    if (integer < SCORE_SHORT && !signbit(score)) {
        to[0] = (uint8_t)integer;
        return 1;
    }
    const unsigned n = (63u - (unsigned)__builtin_clzll(integer)) / 8 + 1;
    to[0] = (uint8_t)((signbit(score) ? SCORE_MINUS : SCORE_PLUS) + n);
    for (unsigned i = 0; i < n; i++) {
        to[1 + i] = (uint8_t)(integer >> 8 * i);
    }
    return 1 + n;
}

static size_t score_bytes(uint8_t first)
{
    return first < SCORE_SHORT ? 1 : first == SCORE_DOUBLE ? SCORE_BYTES_MAX : 1 + (first & 7u);
}

static const uint8_t *score_read(const uint8_t *from, double *score)
{
    const unsigned first = *from++;
    if (first < SCORE_SHORT) {
        *score = first;
        return from;
    }
    if (first == SCORE_DOUBLE) {
        memcpy(score, from, sizeof *score);
        return from + sizeof *score;
    }
    const unsigned n = first & 7;
    uint64_t integer = 0;
    for (unsigned i = n; i-- > 0;) {
        integer = integer << 8 | from[i];
    }
    *score = first < SCORE_MINUS ? (double)integer : -(double)integer;
    return from + n;
}

/* Marks sort in the same order as their scores. */
uint64_t zset_mark(double score)
{
    const double positive_zero = score + 0.0;
    uint64_t bits;
    memcpy(&bits, &positive_zero, sizeof bits);
    return bits >> 63 ? ~bits : bits | UINT64_C(1) << 63;
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

void zset_member_read(struct zset_member *member, struct iovec element)
{
    const uint8_t *end = (const uint8_t *)element.iov_base + element.iov_len;
    const uint8_t *name = score_read(element.iov_base, &member->score);
    member->name = (struct iovec){.iov_base = (void *)(uintptr_t)name, .iov_len = (size_t)(end - name)};
}

static uint64_t mark(struct iovec element)
{
    double score;
    (void)score_read(element.iov_base, &score);
    return zset_mark(score);
}

static int compare(const struct wanted *wanted, struct iovec element)
{
    struct zset_member member;
    zset_member_read(&member, element);
    const uint64_t other = zset_mark(member.score);
    if (other != wanted->mark) {
        return wanted->mark < other ? -1 : 1;
    }
    return arg_compare(wanted->bytes, member.name);
}

static struct wanted want_member(double score, struct iovec name)
{
    return (struct wanted){.mark = zset_mark(score), .compare = compare, .bytes = name};
}

static void want_element(struct wanted *wanted, struct iovec element)
{
    struct zset_member member;
    zset_member_read(&member, element);
    *wanted = want_member(member.score, member.name);
}

static bool special(struct iovec element)
{
    return element.iov_len - score_bytes(*(const uint8_t *)element.iov_base) > LISTPACK_BYTES;
}

static bool is_listpack(uint64_t count, uint64_t n_special)
{
    return count <= LISTPACK_MEMBERS && n_special == 0;
}

static const char *encoding(const struct value *zset)
{
    return is_listpack(zset->count, value_special(zset)) ? "listpack" : "skiplist";
}

static bool valid(struct iovec element)
{
    uint8_t again[SCORE_BYTES_MAX];
    const uint8_t *bytes = element.iov_base;
    double score;
    if (element.iov_len == 0 || bytes[0] == SCORE_MINUS || element.iov_len < score_bytes(bytes[0])) {
        return false;
    }
    const size_t len = (size_t)(score_read(bytes, &score) - bytes);
    return !isnan(score) && score_write(again, score) == len && memcmp(again, bytes, len) == 0;
}

/* --- The index of names ------------------------------------------------------------------------------------------- */

/* An element of the index: the upper 48 bits of the name's hash, the highest byte first, and the score.
 *
 * Clients can make names with equal hashes: ZSCAN shows hashes as cursors, and XXH3 is not made to keep its seed
 * secret. To find one of many such names, all of them would have to be compared. So later ones get a *distinct*
 * form: between hash and score they have a byte with which no score begins, and the first 8 bytes of the name's
 * SHA-1. */
#define HASH_BYTES 6u
#define DISTINCT SCORE_MINUS
#define DISTINCT_BYTES (HASH_BYTES + 1u + 8u)
static_assert(DISTINCT_BYTES + SCORE_BYTES_MAX <= VALUE_INDEX_BYTES_MAX, "fits an index");

static uint64_t name_hash(struct iovec name, uint32_t seed)
{
    return XXH3_64bits_withSeed(name.iov_base, name.iov_len, seed) >> 16;
}

uint64_t zset_large_hash(const struct large *zset, struct iovec name)
{
    return name_hash(name, zset->seed);
}

uint64_t zset_hash(const struct value *zset, struct iovec name)
{
    return name_hash(name, zset->large != NULL ? zset->large->seed : 0);
}

static void hash_write(uint8_t to[HASH_BYTES], uint64_t hash)
{
    for (unsigned i = 0; i < HASH_BYTES; i++) {
        to[i] = (uint8_t)(hash >> 8 * (HASH_BYTES - 1 - i));
    }
}

static struct iovec name_of(struct iovec element, size_t score)
{
    return (struct iovec){.iov_base = (uint8_t *)element.iov_base + score, .iov_len = element.iov_len - score};
}

static size_t index_element(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed)
{
    const size_t score = score_bytes(*(const uint8_t *)element.iov_base);
    hash_write(to, name_hash(name_of(element, score), seed));
    memcpy(to + HASH_BYTES, element.iov_base, score);
    return HASH_BYTES + score;
}

/* Writes what precedes the score in the distinct form of an index element. */
static void distinct_write(uint8_t to[DISTINCT_BYTES], uint64_t hash, struct iovec name)
{
    uint8_t digest[SHA1_DIGEST_LENGTH];
    SHA1_CTX context;
    SHA1Init(&context);
    SHA1Update(&context, name.iov_base, name.iov_len);
    SHA1Final(digest, &context);
    hash_write(to, hash);
    to[HASH_BYTES] = DISTINCT;
    memcpy(to + HASH_BYTES + 1, digest, DISTINCT_BYTES - HASH_BYTES - 1);
}

static size_t index_distinct(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed)
{
    const size_t score = score_bytes(*(const uint8_t *)element.iov_base);
    const struct iovec name = name_of(element, score);
    distinct_write(to, name_hash(name, seed), name);
    memcpy(to + DISTINCT_BYTES, element.iov_base, score);
    return DISTINCT_BYTES + score;
}

static bool is_distinct(struct iovec index_element)
{
    return ((const uint8_t *)index_element.iov_base)[HASH_BYTES] == DISTINCT;
}

static uint64_t index_mark(struct iovec index_element)
{
    uint32_t high;
    uint16_t low;
    memcpy(&high, index_element.iov_base, sizeof high);
    memcpy(&low, (const uint8_t *)index_element.iov_base + sizeof high, sizeof low);
    return (uint64_t)__builtin_bswap32(high) << 16 | __builtin_bswap16(low);
}

static int index_compare(const struct wanted *wanted, struct iovec index_element)
{
    const uint64_t hash = index_mark(index_element);
    if (hash != wanted->mark) {
        return wanted->mark < hash ? -1 : 1;
    }
    const bool told_apart = is_distinct(wanted->bytes);
    if (told_apart != is_distinct(index_element)) {
        return told_apart ? 1 : -1;
    }
    return arg_compare(wanted->bytes, index_element);
}

static void index_want(struct wanted *wanted, struct iovec index_element)
{
    *wanted = (struct wanted){.mark = index_mark(index_element), .compare = index_compare, .bytes = index_element};
}

/* A comparison that finds the first index element with a hash. */
static int compare_hash(const struct wanted *wanted, struct iovec index_element)
{
    return wanted->mark <= index_mark(index_element) ? -1 : 1;
}

const struct value_type value_zset = {.type = KEYSPACE_ZSET,
                                      .order = {.mark = mark},
                                      .valid = valid,
                                      .want = want_element,
                                      .encoding = encoding,
                                      .special = special,
                                      .index_order = {.mark = index_mark},
                                      .index_want = index_want,
                                      .index_element = index_element,
                                      .index_distinct = index_distinct};

/* --- Finding ------------------------------------------------------------------------------------------------------ */

static bool find_small(const struct value *zset, struct iovec name, struct cursor *cursor)
{
    struct zset_member member;
    for (bool more = value_at(zset, 0, cursor); more; more = cursor_next(cursor)) {
        zset_member_read(&member, cursor->element);
        if (member.name.iov_len == name.iov_len &&
            (name.iov_len == 0 || memcmp(member.name.iov_base, name.iov_base, name.iov_len) == 0)) {
            return true;
        }
    }
    return false;
}

bool zset_hashed_seek(const struct value *zset, uint64_t hash, struct cursor *cursor)
{
    const struct wanted wanted = {.mark = hash, .compare = compare_hash};
    assert(zset->large != NULL);
    (void)tree_seek(&zset->large->index, &wanted, cursor);
    cursor->wanted = NULL;
    return cursor->element.iov_base != NULL;
}

void zset_hashed_read(const struct cursor *cursor, uint64_t *hash, double *score)
{
    const size_t before = is_distinct(cursor->element) ? DISTINCT_BYTES : HASH_BYTES;
    *hash = index_mark(cursor->element);
    (void)score_read((const uint8_t *)cursor->element.iov_base + before, score);
}

bool zset_prefetch_mark(const struct tree_prefetch_item *search, uint64_t *mark)
{
    const struct wanted wanted = {.mark = search->mark, .compare = compare_hash};
    const struct node *leaf = search->node;
    struct cursor cursor;
    double score;
    uint64_t hash;
    (void)run_seek(&cursor, node_elements(leaf), leaf->bytes, leaf->n, &wanted);
    if (cursor.element.iov_base == NULL) {
        return false;
    }
    zset_hashed_read(&cursor, &hash, &score);
    *mark = zset_mark(score);
    return hash == search->mark;
}

/* Searches the index elements of this hash that have the distinct form. `index` is scratch space. */
static bool find_distinct(const struct value *zset, uint64_t hash, struct iovec name, struct cursor *cursor,
                          struct cursor *index)
{
    uint8_t bytes[DISTINCT_BYTES];
    const struct wanted first = {.mark = hash, .compare = index_compare, .bytes = {bytes, sizeof bytes}};
    distinct_write(bytes, hash, name);
    (void)tree_seek(&zset->large->index, &first, index);
    index->wanted = NULL;
    bool more = index->element.iov_base != NULL, found = false;
    while (more && !found && index->element.iov_len > sizeof bytes &&
           memcmp(index->element.iov_base, bytes, sizeof bytes) == 0) {
        double score;
        (void)score_read((const uint8_t *)index->element.iov_base + sizeof bytes, &score);
        const struct wanted wanted = want_member(score, name);
        found = value_find(zset, &wanted, cursor);
        cursor->wanted = NULL;
        more = cursor_next(index);
    }
    return found;
}

bool zset_find_to_move(const struct value *zset, struct iovec name, struct cursor *cursor, struct cursor *index)
{
    if (zset->large == NULL) {
        return find_small(zset, name, cursor);
    }
    const uint64_t hash = zset_hash(zset, name);
    bool is_first = true;
    /* Several names may have one hash. */
    for (bool more = zset_hashed_seek(zset, hash, index); more; more = cursor_next(index)) {
        uint64_t other;
        double score;
        zset_hashed_read(index, &other, &score);
        if (other != hash) {
            return false;
        }
        if (is_distinct(index->element)) {
            const bool found = find_distinct(zset, hash, name, cursor, index);
            index->element.iov_len = 0;
            return found;
        }
        const struct wanted wanted = want_member(score, name);
        const bool found = value_find(zset, &wanted, cursor);
        cursor->wanted = NULL;
        if (found) {
            index->element.iov_len = is_first ? index->element.iov_len : 0;
            return true;
        }
        is_first = false;
    }
    return false;
}

bool zset_find(const struct value *zset, struct iovec name, struct cursor *cursor)
{
    struct cursor index;
    return zset_find_to_move(zset, name, cursor, &index);
}

static int compare_border(const struct wanted *wanted, struct iovec element)
{
    const struct zset_border *border = wanted->more;
    const uint64_t other = mark(element);
    return wanted->mark < other || (wanted->mark == other && !border->after) ? -1 : 1;
}

uint64_t zset_seek(const struct value *zset, const struct zset_border *border, struct cursor *cursor)
{
    const struct wanted wanted = {.mark = zset_mark(border->score), .compare = compare_border, .more = border};
    (void)value_find(zset, &wanted, cursor);
    cursor->wanted = NULL;
    return cursor->element.iov_base != NULL ? cursor_rank(cursor) : zset->count;
}

/* --- Changing ----------------------------------------------------------------------------------------------------- */

double zset_stored_score(const struct value *zset, struct iovec name, double score)
{
    const bool forgets = score == 0 && signbit(score) && name.iov_len <= LISTPACK_BYTES &&
                         is_listpack(zset->count + 1, value_special(zset));
    return forgets ? 0 : score;
}

void zset_insert(struct value_change *zset, struct iovec name, double score)
{
    uint8_t bytes[SCORE_BYTES_MAX];
    assert(!isnan(score));
    const struct iovec pieces[] = {{.iov_base = bytes, .iov_len = score_write(bytes, score)}, name};
    const struct wanted wanted = want_member(score, name);
    struct cursor cursor;
    const bool found = value_find(&zset->value, &wanted, &cursor);
    assert(!found);
    (void)found;
    value_insert(zset, &cursor, (struct chunks){.at = pieces, .n = 2});
}

void zset_move(struct value_change *zset, const struct cursor *cursor, const struct cursor *index, struct iovec name,
               double score)
{
    uint8_t bytes[SCORE_BYTES_MAX];
    assert(!isnan(score));
    const struct iovec pieces[] = {{.iov_base = bytes, .iov_len = score_write(bytes, score)}, name};
    const struct wanted wanted = want_member(score, name);
    value_move(zset, cursor, index, &wanted, (struct chunks){.at = pieces, .n = 2});
}

void zset_forget_signs(struct value_change *zset)
{
    uint8_t bytes[LISTPACK_BYTES];
    struct zset_member member;
    struct cursor cursor;
    for (uint64_t i = 0; i < zset->value.count && is_listpack(zset->value.count, value_special(&zset->value)); i++) {
        (void)value_at(&zset->value, i, &cursor);
        zset_member_read(&member, cursor.element);
        if (member.score == 0 && signbit(member.score)) {
            /* The name must not point into the value that is changed. */
            const struct iovec name = {bytes, member.name.iov_len};
            memcpy(bytes, member.name.iov_base, member.name.iov_len);
            zset_move(zset, &cursor, NULL, name, 0);
        }
    }
}
