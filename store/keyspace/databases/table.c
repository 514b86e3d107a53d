#include "store/keyspace/databases/table.h"

#include <assert.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/entry/allocate.h"

#define CHUNK_SEGMENTS 256u
/* The average number of keys per segment. A segment that is due to be split holds twice as many, and its slots still
 * fit a small block. A higher value makes splits slower, and a lower one needs more descriptors. */
#define SEGMENT_KEYS 192u
#define SEGMENT_CAPACITY_MIN 15u
#define CAPACITY_UNIT 16u
/* Fill rates, in 256ths. Above FILL_MAX a segment grows until it is at FILL_GROWN; below FILL_SPARSE it shrinks. */
#define FILL_MAX 236u
#define FILL_GROWN 224u
#define FILL_SPARSE 176u
#define POINTER_MASK ((UINT64_C(1) << 48) - 1)
/* Cursors are the upper 48 bits of a point, so that clients can parse them as signed numbers. */
#define CURSOR_SHIFT 16u
/* How many keys ahead a segment's split prefetches. */
#define SPLIT_AHEAD 12u
#define DEPTH_MAX (48u - 16u - 1u)
/* How many keys ahead table_walk prefetches. */
#define WALK_AHEAD 12u
/* Slots that a lookup compares at a time. */
#define SKIP_SLOTS 8u
/* An upper bound that is beyond the memory of any machine. */
#define SEGMENT_CAPACITY_MAX (1u << 30)

/* --- Points and places -------------------------------------------------------------------------------------------- */

static inline uint64_t reverse64(uint64_t v)
{
    v = (v >> 1 & UINT64_C(0x5555555555555555)) | (v & UINT64_C(0x5555555555555555)) << 1;
    v = (v >> 2 & UINT64_C(0x3333333333333333)) | (v & UINT64_C(0x3333333333333333)) << 2;
    v = (v >> 4 & UINT64_C(0x0f0f0f0f0f0f0f0f)) | (v & UINT64_C(0x0f0f0f0f0f0f0f0f)) << 4;
    return __builtin_bswap64(v);
}

uint64_t table_hash(const struct table *table, const void *name, size_t len)
{
    return XXH3_64bits_withSeed(name, len, table->seed);
}

static inline struct segment *segment_at(const struct table *table, uint32_t i)
{
    return &table->chunks[i / CHUNK_SEGMENTS][i % CHUNK_SEGMENTS];
}

/* How many low bits of the hash say that it belongs to segment i. */
static inline unsigned segment_depth(const struct table *table, uint32_t i)
{
    uint32_t half = UINT32_C(1) << table->depth;
    return table->depth + (i >= half || i < table->n_segments - half ? 1u : 0u);
}

static inline uint32_t segment_of(const struct table *table, uint64_t hash)
{
    uint32_t half = UINT32_C(1) << table->depth;
    uint32_t i = (uint32_t)hash & (2 * half - 1);
    return i < table->n_segments ? i : i & (half - 1);
}

/* Each byte with its bits in reverse order. */
#define REVERSED_2(n) (n), (n) + 128, (n) + 64, (n) + 192
#define REVERSED_4(n) REVERSED_2(n), REVERSED_2((n) + 32), REVERSED_2((n) + 16), REVERSED_2((n) + 48)
#define REVERSED_6(n) REVERSED_4(n), REVERSED_4((n) + 8), REVERSED_4((n) + 4), REVERSED_4((n) + 12)
static const uint8_t reversed[256] = {REVERSED_6(0), REVERSED_6(2), REVERSED_6(1), REVERSED_6(3)};

static inline unsigned tag_of(uint64_t hash, unsigned depth)
{
    const uint64_t bits = hash >> depth;
    return (unsigned)reversed[bits & 0xff] << 8 | reversed[bits >> 8 & 0xff];
}

static inline uint64_t slot_make(const struct key *key, unsigned tag)
{
    uint64_t address = (uint64_t)(uintptr_t)key;
    assert((address & ~POINTER_MASK) == 0);
    return address | (uint64_t)tag << 48;
}

