#include "store/tier/fetch.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/pause.h"
#include "store/plant.h"
#include "store/tier/replace.h"
#include "store/tier/state.h"
#include "store/value/flat.h"

#define PREFETCHED_TICKS 3u
/* The size limit of fetches that are kept while unused. The newest stays in any case, since a reply may borrow it after
 * its command has ended (COMMAND_LENDS). Trees get more, so that a transaction can alternate between two of any
 * size. */
#define UNUSED_BYTES_MAX (2 * (uint64_t)STUB_EXTENT_BYTES_MAX)
/* A read includes gaps between its values of up to GAP_BYTES, and takes no further value beyond READ_BYTES. */
#define GAP_BYTES 8192u
#define READ_BYTES (256u * 1024)

/* One request to the device. */
struct fetch_read {
    struct store_tier_io io; /* must be the first member */
    struct tier *tier;
    struct tier_fetch *first;
    unsigned extent;         /* which extent it reads of each of its fetches */
    struct fetch_read *next; /* the next read in the same queue */
};

struct built_copy {
    struct tier_fetch *fetch;
    uint64_t discards; /* store->local.discards when the tree was built in the store's memory */
    uint8_t key[];
};

static_assert(STUB_EXTENTS_MAX <= 32, "`missing` has a bit for each");

void tier_fetches_init(struct tier_fetches *f, uint64_t n_buckets)
{
    *f = (struct tier_fetches){.buckets = must_calloc(n_buckets, sizeof(struct tier_fetch *)),
                               .buckets_mask = n_buckets - 1};
    list_init(&f->prefetched);
    list_init(&f->unused);
}

void tier_fetches_fini(struct tier_fetches *f)
{
    for (uint64_t i = 0; i <= f->buckets_mask; i++) {
        for (struct tier_fetch *fetch = f->buckets[i], *next; fetch != NULL; fetch = next) {
            next = fetch->next_in_bucket;
            free(fetch->built);
            free(fetch);
        }
    }
    free(f->buckets);
    buffer_fini(&f->starting);
}

/* --- References --------------------------------------------------------------------------------------------------- */

/* The link that points to the fetch of this value, or that ends its bucket. */
static struct tier_fetch **link_to(const struct tier_fetches *f, const struct stub *stub)
{
    struct tier_fetch **link = &f->buckets[stub->hash & f->buckets_mask];

    while (*link != NULL && ((*link)->stub.offset != stub->offset || (*link)->stub.len != stub->len)) {
        link = &(*link)->next_in_bucket;
    }
    return link;
}

struct tier_fetch *tier_fetch_find(const struct tier *tier, const struct key *stub)
{
    const struct stub value = stub_of(stub);

    return *link_to(&tier->fetches, &value);
}

/* Writes a key with the name, revision and deadline of `like`, for a value of another type and length. */
static struct key *key_like(uint8_t *to, const struct key *like, unsigned type, size_t value_len)
{
    const struct iovec name = key_name(like);
    struct key *copy = (struct key *)to;

    key_header_write(copy, type, name.iov_len, value_len, key_has_deadline(like));
    key_revision_set(copy, key_revision_get(like));
    if (key_has_deadline(like)) {
        key_deadline_set(copy, key_deadline_get(like));
    }
    memcpy(key_name(copy).iov_base, name.iov_base, name.iov_len);
    return copy;
}

static size_t block_bytes(const struct key *like, unsigned type, size_t value_len)
{
    const size_t name_len = key_name(like).iov_len;

    return key_header_bytes(type, name_len, value_len, key_has_deadline(like)) + name_len + value_len;
}

uint64_t tier_fetch_bytes(const struct key *key)
{
    const struct stub stub = stub_of(key);

    return sizeof(struct tier_fetch) + (uint64_t)stub.len * (stub.n_elements > 0 ? STUB_TREE_TIMES : 1);
}

static struct tier_fetch *fetch_new(struct tier *tier, const struct key *key)
{
    const struct stub stub = stub_of(key);
    const size_t words = (sizeof(struct tier_fetch) + block_bytes(key, key_block_type(key), stub.len) + 7) / 8;
    struct tier_fetch *fetch = must_malloc(8 * words + stub.n_extents * sizeof(struct stub_extent));

    *fetch = (struct tier_fetch){.stub = stub,
                                 .extents = (struct stub_extent *)((uint64_t *)(void *)fetch + words),
                                 .missing = UINT32_MAX >> (32 - stub.n_extents),
                                 .bytes = (uint32_t)(tier_fetch_bytes(key) + key_name(key).iov_len),
                                 .references = 1};
    (void)key_like(fetch->copy, key, key_block_type(key), stub.len);
    *link_to(&tier->fetches, &stub) = fetch;
    for (unsigned i = 0; i < stub.n_extents; i++) {
        fetch->extents[i] = stub_extent_at(key, i);
        tier_segments_pin(&tier->segments, fetch->extents[i].offset);
    }
    return fetch;
}

