#include "store/commands/growth_notes.h"

#include "store/keyspace/key.h"
#include "store/keyspace/keyspace.h"

/* More than any value has. */
#define ANY_BYTES (UINT64_C(1) << 40)

static bool matters(const struct store_growth *g, const struct noted *value)
{
    return value->entry > g->settled;
}

static uint64_t hash_of(const struct store_growth *g, unsigned database, struct iovec name)
{
    return store_key_hash(g->store, name) + database * UINT64_C(0x9e3779b97f4a7c15);
}

/* The largest size among the notes that were dropped from this bucket, if their writes may still be pending. */
static uint64_t forgotten_at(const struct store_growth *g, const struct noted *bucket)
{
    return bucket->forgotten_entry > g->settled ? bucket->forgotten : 0;
}

static struct size size_in(const struct store_growth *g, unsigned database, struct iovec name)
{
    const uint64_t hash = hash_of(g, database, name);
    const struct noted *value = &g->values[hash % VALUES];
    if (matters(g, value) && value->hash == hash) {
        return value->size;
    }
    const struct key *key = keyspace_find_header(g->store, database, name);
    const uint64_t bytes = key != NULL ? keyspace_value_bytes(g->store, key) : 0;
    const uint64_t stored = key != NULL && key_is_encoded(key) ? key_stored_bytes(key) : bytes;
    const uint64_t forgotten = forgotten_at(g, value);
    const uint64_t changed = larger(forgotten, STORE_GROWTH_PLAIN_BYTES);
    const bool has_scores = key != NULL && key_type(key) == KEYSPACE_ZSET;
    return (struct size){.counted = forgotten > 0 ? 0 : stored,
                         .most = larger(larger(bytes, stored), changed),
                         .scored = larger(has_scores ? bytes : SCORED_TIMES * bytes, SCORED_TIMES * changed)};
}

static struct size size_at(const struct store_growth *g, unsigned database, struct iovec name)
{
    if (g->knows_no_values) {
        return without_scores(g->swapping <= g->settled ? size_in(g, database, name).counted : 0, ANY_BYTES);
    }
    if (g->swapping <= g->settled) {
        return size_in(g, database, name);
    }
    /* A SWAPDB is pending, so the value may come from any database. */
    struct size size = {0};
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        const struct size other = size_in(g, i, name);
        size.most = larger(size.most, other.most);
        size.scored = larger(size.scored, other.scored);
    }
    return size;
}

struct size notes_size_of(const struct store_growth *g, struct iovec name)
{
    return size_at(g, g->database, name);
}

void notes_put(struct store_growth *g, unsigned what, struct iovec name, struct size size)
{
    const uint64_t hash = hash_of(g, what, name);
    const uint64_t bucket = hash % VALUES;
    struct noted *value = &g->values[bucket];
    if (!g->changed[bucket]) {
        g->changed[bucket] = true;
        g->changes[g->n_changes++] = (struct change){bucket, *value};
    }
    if (matters(g, value) && value->hash != hash) {
        value->forgotten = larger(forgotten_at(g, value), value->size.most);
        value->forgotten_entry = value->entry;
    }
    value->hash = hash;
    value->entry = g->entry;
    value->size =
        (struct size){.counted = sum(size.counted, 0), .most = sum(size.most, 0), .scored = sum(size.scored, 0)};
}

void notes_change(struct store_growth *g, unsigned database, struct iovec name, struct size before, struct size after)
{
    after.most = larger(after.most, before.most);
    after.scored = larger(after.scored, before.scored);
    notes_put(g, database, name, after);
}

void notes_set_size(struct store_growth *g, unsigned database, struct iovec name, struct size size)
{
    notes_change(g, database, name, size_at(g, database, name), size);
}

void notes_set(struct store_growth *g, struct iovec name, uint64_t bytes)
{
    notes_set_size(g, g->database, name, without_scores(bytes, bytes));
}