static inline struct key *slot_key(uint64_t slot)
{
    return (struct key *)(uintptr_t)(slot & POINTER_MASK);
}

static inline unsigned slot_tag(uint64_t slot)
{
    return (unsigned)(slot >> 48);
}

/* The home index of a tag, at which its run begins. It grows with the tag. */
static inline unsigned home_of(unsigned tag, unsigned capacity)
{
    return (unsigned)((uint64_t)tag * capacity >> 16);
}

/* The probe distance: how far the slot at `place` is from its home index. */
static inline unsigned slot_distance(uint64_t slot, unsigned place, unsigned capacity)
{
    unsigned home = home_of(slot_tag(slot), capacity);
    return place >= home ? place - home : place + capacity - home;
}

/* --- Segments ----------------------------------------------------------------------------------------------------- */

static unsigned capacity_for(uint64_t n, unsigned fill)
{
    uint64_t slots = (n * 256 + fill - 1) / fill;
    /* Round up, so that the slots and the 8-byte header before them fill a multiple of the unit. */
    uint64_t unit = CAPACITY_UNIT;
    if (slots >= MEMORY_SMALL_MAX / sizeof(uint64_t)) {
        /* Each size of large block maps its own span, so use only four sizes per doubling. Deletes in scan order create
         * such large segments, since the segments ahead of the scan are merged while they are full. */
        unit = UINT64_C(1) << (61 - __builtin_clzll(slots));
    }
    uint64_t words = (slots + 1 + unit - 1) / unit * unit;
    assert(words <= SEGMENT_CAPACITY_MAX);
    return words - 1 < SEGMENT_CAPACITY_MIN ? SEGMENT_CAPACITY_MIN : (unsigned)words - 1;
}

static size_t block_bytes(const struct segment *segment)
{
    return (segment->capacity + (size_t)1) * sizeof *segment->slots;
}

static void segment_open(struct table *table, uint32_t i, unsigned capacity)
{
    struct segment *segment = segment_at(table, i);
    segment->capacity = capacity;
    segment->n = 0;
    size_t bytes = block_bytes(segment);
    uint64_t *block = memory_alloc(table->memory, MEMORY_SLOTS, bytes);
    memset(block, 0, bytes);
    block[0] = (uint64_t)table->id << 32 | i;
    segment->slots = block + 1;
    table->slot_bytes += bytes;
}

/* Free a segment's slots. `segment` is a copy of one that was reallocated, or is no longer used. */
static void segment_close(struct table *table, const struct segment *segment)
{
    size_t bytes = block_bytes(segment);
    memory_release(table->memory, MEMORY_SLOTS, segment->slots - 1, bytes);
    table->slot_bytes -= bytes;
}

uint32_t table_id_of_slots(const void *block)
{
    return (uint32_t)(*(const uint64_t *)block >> 32);
}

void table_slots_moved(struct table *table, void *block)
{
    uint64_t *words = block;
    struct segment *segment = segment_at(table, (uint32_t)words[0]);
    segment->slots = words + 1;
}

/* Slots of one tag lie side by side, in the order of their points and names. As a rule there is only one. But a client
 * can choose names whose hashes are equal, and each of them must be found without looking at the others. */

/* The index `n` slots after `place`, wrapping around; n is below the capacity. */
static unsigned index_after(const struct segment *segment, unsigned place, unsigned n)
{
    return place + n < segment->capacity ? place + n : place + n - segment->capacity;
}

/* The number of consecutive slots from `place` on that have the same tag. */
static unsigned segment_alike(const struct segment *segment, unsigned place)
{
    const unsigned tag = slot_tag(segment->slots[place]);
    unsigned n = 1, step = 1;
    bool grows = true;
    while (step > 0) {
        const unsigned last = n + step - 1;
        const uint64_t slot = last < segment->capacity ? segment->slots[index_after(segment, place, last)] : 0;
        const bool alike = slot != 0 && slot_tag(slot) == tag;
        n += alike ? step : 0;
        grows = grows && alike;
        step = grows ? step * 2 : step / 2;
    }
    return n;
}

struct named {
    uint64_t point;
    struct iovec name;
};