/* Frees the tree that was built from the fetch, unless a flush has already freed it with the store's memory. */
static void drop_built(struct tier *tier, struct tier_fetch *fetch)
{
    if (fetch->built != NULL && fetch->built->discards == tier->store->local.discards) {
        tier_drop_tree(tier->store, key_large((struct key *)fetch->built->key));
    }
    free(fetch->built);
    fetch->built = NULL;
}

struct key *tier_fetch_copy(struct tier *tier, struct tier_fetch *fetch)
{
    struct key *raw = tier_fetch_raw(fetch);
    struct store *store = tier->store;

    assert(fetch->is_loaded);
    if (fetch->stub.n_elements == 0) {
        return raw;
    }
    if (fetch->built == NULL || fetch->built->discards != store->local.discards) {
        const unsigned type = key_type_exact(raw) | KEY_LARGE;
        struct large *large = flat_read(&store->nodes, key_type(raw), key_value(raw));
        drop_built(tier, fetch);
        fetch->built = must_malloc(sizeof *fetch->built + block_bytes(raw, type, sizeof(struct large *)));
        *fetch->built = (struct built_copy){fetch, store->local.discards};
        memcpy(key_value(key_like(fetch->built->key, raw, type, sizeof(struct large *))).iov_base, &large,
               sizeof(struct large *));
        store_add_work(store, fetch->stub.len + (uint64_t)fetch->stub.n_elements * KEYSPACE_WORK_KEY);
    }
    return (struct key *)fetch->built->key;
}

struct tier_fetch *tier_fetch_of(const struct key *copy)
{
    return key_large(copy) != NULL ? ((struct built_copy *)((uintptr_t)copy - offsetof(struct built_copy, key)))->fetch
                                   : (struct tier_fetch *)((uintptr_t)copy - offsetof(struct tier_fetch, copy));
}

static void fetch_get(struct tier_fetches *f, struct tier_fetch *fetch)
{
    if (fetch->references++ == 0) {
        list_remove(&fetch->link);
        f->unused_bytes -= fetch->is_prefetched ? 0 : fetch->bytes;
    }
}

static void free_oldest(struct tier *tier, struct link *list)
{
    struct tier_fetch *fetch = (struct tier_fetch *)list->prev;

    assert(fetch->references == 0);
    fetch_get(&tier->fetches, fetch);
    tier_fetch_set_prefetched(tier, fetch, false);
    *link_to(&tier->fetches, &fetch->stub) = fetch->next_in_bucket;
    for (unsigned i = 0; i < fetch->stub.n_extents; i++) {
        tier_segments_unpin(&tier->segments, fetch->extents[i].offset);
    }
    drop_built(tier, fetch);
    free(fetch);
}

void tier_fetch_put(struct tier *tier, struct tier_fetch *fetch)
{
    struct tier_fetches *f = &tier->fetches;

    assert(fetch->references > 0);
    if (--fetch->references > 0) {
        return;
    }
    fetch->tick = tier->tick;
    list_add(fetch->is_prefetched ? &f->prefetched : &f->unused, &fetch->link);
    f->unused_bytes += fetch->is_prefetched ? 0 : fetch->bytes;
    const uint64_t bytes_max = UNUSED_BYTES_MAX * (fetch->stub.n_elements > 0 ? STUB_TREE_TIMES : 1);
    while (f->unused_bytes > bytes_max && f->unused.prev != f->unused.next) {
        free_oldest(tier, &f->unused);
    }
}

void tier_fetch_set_prefetched(struct tier *tier, struct tier_fetch *fetch, bool is_prefetched)
{
    assert(fetch->references > 0);
    if (fetch->is_prefetched && tier->fetches.prefetched_bytes >= tier->config.limits.buffer_bytes) {
        tier->events += !is_prefetched;
    }
    tier->fetches.prefetched_bytes -= fetch->is_prefetched ? fetch->bytes : 0;
    tier->fetches.prefetched_bytes += is_prefetched ? fetch->bytes : 0;
    fetch->is_prefetched = is_prefetched;
}

void tier_fetch_abandon(struct tier *tier, const struct key *stub)
{
    struct tier_fetch *fetch = tier->fetches.prefetched_bytes > 0 ? tier_fetch_find(tier, stub) : NULL;

    if (fetch != NULL && fetch->is_prefetched) {
        fetch_get(&tier->fetches, fetch);
        tier_fetch_set_prefetched(tier, fetch, false);
        tier_fetch_put(tier, fetch);
    }
}

