#include "cmd/lockstepd/node/groups/fsm_snapshot.h"

#include <assert.h>
#include <stdlib.h>

#include "base/number.h"
#include "cmd/lockstepd/util/account.h"
#include "store/snapshot.h"
#include "store/tier.h"

static_assert((int)REPLICA_VIEW_MORE == (int)STORE_SNAPSHOT_MORE, "states are the store's");
static_assert((int)REPLICA_VIEW_DONE == (int)STORE_SNAPSHOT_DONE, "states are the store's");
static_assert((int)REPLICA_VIEW_OVERFLOW == (int)STORE_SNAPSHOT_OVERFLOW, "states are the store's");
static_assert((int)REPLICA_VIEW_BROKEN == (int)STORE_SNAPSHOT_BROKEN, "states are the store's");

/* A store that is being filled. */
struct fsm_load {
    struct fsm_snapshot *fsm;
    struct store *store;
    struct store_loader *loader;
};

/* A snapshot that is being taken. */
struct fsm_view {
    struct fsm_snapshot *fsm;
    struct store_snapshot *snapshot;
    uint64_t revision;
    uint64_t own_bytes;     /* store_snapshot_bytes when the snapshot began */
    uint64_t side_bytes;    /* the most old strings that the store keeps: an entry that needs more ends the snapshot */
    uint64_t granted_bytes; /* kept_bytes when the account last granted it */
    uint64_t short_bytes;   /* kept_bytes when the memory became short, or 0 if it is not */
};

/* A snapshot may keep 1/KEPT_PART of the memory, or KEPT_BYTES, without asking the account. */
#define KEPT_PART 64u
#define KEPT_BYTES ((uint64_t)2 * 1024 * 1024)
/* It needs no memory for a copy of what it keeps, so it leaves at most this part of the memory to other holders. */
#define LEFT_PART 16u

static uint64_t unasked_bytes(const struct fsm_snapshot *fsm)
{
    return max_u64(fsm->memory_bytes / KEPT_PART, KEPT_BYTES);
}

/* The store enforces this bound itself, at each write. Only a retry may use all that is free. */
static uint64_t side_bytes_max(const struct fsm_snapshot *fsm)
{
    const uint64_t least = unasked_bytes(fsm);
    const uint64_t most = max_u64(saturating_sub(account_free(fsm->account), least), 2 * least);

    return fsm->has_overflowed ? most : min_u64(most, STORE_SNAPSHOT_SIDE_BYTES);
}

static void *view_begin(void *ctx, struct replica_view *cut)
{
    struct fsm_snapshot *fsm = ctx;
    struct fsm_view *taken = malloc(sizeof *taken);
    struct store_view shown;

    if (taken == NULL) {
        return NULL;
    }
    *taken = (struct fsm_view){.fsm = fsm, .side_bytes = side_bytes_max(fsm)};
    taken->snapshot = store_snapshot_begin(fsm->store, taken->side_bytes);
    if (taken->snapshot == NULL) {
        free(taken);
        return NULL;
    }
    store_snapshot_view(taken->snapshot, &shown);
    *cut = (struct replica_view){shown.revision, shown.time_ms, shown.digest};
    taken->revision = shown.revision;
    taken->own_bytes = store_snapshot_bytes(taken->snapshot);
    if (fsm->taking != NULL) {
        fsm->taking(fsm->ctx);
    }
    return taken;
}

/* Returns the memory that the snapshot pins. Copies of shared trees show only as growth of the store's overhead, and
 * copies of small keys only in the snapshot's own count. */
static uint64_t kept_bytes(const struct fsm_view *taken)
{
    struct store_footprint footprint;

    store_footprint(taken->fsm->store, &footprint);
    return max_u64(footprint.pinned_bytes, saturating_sub(store_snapshot_bytes(taken->snapshot), taken->own_bytes));
}

static enum replica_view_memory view_memory(void *cut)
{
    struct fsm_view *taken = cut;
    const struct fsm_snapshot *fsm = taken->fsm;
    const uint64_t kept = kept_bytes(taken), left = min_u64(kept, fsm->memory_bytes / LEFT_PART);

    if (kept > unasked_bytes(fsm)) {
        (void)account_is_short(fsm->account); /* it measures: a paused entry may have taken much since the last tick */
    }
    /* Growth may be data that has only changed hands, or pages that are not touched yet. A refusal has measured, so the
     * second request tells how things stand. It is repeated at each call. */
    if (kept <= unasked_bytes(fsm) || account_grants(fsm->account, left, saturating_sub(kept, taken->granted_bytes))) {
        taken->granted_bytes = kept;
    } else if (!account_grants(fsm->account, left, 0)) {
        return REPLICA_VIEW_KEEPS_TOO_MUCH;
    }
    /* What the snapshot frees stays in the store's pages, so later copies may take as much without more memory. */
    const bool is_short = 2 * kept > unasked_bytes(fsm) && account_free(fsm->account) < 2 * left;
    taken->short_bytes = !is_short ? 0 : taken->short_bytes != 0 ? taken->short_bytes : kept;
    const bool is_near =
        (is_short && kept >= taken->short_bytes) || 2 * store_snapshot_pending(taken->snapshot) > taken->side_bytes;
    return is_near ? REPLICA_VIEW_KEEPS_MUCH : REPLICA_VIEW_KEEPS_LITTLE;
}