static bool slot_is_before(const struct table *table, uint64_t slot, const struct named *key)
{
    const struct iovec name = key_name(slot_key(slot));
    const uint64_t point = reverse64(table_hash(table, name.iov_base, name.iov_len));
    if (point != key->point || name.iov_len != key->name.iov_len) {
        return point != key->point ? point < key->point : name.iov_len < key->name.iov_len;
    }
    return name.iov_len > 0 && memcmp(name.iov_base, key->name.iov_base, name.iov_len) < 0;
}

/* How many of the `n` slots from `place` on, which have one tag, sort before the key. */
static unsigned segment_before(const struct table *table, const struct segment *segment, unsigned place, unsigned n,
                               const struct named *key)
{
    unsigned low = 0;
    while (low < n) {
        const unsigned middle = low + (n - low) / 2;
        const bool before = slot_is_before(table, segment->slots[index_after(segment, place, middle)], key);
        low = before ? middle + 1 : low;
        n = before ? n : middle;
    }
    return low;
}

/* The index at which to insert a slot: after all smaller tags, and in order among the slots of its own tag. */
static unsigned segment_index_for(const struct table *table, const struct segment *segment, uint64_t slot)
{
    const unsigned tag = slot_tag(slot);
    unsigned place = home_of(tag, segment->capacity), distance = 0, step;
    for (; segment->slots[place] != 0; distance += step, place = index_after(segment, place, step)) {
        const unsigned other_tag = slot_tag(segment->slots[place]);
        const unsigned other = slot_distance(segment->slots[place], place, segment->capacity);
        if (other < distance || (other == distance && other_tag > tag)) {
            break;
        }
        step = 1;
        if (other_tag == tag) {
            const struct iovec name = key_name(slot_key(slot));
            const struct named key = {reverse64(table_hash(table, name.iov_base, name.iov_len)), name};
            const unsigned alike = segment_alike(segment, place);
            step = segment_before(table, segment, place, alike, &key);
            if (step < alike) {
                return index_after(segment, place, step);
            }
        }
    }
    return place;
}

/* Insert a slot. The segment must not be full. */
static void segment_put(const struct table *table, struct segment *segment, uint64_t slot)
{
    unsigned capacity = segment->capacity;
    assert(segment->n < capacity);
    unsigned place = segment_index_for(table, segment, slot);
    segment->n++;
    unsigned end = place;
    while (end < capacity && segment->slots[end] != 0) {
        end++;
    }
    if (end < capacity) {
        memmove(&segment->slots[place + 1], &segment->slots[place], (end - place) * sizeof slot);
        segment->slots[place] = slot;
        return;
    }
    /* The run wraps around to the front, so shift the slots there up by one too. */
    unsigned wrapped = 0;
    while (segment->slots[wrapped] != 0) {
        wrapped++;
    }
    memmove(&segment->slots[1], &segment->slots[0], wrapped * sizeof slot);
    segment->slots[0] = segment->slots[capacity - 1];
    memmove(&segment->slots[place + 1], &segment->slots[place], (capacity - 1 - place) * sizeof slot);
    segment->slots[place] = slot;
}

static void segment_remove_at(struct segment *segment, unsigned place)
{
    unsigned capacity = segment->capacity;
    segment->n--;
    for (;;) {
        unsigned next = place + 1 == capacity ? 0 : place + 1;
        uint64_t slot = segment->slots[next];
        if (slot == 0 || slot_distance(slot, next, capacity) == 0) {
            segment->slots[place] = 0;
            return;
        }
        segment->slots[place] = slot;
        place = next;
    }
}

/* How many slots at the front belong to the run that begins before the end; they have the greatest tags. */
static unsigned segment_wrapped(const struct segment *segment)
{
    unsigned n = 0;
    while (segment->slots[n] != 0 && home_of(slot_tag(segment->slots[n]), segment->capacity) > n) {
        n++;
    }
    return n;
}

/* Fills an empty segment with slots that come (mostly) in the order of their tags. */
struct filler {
    const struct table *table;
    struct segment *segment;
    unsigned next; /* the first index after the filled slots */
    unsigned last; /* the greatest tag so far */
};