void tier_fetch_hold(struct tier *tier, struct tier_fetch *fetch)
{
    if (fetch->is_held) {
        tier_fetch_put(tier, fetch);
        return;
    }
    fetch->is_held = true;
    fetch->next_held = tier->fetches.held;
    tier->fetches.held = fetch;
}

void tier_fetches_release(struct tier *tier, const struct tier_fetch *last)
{
    for (struct tier_fetch *fetch; (fetch = tier->fetches.held) != last;) {
        tier->fetches.held = fetch->next_held;
        fetch->is_held = false;
        tier_fetch_put(tier, fetch);
    }
}

void tier_fetches_tick(struct tier *tier)
{
    struct tier_fetches *f = &tier->fetches;

    while (!list_empty(&f->unused) && !tier->has_promotions) {
        free_oldest(tier, &f->unused);
    }
    while (!list_empty(&f->prefetched) &&
           tier->tick - ((struct tier_fetch *)f->prefetched.prev)->tick >= PREFETCHED_TICKS) {
        free_oldest(tier, &f->prefetched);
    }
}

void tier_fetches_clear(struct tier *tier)
{
    struct tier_fetches *f = &tier->fetches;

    tier_fetches_release(tier, NULL);
    while (!list_empty(&f->unused) || !list_empty(&f->prefetched)) {
        free_oldest(tier, list_empty(&f->unused) ? &f->prefetched : &f->unused);
    }
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* Returns a request for the whole blocks that cover the bytes from `from` to `to`. It has no buffer yet. */
static struct store_tier_io io_of(enum store_tier_io_kind kind, uint64_t from, uint64_t to)
{
    const uint64_t offset = from / STORE_TIER_BLOCK * STORE_TIER_BLOCK;
    const size_t len = (size_t)(to - offset + STORE_TIER_BLOCK - 1) / STORE_TIER_BLOCK * STORE_TIER_BLOCK;

    return (struct store_tier_io){.kind = kind, .offset = offset, .len = len};
}

static bool is_missing(const struct tier_fetch *fetch, unsigned i)
{
    return (fetch->missing >> i & 1) != 0;
}

/* Takes extent `i` from a finished read. Returns false if the read failed, or its bytes are not those written. */
static bool fill(struct tier_fetch *fetch, unsigned i, const struct store_tier_io *io)
{
    const struct stub_extent *extent = &fetch->extents[i];
    struct key_view view;

    if (io->error != 0) {
        return false;
    }
    key_view(tier_fetch_raw(fetch), &view);
    uint8_t *to = view.value;
    for (unsigned k = 0; k < i; k++) {
        to += fetch->extents[k].len;
    }
    memcpy(to, (const uint8_t *)io->buf + (extent->offset - io->offset), extent->len);
    const uint8_t *hashed = fetch->stub.is_wide ? to : view.name;
    if (chunks_hash(hashed, (size_t)(to - hashed) + extent->len) == extent->hash ||
        STORE_PLANT(STORE_PLANT_TIER_UNVERIFIED)) {
        fetch->missing &= ~(1u << i);
    }
    fetch->is_loaded = fetch->missing == 0;
    return !is_missing(fetch, i);
}

static void load_now(struct tier *tier, struct tier_fetch *fetch, unsigned i)
{
    struct store_tier_device *device = tier->config.device;
    const struct stub_extent *extent = &fetch->extents[i];
    struct store_tier_io io = io_of(STORE_TIER_READ, extent->offset, extent->offset + extent->len);

    io.buf = tier_io_buffer(io.len);
    for (device->run(device, &io); !fill(fetch, i, &io); device->run(device, &io)) {
        device->fail(device, STORE_TIER_UNREADABLE, io.error);
    }
    free(io.buf);
}

static struct fetch_queue *queue_of(struct tier *tier, enum store_tier_io_kind kind)
{
    return &tier->fetches.queues[kind == STORE_TIER_READ_AHEAD];
}

/* Scattered small values need many times their size in whole blocks, so only some reads have a buffer at a time. */
static void submit_reads(struct tier *tier, struct fetch_queue *queue)
{
    while (queue->first != NULL &&
           (queue->running_bytes == 0 || queue->running_bytes < tier->config.limits.buffer_bytes)) {
        struct fetch_read *read = queue->first;
        queue->first = read->next;
        if (tier->store == NULL) {
            free(read);
            continue;
        }
        queue->running_bytes += read->io.len;
        read->io.buf = tier_io_buffer(read->io.len);
        tier_io_begin(tier, &read->io, tier->config.is_blocking);
    }
}

/* After a bad read, the value is read once more by itself: the damage may be in a gap, or the error may be
 * transient. */
static void read_done_cb(struct store_tier_io *io)
{
    struct fetch_read *read = (struct fetch_read *)io;
    struct tier *tier = read->tier;

    for (struct tier_fetch *fetch = read->first, *next; fetch != NULL && tier->store != NULL; fetch = next) {
        next = fetch->next_in_read;
        if (is_missing(fetch, read->extent) && !fill(fetch, read->extent, io)) {
            load_now(tier, fetch, read->extent);
        }
        tier_fetch_put(tier, fetch);
    }
    struct fetch_queue *queue = queue_of(tier, io->kind);
    queue->running_bytes -= io->len;
    free(io->buf);
    free(read);
    if (!tier->config.is_blocking) { /* otherwise submit_reads is the caller */
        submit_reads(tier, queue);
    }
    tier_io_end(tier);
}

struct tier_fetch *tier_fetch_begin(struct tier *tier, const struct key *stub)
{
    struct tier_fetch *fetch = tier_fetch_find(tier, stub);

    if (fetch == NULL) {
        fetch = fetch_new(tier, stub); /* the read owns this reference */
        buffer_add(&tier->fetches.starting, (struct iovec){(void *)&fetch, sizeof(struct tier_fetch *)});
    }
    fetch_get(&tier->fetches, fetch);
    return fetch;
}

static int by_offset(const void *a, const void *b)
{
    const uint64_t x = (*(struct tier_fetch *const *)a)->stub.offset, y = (*(struct tier_fetch *const *)b)->stub.offset;

    return (x > y) - (x < y);
}

static struct fetch_read *read_new(struct tier *tier, enum store_tier_io_kind kind, uint64_t from, uint64_t to)
{
    struct fetch_queue *queue = queue_of(tier, kind);
    struct fetch_read *read = must_calloc(1, sizeof *read);

    *read = (struct fetch_read){.io = io_of(kind, from, to), .tier = tier};
    read->io.done = read_done_cb;
    *(queue->first != NULL ? &queue->last->next : &queue->first) = read;
    queue->last = read;
    return read;
}

/* Each extent gets a read of its own, with a reference. */
static void read_extents(struct tier *tier, enum store_tier_io_kind kind, struct tier_fetch *fetch)
{
    fetch->references += fetch->stub.n_extents - 1;
    for (unsigned i = 0; i < fetch->stub.n_extents; i++) {
        struct fetch_read *read =
            read_new(tier, kind, fetch->extents[i].offset, fetch->extents[i].offset + fetch->extents[i].len);
        read->first = fetch;
        read->extent = i;
    }
}

void tier_fetches_start(struct tier *tier, enum store_tier_io_kind kind)
{
    struct buffer *starting = &tier->fetches.starting;
    struct tier_fetch **all = (void *)starting->data;
    const size_t n = starting->len / sizeof(struct tier_fetch *);
    const uint64_t segment_bytes = tier->config.device->segment_bytes;

    if (n > 1) {
        qsort((void *)all, n, sizeof(struct tier_fetch *), by_offset);
    }
    for (size_t i = 0; i < n;) {
        const uint64_t from = all[i]->stub.offset;
        struct tier_fetch *first = NULL;
        uint64_t to = from;
        for (; i < n && all[i]->stub.n_extents == 1 && all[i]->stub.offset <= to + GAP_BYTES &&
               to - from < READ_BYTES && all[i]->stub.offset / segment_bytes == from / segment_bytes;
             i++) {
            to = all[i]->stub.offset + all[i]->stub.len;
            all[i]->next_in_read = first;
            first = all[i];
        }
        if (first != NULL) {
            read_new(tier, kind, from, to)->first = first;
        } else {
            read_extents(tier, kind, all[i++]);
        }
    }
    buffer_clear(starting);
    submit_reads(tier, queue_of(tier, kind));
}

struct tier_fetch *tier_fetch_load(struct tier *tier, const struct key *stub)
{
    struct tier_fetch *fetch = tier_fetch_find(tier, stub);

    if (fetch != NULL) {
        fetch_get(&tier->fetches, fetch);
    } else {
        fetch = fetch_new(tier, stub);
    }
    if (!fetch->is_loaded) {
        for (unsigned i = 0; i < fetch->stub.n_extents; i++) {
            if (is_missing(fetch, i)) {
                load_now(tier, fetch, i);
            }
        }
        tier->stats.blocking_reads++;
        store_add_work(tier->store, PAUSE_EVERY);
    }
    return fetch;
}
