/* Chooses between one shard and a coordinator (docs/internals/TRANSACTIONS.md). */
#include "cmd/lockstepd/router/internal.h"

#include "cmd/lockstepd/util/name_hash.h"
#include "store/command.h"

bool router_spans(const struct router *router, const struct group *group)
{
    return shards_have_transactions(shards_of(router->shards, group));
}

bool router_has_coordinator(const struct router *router, const struct group *group)
{
    const struct shard *first = shards_get(shards_of(router->shards, group), 0);

    return first == NULL || first->is_led;
}

/* --- Owners ------------------------------------------------------------------------------------------------------- */

struct owners {
    const struct router *router;
    const struct group *group;
    uint64_t shards;
    struct destination_keys groups;
};

unsigned router_owner(const struct router *router, const struct group *group, unsigned slot)
{
    return router->maps != NULL ? router_map_of(router, group)->owners[slot] : 0;
}

unsigned router_owner_of_key(const struct router *router, const struct group *group, struct iovec key)
{
    return router_owner(router, group, store_key_slot(group_store(router->modules[0].group), key));
}

static void key_cb(void *ctx, struct iovec key, unsigned use)
{
    struct owners *o = ctx;

    (void)use;
    o->shards |= (uint64_t)1 << router_owner_of_key(o->router, o->group, key);
    if (node_groups(o->groups.node) > 1) {
        destination_add_key(&o->groups, key);
    }
}

static struct owners find_owners(const struct router *router, const struct group *group, const struct store_request *in)
{
    struct owners o = {.router = router, .group = group, .groups.node = router->config.node};

    for (unsigned i = 0; i < in->n_watches; i++) {
        key_cb(&o, in->watches[i].key, 0);
    }
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        (void)store_command_keys(one.command, one.argv, one.argc, key_cb, &o);
    }
    return o;
}

static unsigned only_shard(const struct owners *o)
{
    const bool is_one = __builtin_popcountll(o->shards) == 1 && !o->groups.are_spread;

    return is_one ? (unsigned)__builtin_ctzll(o->shards) : ROUTER_SEVERAL_SHARDS;
}

unsigned router_shard_of(const struct router *router, const struct destination *to, const struct store_request *in)
{
    if (to->slot != STORE_SEVERAL_SLOTS) {
        return to->slot < KEY_SLOTS ? router_owner(router, to->group, to->slot) : to->shard;
    }
    const struct owners o = find_owners(router, to->group, in);
    return only_shard(&o);
}

/* --- Scripts with undeclared keys --------------------------------------------------------------------------------- */

struct iovec router_script_of(const struct store_request *one)
{
    const struct iovec *argv = one->argv;
    unsigned argc = one->argc;
    const struct store_command *command = store_command_guarded(one->command, &argv, &argc);
    const bool runs =
        command != NULL && (command->flags & COMMAND_SCRIPT) != 0 && command->keys[0].use != 0 && argc > 1;

    return runs ? argv[1] : (struct iovec){.iov_len = 0};
}

/* Returns a hash of all scripts of the request, or 0 if it has none. */
static uint32_t hash_scripts(const struct store_request *in)
{
    uint32_t hash = 0;

    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        const struct iovec script = router_script_of(&one);
        hash = script.iov_len > 0 ? (uint32_t)name_hash(script, hash) | 1 : hash;
    }
    return hash;
}

void reach_widen(struct routed *r)
{
    struct store_request in;
    struct iovec *words;

    r->input.flags |= ROUTER_COORDINATED;
    r->is_widened = true;
    r->script = 0;
    const uint32_t script = routed_read(r, &in, &words) ? hash_scripts(&in) : 0;
    if (script != 0) {
        crossings_declined(&r->queue->crossings, script);
    }
    free(words);
}

/* --- Resolving ---------------------------------------------------------------------------------------------------- */

/* Finds the shard of a request with several slots, or with a script that may cross. Returns NULL, or an error. */
static const char *inspect(struct routed *r, unsigned *shard)
{
    struct store_request in;
    struct iovec *words;
    const char *error = routed_read(r, &in, &words) ? NULL : ERROR_NO_MEMORY;

    if (error == NULL && r->input.to.slot == STORE_SEVERAL_SLOTS && (r->refused_ms == 0 || !PLANT(PLANT_SPAN_KEPT))) {
        const struct owners o = find_owners(r->queue->router, r->input.to.group, &in);
        *shard = only_shard(&o);
        error = o.groups.are_spread ? destination_spread_error(o.groups.node) : NULL;
    }
    const bool may_guess =
        error == NULL && *shard != ROUTER_SEVERAL_SHARDS && (r->input.flags & ROUTER_COORDINATED) == 0;
    const uint32_t script = may_guess && r->queue->crossings.n_added > 0 ? hash_scripts(&in) : 0;
    r->script = script != 0 && crossings_has(&r->queue->crossings, script) ? script : 0;
    if (r->script != 0 && crossings_expect(&r->queue->crossings, r->script) &&
        router_has_coordinator(r->queue->router, r->input.to.group)) {
        *shard = ROUTER_SEVERAL_SHARDS;
    }
    free(words);
    return error;
}

const char *reach_resolve(struct routed *r)
{
    const struct router *router = r->queue->router;
    struct destination *to = &r->input.to;
    const struct group *group = PLANT(PLANT_OWNERS_OF_FIRST_GROUP) ? router->modules[0].group : to->group;
    const bool spans = router_spans(router, to->group), has_several = to->slot == STORE_SEVERAL_SLOTS;
    const bool may_be_known =
        r->queue->crossings.n_added > 0 && spans && r->request != NULL && r->input.head.kind != FORWARD_PING;
    unsigned shard = to->slot < KEY_SLOTS ? router_owner(router, group, to->slot) : to->shard;
    const char *error = has_several || may_be_known ? inspect(r, &shard) : NULL;
    const bool is_coordinated =
        router->is_sharded && (shard == ROUTER_SEVERAL_SHARDS || (r->input.flags & ROUTER_COORDINATED) != 0);

    if (error != NULL) {
        return error;
    }
    if (!spans && router->is_sharded && (has_several || is_coordinated)) {
        return ERROR_SLOTS_NOT_YET;
    }
    if (is_coordinated && (r->input.flags & (ROUTER_ONE_SHARD | ROUTER_BLOCKS)) != 0) {
        r->outcome = EXEC_SEVERAL_SLOTS;
        return ERROR_CROSS_SLOTS;
    }
    r->input.head.reach = spans ? EXEC_REACH_SHARD : EXEC_REACH_SLOT;
    shard = is_coordinated ? coordinators_choose(r) : shard == ROUTER_SEVERAL_SHARDS ? 0 : shard;
    r->at_ms = shard == to->shard ? r->at_ms : 0;
    to->shard = shard;
    return NULL;
}