static void filler_put(struct filler *filler, uint64_t slot)
{
    struct segment *segment = filler->segment;
    unsigned tag = slot_tag(slot);
    unsigned home = home_of(tag, segment->capacity);
    unsigned place = home > filler->next ? home : filler->next;
    if (tag < filler->last || place >= segment->capacity) {
        segment_put(filler->table, segment, slot);
        /* The insertion may have shifted other slots up. */
        while (filler->next < segment->capacity && segment->slots[filler->next] != 0) {
            filler->next++;
        }
        return;
    }
    segment->slots[place] = slot;
    segment->n++;
    filler->next = place + 1;
    filler->last = tag;
}

static void segment_resize(struct table *table, uint32_t index, unsigned capacity)
{
    struct segment *segment = segment_at(table, index);
    struct segment old = *segment;
    unsigned wrapped = segment_wrapped(&old);
    segment_open(table, index, capacity);
    struct filler filler = {.table = table, .segment = segment};
    for (unsigned i = wrapped; i < old.capacity; i++) {
        if (old.slots[i] != 0) {
            filler_put(&filler, old.slots[i]);
        }
    }
    for (unsigned i = 0; i < wrapped; i++) {
        filler_put(&filler, old.slots[i]);
    }
    segment_close(table, &old);
}

static void segment_add(struct table *table, uint32_t index, uint64_t slot)
{
    struct segment *segment = segment_at(table, index);
    const uint64_t n = segment->n + (uint64_t)1;
    if (n * 256 > (uint64_t)segment->capacity * FILL_MAX) {
        segment_resize(table, index, capacity_for(n, FILL_GROWN));
    }
    segment_put(table, segment, slot);
}

/* The slot index of a key that is in the segment. */
static unsigned segment_index_of(const struct segment *segment, unsigned tag, const struct key *key)
{
    unsigned place = home_of(tag, segment->capacity);
    uint64_t slot = slot_make(key, tag);
    while (segment->slots[place] != slot) {
        assert(segment->slots[place] != 0);
        place = place + 1 == segment->capacity ? 0 : place + 1;
    }
    return place;
}

/* --- Growing and shrinking ---------------------------------------------------------------------------------------- */

static void table_push_segment(struct table *table)
{
    if (table->n_segments % CHUNK_SEGMENTS == 0 && table->n_segments / CHUNK_SEGMENTS == table->n_chunks) {
        if (table->n_chunks == table->chunks_capacity) {
            table->chunks_capacity = table->chunks_capacity == 0 ? 4 : 2 * table->chunks_capacity;
            table->chunks = must_realloc(table->chunks, table->chunks_capacity * sizeof *table->chunks);
        }
        table->chunks[table->n_chunks++] =
            memory_alloc(table->memory, MEMORY_FIXED, CHUNK_SEGMENTS * sizeof(struct segment));
    }
    table->n_segments++;
    if (table->n_segments >= UINT32_C(2) << table->depth) {
        table->depth++;
        assert(table->depth <= DEPTH_MAX);
    }
}

/* Counts the slots that the next bit of the hash sends to the other segment. */
static unsigned segment_count_upper(const struct segment *segment)
{
    unsigned n = 0;
    for (unsigned i = 0; i < segment->capacity; i++) {
        n += (unsigned)(segment->slots[i] >> 63);
    }
    return n;
}