static enum replica_view_state view_step(void *cut, size_t bytes_max,
                                         void (*emit)(void *emit_ctx, const void *data, size_t len), void *emit_ctx)
{
    const struct fsm_view *taken = cut;
    struct fsm_snapshot *fsm = taken->fsm;
    const enum store_snapshot_state state = store_snapshot_step(taken->snapshot, bytes_max, emit, emit_ctx);

    fsm->has_overflowed = state == STORE_SNAPSHOT_MORE ? fsm->has_overflowed : state == STORE_SNAPSHOT_OVERFLOW;
    if (state != STORE_SNAPSHOT_DONE) {
        return state == STORE_SNAPSHOT_MORE && store_snapshot_waits(taken->snapshot) ? REPLICA_VIEW_WAITS
                                                                                     : (enum replica_view_state)state;
    }
    if (fsm->is_durable != NULL && !fsm->is_durable(fsm->ctx, taken->revision)) {
        return REPLICA_VIEW_WAITS;
    }
    return REPLICA_VIEW_DONE;
}

/* A copied tree is freed only when the snapshot reaches it, and a growing dataset looks the same. So pinned bytes speed
 * the snapshot up only when they exceed what it may keep without asking. */
static size_t view_pending(const void *cut)
{
    const struct fsm_view *taken = cut;

    return store_snapshot_pending(taken->snapshot) + saturating_sub(kept_bytes(taken), unasked_bytes(taken->fsm));
}

static void view_end(void *cut)
{
    struct fsm_view *taken = cut;

    store_snapshot_end(taken->snapshot);
    free(taken);
}

static void *load_begin(void *ctx, uint64_t stream_bytes)
{
    struct fsm_snapshot *fsm = ctx;
    struct fsm_load *load = calloc(1, sizeof *load);

    if (load == NULL || (fsm->memory_bytes != 0 && fsm->tier == NULL && stream_bytes > fsm->memory_bytes)) {
        free(load);
        return NULL;
    }
    load->fsm = fsm;
    load->store = store_new(&fsm->config);
    if (load->store == NULL) {
        free(load);
        return NULL;
    }
    if (fsm->tier != NULL) {
        struct store_tier_config tier = *fsm->tier;
        tier.is_blocking = true;
        store_tier_attach(load->store, &tier);
    }
    load->loader = store_loader_new(load->store, stream_bytes);
    if (load->loader == NULL) {
        store_free(load->store);
        free(load);
        return NULL;
    }
    return load;
}

static void load_displace(void *handle)
{
    const struct fsm_load *load = handle;

    store_displace(load->fsm->store, load->store);
}

static void drop(void *ctx)
{
    store_displace(((const struct fsm_snapshot *)ctx)->store, NULL);
}

static bool load_feed(void *handle, const void *data, size_t len)
{
    const struct fsm_load *load = handle;

    return store_loader_feed(load->loader, data, len) == STORE_OK;
}

static bool load_finish(void *handle, struct replica_view *cut)
{
    const struct fsm_load *load = handle;

    if (store_loader_finish(load->loader) != STORE_OK) {
        return false;
    }
    *cut = (struct replica_view){store_revision(load->store), store_time_ms(load->store), store_digest(load->store)};
    return true;
}

static uint64_t load_keys(const void *handle, uint64_t *total)
{
    const struct fsm_load *load = handle;

    return store_loader_keys(load->loader, total);
}

static const char *load_error(const void *handle)
{
    const struct fsm_load *load = handle;

    return store_loader_error(load->loader);
}

static void load_install(void *handle, uint64_t index)
{
    struct fsm_load *load = handle;
    const struct fsm_snapshot *fsm = load->fsm;

    store_loader_free(load->loader);
    store_replace(fsm->store, load->store);
    free(load);
    if (fsm->installed != NULL) {
        fsm->installed(fsm->ctx, index);
    }
}

static void load_abort(void *handle)
{
    struct fsm_load *load = handle;

    store_loader_free(load->loader);
    store_free(load->store);
    free(load);
}

static uint64_t dataset_bytes(void *ctx)
{
    return store_memory(((const struct fsm_snapshot *)ctx)->store);
}

static bool is_shrinking(void *ctx)
{
    const struct store *store = ((const struct fsm_snapshot *)ctx)->store;

    return store_next_deadline_ms(store) <= store_time_ms(store);
}

static uint64_t replay_bytes(void *ctx)
{
    return store_replay_bytes(((const struct fsm_snapshot *)ctx)->store);
}

struct replica_fsm_snapshots fsm_snapshot_vtable(struct fsm_snapshot *fsm)
{
    return (struct replica_fsm_snapshots){.ctx = fsm,
                                          .view_begin = view_begin,
                                          .view_step = view_step,
                                          .view_pending = view_pending,
                                          .view_memory = view_memory,
                                          .view_end = view_end,
                                          .dataset_bytes = dataset_bytes,
                                          .is_shrinking = is_shrinking,
                                          .replay_bytes = replay_bytes,
                                          .load_begin = load_begin,
                                          .load_displace = load_displace,
                                          .drop = drop,
                                          .load_feed = load_feed,
                                          .load_finish = load_finish,
                                          .load_keys = load_keys,
                                          .load_error = load_error,
                                          .load_install = load_install,
                                          .load_abort = load_abort};
}