void notes_add(struct store_growth *g, struct iovec name, uint64_t more)
{
    const struct size before = notes_size_of(g, name);
    notes_change(g, g->database, name, before, without_scores(before.most + more, before.most + more));
}

void notes_replace(struct store_growth *g, unsigned database, struct iovec name, struct size size)
{
    notes_set_size(g, database, name, size);
    g->replacing = g->entry;
    if (size.most > STORE_GROWTH_PLAIN_BYTES) {
        notes_put(g, OF_GROUPS + database, name, (struct size){.most = STREAM_REPLACED});
    }
}

struct size notes_get(const struct store_growth *g, unsigned what, struct iovec name)
{
    const uint64_t hash = hash_of(g, what + g->database, name);
    const struct noted *value = &g->values[hash % VALUES];
    return matters(g, value) && value->hash == hash ? value->size : (struct size){0};
}

bool notes_may_be_lost(const struct store_growth *g, unsigned what, struct iovec name)
{
    return forgotten_at(g, &g->values[hash_of(g, what + g->database, name) % VALUES]) > 0;
}

const struct key *growth_key(const struct store_growth *g, struct iovec name, bool *is_unknown)
{
    const struct key *key = keyspace_find_in(g->store, g->database, name);
    const bool is_changing = key != NULL && keyspace_is_changing(g->store, key);
    *is_unknown = is_changing || g->knows_no_values || g->swapping > g->settled || g->replacing > g->settled;
    return is_changing ? NULL : key;
}

static uint64_t rough_bytes(const struct store_growth *g, struct iovec name)
{
    return g->rough > g->settled ? notes_get(g, OF_ROUGH, name).counted : 0;
}

static void note_rough(struct store_growth *g, unsigned database, struct iovec name, uint64_t more)
{
    notes_put(g, OF_ROUGH + database, name, (struct size){.counted = rough_bytes(g, name) + more});
    g->rough = g->entry;
}

uint64_t notes_pass_rough(struct store_growth *g, struct iovec from, unsigned database, struct iovec to)
{
    const uint64_t bytes = rough_bytes(g, from);
    if (bytes > 0) {
        note_rough(g, database, to, bytes);
    }
    return bytes;
}

uint64_t growth_most(const struct store_growth *g, struct iovec name)
{
    return sum(notes_size_of(g, name).most, rough_bytes(g, name));
}

uint64_t growth_add(struct store_growth *g, struct iovec name, uint64_t more)
{
    notes_add(g, name, more);
    return KEYSPACE_KEY_BYTES + name.iov_len + more;
}

uint64_t growth_add_rough(struct store_growth *g, struct iovec name, uint64_t more)
{
    note_rough(g, g->database, name, more);
    g->is_rough = true;
    return KEYSPACE_KEY_BYTES + name.iov_len + more;
}

struct growth_note growth_note_of(const struct store_growth *g, struct iovec name)
{
    const struct size size = notes_get(g, OF_TYPE, name);
    return (struct growth_note){size.counted, size.scored};
}

void growth_note_keep(struct store_growth *g, struct iovec name, struct growth_note kept)
{
    const struct growth_note old = growth_note_of(g, name);
    notes_put(g, OF_TYPE + g->database, name,
              (struct size){.counted = larger(old.first, kept.first), .scored = larger(old.second, kept.second)});
}

void notes_begin(struct store_growth *g)
{
    while (g->n_changes > 0) {
        g->changed[g->changes[--g->n_changes].bucket] = false;
    }
    g->relying_before = g->relying;
}

void store_growth_measured(struct store_growth *g)
{
    for (unsigned i = 0; i < g->n_changes; i++) {
        struct size *size = &g->values[g->changes[i].bucket].size;
        size->counted = size->most > 0 ? 0 : size->counted; /* OF_ROUGH and OF_TYPE have no `most` */
    }
}

void store_growth_refused(struct store_growth *g)
{
    for (unsigned i = 0; i < g->n_changes; i++) {
        g->values[g->changes[i].bucket] = g->changes[i].before;
    }
    g->relying = g->relying_before;
}