static void table_split(struct table *table)
{
    uint32_t low = table->n_segments - (UINT32_C(1) << table->depth);
    uint32_t high = table->n_segments;
    unsigned depth = table->depth + 1;
    table_push_segment(table);
    struct segment *segment = segment_at(table, low);
    struct segment *other = segment_at(table, high);
    struct segment old = *segment;
    unsigned upper = segment_count_upper(&old);
    segment_open(table, low, capacity_for(old.n - upper, FILL_GROWN));
    segment_open(table, high, capacity_for(upper, FILL_GROWN));
    struct filler fillers[2] = {{.table = table, .segment = segment}, {.table = table, .segment = other}};
    unsigned wrapped = segment_wrapped(&old);
    for (unsigned i = 0; i < old.capacity; i++) {
        unsigned place = i + wrapped < old.capacity ? i + wrapped : i + wrapped - old.capacity;
        unsigned ahead = place + SPLIT_AHEAD < old.capacity ? place + SPLIT_AHEAD : 0;
        /* Empty slots are the null address, whose prefetch does nothing. */
        __builtin_prefetch(slot_key(old.slots[ahead]));
        struct key *key = slot_key(old.slots[place]);
        if (key == NULL) {
            continue;
        }
        struct iovec name = key_name(key);
        uint64_t hash = table_hash(table, name.iov_base, name.iov_len);
        filler_put(&fillers[hash >> (depth - 1) & 1], slot_make(key, tag_of(hash, depth)));
    }
    segment_close(table, &old);
}

/* Undo the last split. Tags lose their lowest bit and gain the one by which the segments differ. */
static void table_merge(struct table *table)
{
    uint32_t high = table->n_segments - 1;
    if (high < UINT32_C(1) << table->depth) {
        table->depth--;
    }
    uint32_t low = high - (UINT32_C(1) << table->depth);
    table->n_segments--;
    struct segment *segment = segment_at(table, low);
    struct segment halves[2] = {*segment, *segment_at(table, high)};
    segment_open(table, low, capacity_for((uint64_t)halves[0].n + halves[1].n, FILL_GROWN));
    struct filler filler = {.table = table, .segment = segment};
    for (unsigned h = 0; h < 2; h++) {
        unsigned capacity = halves[h].capacity;
        unsigned wrapped = segment_wrapped(&halves[h]);
        for (unsigned i = 0; i < capacity; i++) {
            uint64_t slot = halves[h].slots[i + wrapped < capacity ? i + wrapped : i + wrapped - capacity];
            if (slot != 0) {
                filler_put(&filler, slot_make(slot_key(slot), slot_tag(slot) >> 1 | h << 15));
            }
        }
        segment_close(table, &halves[h]);
    }
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

void table_init(struct table *table, struct memory *memory, uint64_t seed, uint32_t id)
{
    *table = (struct table){.memory = memory, .seed = seed, .id = id};
    table_push_segment(table);
    table->depth = 0;
    segment_open(table, 0, SEGMENT_CAPACITY_MIN);
}

void table_reserve(struct table *table, uint64_t n_keys)
{
    assert(table->n_keys == 0);
    assert(table->n_segments == 1);
    uint64_t n_segments = (n_keys + SEGMENT_KEYS - 1) / SEGMENT_KEYS;
    if (n_segments <= 1) {
        return;
    }
    struct segment first = *segment_at(table, 0);
    segment_close(table, &first);
    while (table->n_segments < n_segments) {
        table_push_segment(table);
    }
    for (uint32_t i = 0; i < table->n_segments; i++) {
        /* Segments that get more keys than expected will grow; the others must not be too empty. */
        uint64_t expected = (n_keys >> segment_depth(table, i)) + 1;
        segment_open(table, i, capacity_for(expected, FILL_MAX));
    }
}

bool table_enlarge(struct table *table, uint64_t n_keys, uint32_t *moved)
{
    if (n_keys <= (uint64_t)table->n_segments * SEGMENT_KEYS) {
        return false;
    }
    *moved = segment_at(table, table->n_segments - (UINT32_C(1) << table->depth))->n;
    table_split(table);
    return true;
}

void table_fini(struct table *table)
{
    free(table->chunks);
    table->chunks = NULL;
}

/* Up to this many slots with the same tag are searched linearly. */
#define ALIKE_MAX 8u

/* Binary search for a key among the slots with its tag, from `place` on. */
__attribute__((noinline)) static struct key *find_alike(const struct table *table, const struct segment *segment,
                                                        unsigned place, const struct named *key)
{
    const unsigned n = segment_alike(segment, place), before = segment_before(table, segment, place, n, key);
    struct key *found = slot_key(segment->slots[index_after(segment, place, before < n ? before : 0)]);
    return key_name_is(found, key->name.iov_base, key->name.iov_len) ? found : NULL;
}

/* Returns where the search for a tag begins: after the slots of smaller tags that have displaced it from its home. A
 * full segment has several of them. They are counted without a branch, which the CPU would mispredict once in each
 * lookup. */
static inline unsigned segment_skip(const struct segment *segment, unsigned tag, unsigned home)
{
    const uint64_t least = (uint64_t)tag << 48;
    unsigned place = home, smaller = SKIP_SLOTS;
    while (smaller == SKIP_SLOTS && place + SKIP_SLOTS < segment->capacity) {
        const uint64_t *slots = &segment->slots[place];
        smaller = 0;
#pragma GCC unroll 8
        for (unsigned i = 0; i < SKIP_SLOTS; i++) {
            smaller += slots[i] - 1 < least; /* an empty slot is 0, and does not count */
        }
        place += smaller;
    }
    return place;
}

struct key *table_find(const struct table *table, uint64_t hash, const void *name, size_t len)
{
    unsigned alike = 0;
    uint32_t i = segment_of(table, hash);
    const struct segment *segment = segment_at(table, i);
    unsigned tag = tag_of(hash, segment_depth(table, i));
    unsigned capacity = segment->capacity;
    const unsigned home = home_of(tag, capacity);
    unsigned place = segment_skip(segment, tag, home);
    for (unsigned distance = place - home;; distance++) {
        uint64_t slot = segment->slots[place];
        if (slot == 0) {
            return NULL;
        }
        if (slot_tag(slot) == tag) {
            struct key *key = slot_key(slot);
            if (key_name_is(key, name, len)) {
                return key;
            }
            if (++alike == ALIKE_MAX) {
                const struct named wanted = {reverse64(hash), {.iov_base = (void *)(uintptr_t)name, .iov_len = len}};
                return find_alike(table, segment, place, &wanted);
            }
        } else if (slot_distance(slot, place, capacity) < distance) {
            return NULL;
        }
        place = place + 1 == capacity ? 0 : place + 1;
    }
}

/* The segment, tag and home index of a hash. */
struct spot {
    const struct segment *segment;
    unsigned tag, home;
};

/* Returns the block of the first slot with the tag, or NULL if there is none before the end of the segment. */
static inline const char *likely_key(const struct spot *spot)
{
    const struct segment *segment = spot->segment;
    unsigned place = segment_skip(segment, spot->tag, spot->home);
    while (slot_tag(segment->slots[place]) < spot->tag && segment->slots[place] != 0 && place + 1 < segment->capacity) {
        place++;
    }
    return slot_tag(segment->slots[place]) == spot->tag ? (const char *)slot_key(segment->slots[place]) : NULL;
}

/* A prefetch stalls the instructions after it until its address is translated, which mostly misses the TLB. So the
 * prefetches of all keys are issued together, which makes their translations overlap. */
__attribute__((always_inline)) static inline void spots_prefetch(const struct table *table, const uint64_t *hashes,
                                                                 unsigned n, struct spot *spots)
{
    assert(n <= TABLE_PREFETCH_MAX);
    for (unsigned k = 0; k < n; k++) {
        const uint32_t i = segment_of(table, hashes[k]);
        spots[k].segment = segment_at(table, i);
        spots[k].tag = tag_of(hashes[k], segment_depth(table, i));
        spots[k].home = home_of(spots[k].tag, spots[k].segment->capacity);
    }
    for (unsigned k = 0; k < n; k++) {
        const uint64_t *home = &spots[k].segment->slots[spots[k].home];
        __builtin_prefetch(home);
        __builtin_prefetch(home + SKIP_SLOTS);
    }
}

void table_prefetch_slots(const struct table *table, const uint64_t *hashes, unsigned n)
{
    struct spot spots[TABLE_PREFETCH_MAX];
    spots_prefetch(table, hashes, n, spots);
}

void table_prefetch(const struct table *table, const uint64_t *hashes, unsigned n)
{
    struct spot spots[TABLE_PREFETCH_MAX];
    const char *keys[TABLE_PREFETCH_MAX];
    unsigned n_keys = 0;
    spots_prefetch(table, hashes, n, spots);
    for (unsigned k = 0; k < n; k++) {
        keys[n_keys] = likely_key(&spots[k]);
        n_keys += keys[n_keys] != NULL;
    }
    for (unsigned k = 0; k < n_keys; k++) {
        __builtin_prefetch(keys[k]);
    }
    for (unsigned k = 0; k < n_keys; k++) {
        __builtin_prefetch(keys[k] + 64);
        __builtin_prefetch(keys[k] + 128);
    }
}

uintptr_t table_likely_block(const struct table *table, uint64_t hash)
{
    struct spot spot;
    spots_prefetch(table, &hash, 1, &spot);
    return (uintptr_t)likely_key(&spot);
}

void table_insert(struct table *table, uint64_t hash, struct key *key)
{
    uint32_t i = segment_of(table, hash);
    segment_add(table, i, slot_make(key, tag_of(hash, segment_depth(table, i))));
    table->n_keys++;
    if (table->n_keys > (uint64_t)table->n_segments * SEGMENT_KEYS) {
        table_split(table);
    }
}

void table_replace(struct table *table, uint64_t hash, const struct key *old, struct key *key)
{
    uint32_t i = segment_of(table, hash);
    struct segment *segment = segment_at(table, i);
    unsigned tag = tag_of(hash, segment_depth(table, i));
    segment->slots[segment_index_of(segment, tag, old)] = slot_make(key, tag);
}

void table_remove(struct table *table, uint64_t hash, const struct key *key)
{
    uint32_t i = segment_of(table, hash);
    struct segment *segment = segment_at(table, i);
    unsigned tag = tag_of(hash, segment_depth(table, i));
    segment_remove_at(segment, segment_index_of(segment, tag, key));
    assert(table->n_keys > 0);
    table->n_keys--;
    const uint64_t filled = (uint64_t)segment->n * 256;
    if (segment->capacity > SEGMENT_CAPACITY_MIN && filled < (uint64_t)segment->capacity * FILL_SPARSE) {
        unsigned capacity = capacity_for(segment->n, FILL_GROWN);
        if (capacity < segment->capacity) {
            segment_resize(table, i, capacity);
        }
    }
    /* Merge at half the load that splits, so that a table near the threshold doesn't alternate between the two. */
    if (table->n_segments > 1 && table->n_keys < (uint64_t)table->n_segments * SEGMENT_KEYS / 2) {
        table_merge(table);
    }
}

bool table_contains(const struct table *table, uint64_t hash, const struct key *key)
{
    uint32_t i = segment_of(table, hash);
    const struct segment *segment = segment_at(table, i);
    unsigned tag = tag_of(hash, segment_depth(table, i));
    unsigned place = home_of(tag, segment->capacity);
    uint64_t slot = slot_make(key, tag);
    while (segment->slots[place] != slot && segment->slots[place] != 0) {
        place = place + 1 == segment->capacity ? 0 : place + 1;
    }
    return segment->slots[place] == slot;
}

/* Visit the slots of the first tag from `from` on. Returns that tag, or 0x10000 if there is none. */
static unsigned segment_scan(const struct segment *segment, unsigned from, void (*each)(void *ctx, struct key *key),
                             void *ctx)
{
    unsigned capacity = segment->capacity;
    unsigned found = 0x10000;
    /* Past the end, the front holds the rest of the last run, which has the greatest tags. */
    for (unsigned at = home_of(from, capacity); at < 2 * capacity; at++) {
        unsigned place = at < capacity ? at : at - capacity;
        uint64_t slot = segment->slots[place];
        bool wrapped = slot != 0 && home_of(slot_tag(slot), capacity) > place;
        if (at >= capacity && !wrapped) {
            break;
        }
        if (slot == 0 || (at < capacity && wrapped) || slot_tag(slot) < from) {
            continue;
        }
        if (found != 0x10000 && slot_tag(slot) != found) {
            break;
        }
        found = slot_tag(slot);
        for (unsigned ahead = place + WALK_AHEAD; ahead < place + WALK_AHEAD + 2 && ahead < capacity; ahead++) {
            /* Prefetch two slots, since an empty one fetches nothing. */
            __builtin_prefetch(slot_key(segment->slots[ahead]));
        }
        each(ctx, slot_key(slot));
    }
    return found;
}

uint64_t table_scan(const struct table *table, uint64_t cursor, void (*each)(void *ctx, struct key *key), void *ctx)
{
    uint64_t point = cursor << CURSOR_SHIFT;
    uint32_t i = segment_of(table, reverse64(point));
    unsigned depth = segment_depth(table, i);
    unsigned from = (unsigned)((depth == 0 ? point : point << depth) >> 48);
    unsigned tag = segment_scan(segment_at(table, i), from, each, ctx);
    /* The next point: the next tag, or the next segment. Wraps to 0 after the last. */
    uint64_t begin = depth == 0 ? 0 : point >> (64 - depth) << (64 - depth);
    uint64_t next = begin + (((uint64_t)(tag == 0x10000 ? 0xffff : tag) + 1) << (48 - depth));
    return next >> CURSOR_SHIFT;
}

uint64_t table_cursor(uint64_t hash)
{
    return reverse64(hash) >> CURSOR_SHIFT;
}

static bool key_is_before(const struct table *table, const struct key *key, uint64_t cursor)
{
    struct iovec name = key_name(key);
    return table_cursor(table_hash(table, name.iov_base, name.iov_len)) < cursor;
}

uint64_t table_walk(const struct table *table, uint64_t cursor, bool (*each)(void *ctx, struct key *key), void *ctx)
{
    assert(cursor < TABLE_CURSOR_END);
    uint64_t point = cursor << CURSOR_SHIFT;
    uint32_t i = segment_of(table, reverse64(point));
    unsigned depth = segment_depth(table, i);
    const struct segment *segment = segment_at(table, i);
    unsigned capacity = segment->capacity;
    uint64_t in_segment = point << depth;
    unsigned from = (unsigned)(in_segment >> 48);
    /* A cursor from a time when the table was larger may lie within what has become one tag. */
    bool splits_tag = in_segment << 16 != 0;
    unsigned tag = 0xffff;
    bool enough = false;
    /* Past the end, the front holds the rest of the last run, which has the greatest tags. */
    for (unsigned at = home_of(from, capacity); at < 2 * capacity; at++) {
        unsigned place = at < capacity ? at : at - capacity;
        uint64_t slot = segment->slots[place];
        bool wrapped = slot != 0 && home_of(slot_tag(slot), capacity) > place;
        if (at >= capacity && !wrapped) {
            break;
        }
        if (place + WALK_AHEAD < capacity) {
            /* Empty slots are the null address, whose prefetch does nothing. */
            uintptr_t ahead = (uintptr_t)slot_key(segment->slots[place + WALK_AHEAD]);
            __builtin_prefetch((const void *)ahead);
            __builtin_prefetch((const void *)(ahead + 64));
        }
        if (slot == 0 || (at < capacity && wrapped) || slot_tag(slot) < from) {
            continue;
        }
        if (enough && slot_tag(slot) != tag) {
            break;
        }
        tag = slot_tag(slot);
        if (!(splits_tag && tag == from && key_is_before(table, slot_key(slot), cursor))) {
            enough = !each(ctx, slot_key(slot)) || enough;
        }
    }
    unsigned done = enough ? tag : 0xffff;
    uint64_t begin = depth == 0 ? 0 : point >> (64 - depth) << (64 - depth);
    uint64_t next = (begin + (((uint64_t)done + 1) << (48 - depth))) >> CURSOR_SHIFT;
    return next == 0 ? TABLE_CURSOR_END : next;
}

struct key *table_pick(const struct table *table, uint64_t random)
{
    const struct segment *segment = segment_at(table, (uint32_t)((random & UINT32_MAX) * table->n_segments >> 32));
    return slot_key(segment->slots[(random >> 32) * segment->capacity >> 32]);
}

size_t table_bytes(const struct table *table)
{
    return table->slot_bytes + table->n_chunks * CHUNK_SEGMENTS * sizeof(struct segment) +
           table->chunks_capacity * sizeof *table->chunks;
}
