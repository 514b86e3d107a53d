/* A leader keeps its store equal to what it knows, so that its shard restarts without the others: the list, the hints
 * about slots, and whether the store has a table of slots at all. Nothing is queued: it compares, proposes what
 * differs, and compares again.
 *
 * The first shard's leader is the only author of the list. It changes a copy, the plan, and only once it has applied
 * the entries of earlier terms. Its commands are dropped when its term ends. So no change overwrites a newer one. */
#include "base/levels.h"
#include "cmd/lockstepd/node/shards/shards_private.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/shards/list_changes.h"
#include "consensus/plant.h"
#include "store/prefixes.h"
#include "store/recovery.h"
#include "store/settings.h"

#define RETRY_US 500000u
#define RUNS_MAX 512u /* the most runs of slots in one command */

static bool is_first(const struct shards *shards)
{
    return !shards_is_further(shards);
}

static bool recovers(const struct shards *shards)
{
    return store_is_recovering(group_store(shards_group(shards)));
}

static bool propose(struct shards *shards, const struct iovec *argv, unsigned argc)
{
    return executor_command(group_executor(shards_group(shards)), argv, argc, EXECUTOR_DROP);
}

/* True if this node leads, and has applied all entries of earlier terms. */
static bool is_ready(struct shards *shards)
{
    struct replica *replica = group_replica(shards_group(shards));
    struct directory_log *log = &shards->log;
    struct replica_info info;

    if (log->term != 0 && log->term != replica_term(replica)) {
        free(log->plan);
        *log = (struct directory_log){0};
    }
    if (!replica_is_leader(replica) || replica_feature_level(replica) < LEVEL_SHARDS) {
        return false;
    }
    if (log->term == 0) {
        replica_info(replica, &info);
        log->term = info.applied >= info.term_start_index ? info.term : 0;
        log->lacks_owners = true;
    }
    return log->term != 0;
}

/* --- The list ----------------------------------------------------------------------------------------------------- */

struct list_command {
    struct iovec argv[2 + 3 * (STORE_SHARDS_MAX + 1)];
    unsigned argc;
    char head[SHARD_HEAD_BYTES];
    char names[STORE_SHARDS_MAX][SHARD_SETTING_NAME_BYTES];
    char rows[STORE_SHARDS_MAX][SHARD_ROW_BYTES];
};

static void add_setting(struct list_command *c, const char *name, const char *value)
{
    c->argv[c->argc++] = arg_of(name);
    c->argv[c->argc++] = arg_of("text");
    c->argv[c->argc++] = arg_of(value);
}

/* Adds all rows to the command, with an empty value for those that only the store has. Returns true if any row differs
 * from the store's. */
static bool add_rows(struct list_command *c, const struct shard_list *list, const struct store *store)
{
    bool differs = false;

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        struct store_setting stored = {.value = arg_of("")};
        shard_setting_name(i, c->names[i]);
        const bool is_stored = store_setting_find(store, c->names[i], &stored);
        if (shard_row_format(&list->rows[i], c->rows[i]) > 0 || is_stored) {
            add_setting(c, c->names[i], c->rows[i]);
            differs = differs || !arg_equal(is_stored ? stored.value : arg_of(""), arg_of(c->rows[i]));
        }
    }
    return differs;
}

/* Updates the plan with the members that the shards have reported. */
static void update_plan(struct shard_list *plan, const struct shard_list *known)
{
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        struct shard_row *row = &plan->rows[i];
        const struct shard_row *from = &known->rows[i];
        if (row->since != 0 && row->since == from->since &&
            memcmp(row->shard.uuid, from->shard.uuid, sizeof row->shard.uuid) == 0) {
            memcpy(row->shard.members, from->shard.members, sizeof row->shard.members);
            row->shard.n_members = from->shard.n_members;
        }
    }
}

/* Returns the plan, which is created if necessary, or NULL if memory runs out. */
static struct shard_list *open_plan(struct shards *shards)
{
    struct directory_log *log = &shards->log;

    if (log->plan == NULL && directory_open(shards) && (log->plan = malloc(sizeof *log->plan)) != NULL) {
        directory_follow(shards);
        *log->plan = shards->directory->list;
        /* The store may hold another cluster's list, from a backup. Continue from the higher version. */
        const uint64_t stored = shard_list_stored_version(group_store(shards_group(shards)));
        log->plan->version = stored > log->plan->version ? stored : log->plan->version;
        memcpy(log->plan->first, shards_uuid(shards), sizeof log->plan->first);
    }
    return log->plan;
}

/* Proposes the list, or returns true if the store already has it. Only one command is in flight at a time, unless it
 * seems to be lost. */
static bool write_list(struct shards *shards, struct shard_list *list)
{
    struct directory_log *log = &shards->log;
    const struct store *store = group_store(shards_group(shards));
    const uint64_t stored = shard_list_stored_version(store), now_us = group_now_us(shards_group(shards));
    struct list_command *c = stored < log->version && now_us < log->retry_us ? NULL : malloc(sizeof *c);

    if (c == NULL) {
        return false;
    }
    c->argv[0] = arg_of(STORE_SETTINGS_COMMAND);
    c->argv[1] = arg_of("always");
    c->argc = 2;
    const bool is_stored = !add_rows(c, list, store) && stored >= list->version;
    if (!is_stored) {
        list->version += list == log->plan ? 1 : 0;
        (void)shard_list_format_head(list, c->head);
        add_setting(c, SHARD_LIST_SETTING, c->head);
        log->version = list->version;
        log->retry_us = now_us + RETRY_US;
        (void)propose(shards, c->argv, c->argc);
    }
    free(c);
    return is_stored;
}

/* --- The table of slots ------------------------------------------------------------------------------------------- */

static bool owns_all_slots(const struct store *store)
{
    bool owns = store_move(store)->stage == STORE_MOVE_NONE;

    for (unsigned slot = 0; owns && slot < KEY_SLOTS; slot = store_slot_run_end(store, slot)) {
        owns = store_slot_state(store, slot) == STORE_SLOT_OPEN;
    }
    return owns;
}

static bool has_copied_state(struct group *group)
{
    return store_setting_find(group_store(group), STORE_SHARED_VERSION_SETTING, &(struct store_setting){0});
}

/* True if a new shard's group has all that it needs to serve, such as the users. The first group joins last: from then
 * on the shard takes clients, and a group without a table would accept keys of any slot. The options come through the
 * first group, and consumers need the change feed from the join on. */
static bool may_join(const struct shards *shards)
{
    struct group *group = shards_group(shards), *first = shards_group(shards->first);

    for (const struct shards *at = shards->next; at != NULL && shards_has_list(shards); at = at->next) {
        if (!store_is_sharded(group_store(shards_group(at)))) {
            return false;
        }
    }
    return has_copied_state(group) &&
           (group == first || (has_copied_state(first) && cluster_options_are_in(first, group))) &&
           (shards->first->next == NULL || store_prefixes_digest(group_store(group)) != 0);
}

/* Proposes to add or remove the store's slot table, as the list requires. Returns true if no change is needed. A group
 * of the first shard may still have the table of an earlier list, with other prefixes; moves fail until it is
 * replaced. */
static bool write_table(struct shards *shards, const struct shard_list *list)
{
    const struct store *store = group_store(shards_group(shards));
    const unsigned own = shard_list_find(list, shards_uuid(shards));
    const uint64_t now_us = group_now_us(shards_group(shards));
    const bool is_outdated = own == SHARD_UNLISTED || !together_equal(store_together(store), &list->together);
    char number[12], together[TOGETHER_TEXT_BYTES];
    struct iovec argv[4] = {arg_of(STORE_SLOTS_COMMAND)};
    unsigned argc = 2;

    if (store_is_sharded(store) ? !is_outdated || !is_first(shards) : own == SHARD_UNLISTED) {
        return true;
    }
    if (store_is_sharded(store)) {
        if (!owns_all_slots(store)) {
            return false;
        }
        argv[1] = arg_of("only");
    } else if (own == 0 && (shards_has_list(shards) || store_prefixes_digest(store) != 0)) {
        argv[1] = arg_of("first"); /* after the first prefixes, which a store with a table would refuse */
    } else if (may_join(shards)) {
        (void)snprintf(number, sizeof number, "%u", own);
        argv[1] = arg_of("join");
        argv[argc++] = arg_of(number);
    } else {
        return false;
    }
    if (!store_is_sharded(store) && together_format(&list->together, together) > 0) {
        argv[argc++] = arg_of(together);
    }
    if (now_us >= shards->log.table_retry_us) {
        shards->log.table_retry_us = now_us + RETRY_US;
        (void)propose(shards, argv, argc);
    }
    return false;
}

struct learn_command {
    struct iovec argv[2 + 3 * RUNS_MAX];
    struct {
        char owner[12], epoch[24], slots[24];
    } runs[RUNS_MAX];
};

/* True if the directory has newer information than the store about this slot of another shard. */
static bool is_news(const struct shards *shards, unsigned slot)
{
    const struct directory *d = shards->directory;
    struct store_slot stored;

    store_slot(group_store(shards_group(shards)), slot, &stored);
    return stored.state == STORE_SLOT_AWAY && d->epochs[slot] > stored.epoch && d->owners[slot] != shards->own;
}

/* Proposes the hints about slot owners that the store lacks. Returns true if it already has all of them. */
static bool write_owners(struct shards *shards)
{
    const struct directory *d = shards->directory;
    struct learn_command *c = malloc(sizeof *c);
    unsigned n = 0;

    if (c == NULL) {
        return false;
    }
    c->argv[0] = arg_of(STORE_SLOTS_COMMAND);
    c->argv[1] = arg_of("learn");
    for (unsigned slot = 0; slot < KEY_SLOTS && n < RUNS_MAX; slot++) {
        const unsigned first = slot;
        slot = shards_run_end(shards, first) - 1;
        if (!is_news(shards, slot)) {
            continue;
        }
        while (slot + 1 < KEY_SLOTS && d->epochs[slot + 1] == d->epochs[first] &&
               d->owners[slot + 1] == d->owners[first] && is_news(shards, slot + 1)) {
            slot = shards_run_end(shards, slot + 1) - 1;
        }
        (void)snprintf(c->runs[n].owner, sizeof c->runs[n].owner, "%u", d->owners[first]);
        (void)snprintf(c->runs[n].epoch, sizeof c->runs[n].epoch, "%" PRIu64, d->epochs[first]);
        (void)snprintf(c->runs[n].slots, sizeof c->runs[n].slots, "%u-%u", first, slot);
        c->argv[2 + 3 * n] = arg_of(c->runs[n].owner);
        c->argv[3 + 3 * n] = arg_of(c->runs[n].epoch);
        c->argv[4 + 3 * n] = arg_of(c->runs[n].slots);
        n++;
    }
    if (n > 0) {
        (void)propose(shards, c->argv, 2 + 3 * n);
    }
    free(c);
    return n == 0;
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

void directory_log_write(struct shards *shards)
{
    struct directory_log *log = &shards->log;

    log->is_due = log->is_complete = false;
    if (shards->directory == NULL || (shards->directory->list.version == 0 && log->plan == NULL) || !is_ready(shards)) {
        return;
    }
    if (!shards_has_list(shards)) { /* an outdated list could add or remove a slot table needlessly */
        log->is_complete =
            group_is_current(shards_group(shards->first)) && write_table(shards, &shards->directory->list);
        return;
    }
    /* While it recovers, the first shard may still learn of a newer list. */
    const bool is_author = is_first(shards) && (!recovers(shards) || log->plan != NULL);
    struct shard_list *list = is_author ? open_plan(shards) : &shards->directory->list;
    if (list == NULL || (list->version == 0 && list->rows[0].since == 0)) {
        return;
    }
    if (list == log->plan) {
        update_plan(list, &shards->directory->list);
    }
    /* Log the list before the slot table: a table without a list would never be removed. */
    const bool has_list = write_list(shards, list);
    log->is_complete = write_table(shards, list) && has_list;
    log->table_retry_us = log->is_complete ? 0 : log->table_retry_us;
}

void directory_log_tick(struct shards *shards)
{
    struct directory_log *log = &shards->log;

    if (!is_ready(shards)) {
        return;
    }
    log->is_due = log->is_due || !log->is_complete;
    if (log->lacks_owners && shards->own != SHARD_UNLISTED && shards_are_on(shards) && !recovers(shards)) {
        log->lacks_owners = !write_owners(shards);
    }
}

/* --- Changing the list -------------------------------------------------------------------------------------------- */

static const char *check_author(struct shards *shards)
{
    struct group *group = shards_group(shards);

    if (!is_first(shards)) {
        return "ERR only the first shard changes the list of shards";
    }
    assert(shards_has_list(shards));
    if (replica_is_leader(group_replica(group)) && replica_feature_level(group_replica(group)) < LEVEL_SHARDS) {
        return "ERR shards need feature level 8: upgrade all nodes, then run lockstep upgrade";
    }
    if (shards->is_stopped || !is_ready(shards)) {
        return ERROR_LEADER_NOT_READY;
    }
    return open_plan(shards) != NULL ? NULL : ERROR_NO_MEMORY;
}

static const char *check_row(const struct shard_list *plan, const struct shard *shard)
{
    if (shard->number >= STORE_SHARDS_MAX || !shard_is_valid(shard)) {
        return "ERR the number, the name or a member of the shard is not valid";
    }
    const bool is_first_uuid = memcmp(shard->uuid, plan->first, sizeof plan->first) == 0;
    if (!shard_uuid_same_cluster(shard->uuid, plan->first) || is_first_uuid != (shard->number == 0) ||
        (!is_first_uuid && !shard_uuid_is_further(shard->uuid))) {
        return "ERR these nodes were not started as a shard of this cluster: start them with empty directories and "
               "--shard-of";
    }
    if (!is_first_uuid && strcmp(shard->name, SHARD_FIRST_NAME) == 0) {
        return "ERR another shard has this name";
    }
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        const struct shard *other = &plan->rows[i].shard;
        if (plan->rows[i].since == 0) {
            continue;
        }
        if ((i == shard->number) != (memcmp(other->uuid, shard->uuid, sizeof other->uuid) == 0)) {
            return i == shard->number ? ERROR_TRYAGAIN /* another shard is being added with this number */
                                      : "ERR these nodes are a shard of the cluster already";
        }
        if (i != shard->number && strcmp(other->name, shard->name) == 0) {
            return "ERR another shard has this name";
        }
    }
    return NULL;
}

static void put_row(struct shard_list *plan, const struct shard *shard)
{
    struct shard_row *row = &plan->rows[shard->number];

    row->since = row->since != 0 ? row->since : plan->version + 1;
    row->shard = *shard;
}

static void plan_changed(struct shards *shards)
{
    shards->log.is_due = true;
    executor_schedule(group_executor(shards_group(shards)));
}

static bool has_setting(struct shards *shards, const char *name)
{
    return store_setting_find(group_store(shards_group(shards)), name, &(struct store_setting){0});
}

const char *shards_allow_group(struct shards *shards, const char *name)
{
    struct directory_log *log = &shards->log;
    char setting[sizeof log->addition];
    static_assert(sizeof ADDITION_SETTING_PREFIX + CONFIG_REGION_MAX <= sizeof setting, "the name is not cut");

    if (replica_feature_level(group_replica(shards_group(shards))) < LEVEL_SHARDS) {
        return NULL;
    }
    if (shards->is_stopped || !is_ready(shards)) {
        return ERROR_LEADER_NOT_READY;
    }
    directory_follow(shards);
    if (log->plan != NULL && log->plan->rows[0].since != 0 && (log->is_due || !log->is_complete)) {
        return ERROR_TRYAGAIN; /* the caller does not know all shards yet */
    }
    (void)snprintf(setting, sizeof setting, ADDITION_SETTING_PREFIX "%s", name);
    if (!has_setting(shards, setting)) {
        memcpy(log->addition, setting, sizeof setting);
    }
    return NULL;
}

static const char adding_error[] = "ERR a group is being added: first run `lockstep group add` again";

/* True if this node lacks a recorded group. A new shard would lack it, too, and its slot owners are unknown here. */
static bool lacks_group(struct shards *shards)
{
    return (shards->log.addition[0] != '\0' && !has_setting(shards, shards->log.addition)) ||
           addition_find(shards->node, &(struct addition){.source = 0});
}

static const char *check_together(const struct shards *shards, const struct together *together)
{
    const struct shard_list *plan = shards->log.plan;

    for (const struct shards *at = shards; at != NULL; at = at->next) {
        if (replica_feature_level(group_replica(shards_group(at))) < LEVEL_TOGETHER) {
            return TOGETHER_NEEDS_LEVEL;
        }
    }
    return plan->rows[0].since == 0 || together_equal(&plan->together, together) ? NULL : SHARD_TOGETHER_IS_FIXED;
}

const char *shards_put(struct shards *shards, const struct shard *shard)
{
    return shards_put_together(shards, shard, &(struct together){0});
}

const char *shards_put_together(struct shards *shards, const struct shard *shard, const struct together *together)
{
    const char *error = recovers(shards) ? ERROR_LEADER_NOT_READY : check_author(shards);
    struct shard_list *plan = shards->log.plan;

    error = error != NULL ? error : check_row(plan, shard);
    error = error != NULL || together->n == 0 ? error : check_together(shards, together);
    if (error != NULL) {
        return error;
    }
    if (plan->rows[shard->number].since == 0 && lacks_group(shards)) {
        return adding_error;
    }
    if (plan->rows[0].since == 0 && shard->number != 0) {
        struct shard first = {.name = SHARD_FIRST_NAME};
        memcpy(first.uuid, plan->first, sizeof first.uuid);
        directory_own_members(shards, &first);
        if (!shard_is_valid(&first)) {
            return "ERR a member of the first shard has no valid address";
        }
        if (address_is_wildcard(first.members[0].host) && !address_is_loopback(shard->members[0].host)) {
            return "ERR the first shard has no address at which others can reach it: run lockstep member address";
        }
        put_row(plan, &first);
        plan->together = *together;
    }
    put_row(plan, shard);
    plan_changed(shards);
    return NULL;
}

static bool is_led_in_any_group(const struct shards *shards, unsigned number)
{
    bool is_led = false;

    for (const struct shards *at = shards; at != NULL; at = at->next) {
        is_led = is_led || (shards_get(at, number) != NULL && shards_get(at, number)->is_led);
    }
    return is_led;
}

const char *shards_replace(struct shards *shards, const uint8_t lost[16], const struct shard *shard)
{
    const char *error = check_author(shards);
    struct shard_list *plan = shards->log.plan;

    if (error != NULL || shard_list_find(plan, shard->uuid) != SHARD_UNLISTED) {
        return error;
    }
    const unsigned number = shard_list_find(plan, lost);
    if (replica_feature_level(group_replica(shards_group(shards))) < LEVEL_RECOVERY) {
        return "ERR a recovery needs feature level 9: run lockstep upgrade";
    }
    if (number == 0 || number == SHARD_UNLISTED) {
        return "ERR no further shard has this uuid: it may have been removed or recovered meanwhile";
    }
    if (!shard_is_valid(shard) || memcmp(lost, shard->uuid, SHARD_KEPT_BYTES) != 0) {
        return "ERR the new uuid or a member of the shard is not valid";
    }
    if (is_led_in_any_group(shards, number)) {
        return "ERR the shard is not lost: it has a leader";
    }
    struct shard *listed = &plan->rows[number].shard;
    memcpy(listed->uuid, shard->uuid, sizeof listed->uuid);
    memcpy(listed->members, shard->members, sizeof listed->members);
    listed->n_members = shard->n_members;
    plan_changed(shards);
    return NULL;
}

static bool has_slots(const struct shards *shards, unsigned number)
{
    const struct store *store = group_store(shards_group(shards));
    const struct store_move *move = store_is_sharded(store) ? store_move(store) : NULL;
    bool has = move != NULL && move->stage != STORE_MOVE_NONE && (move->source == number || move->target == number);

    for (unsigned slot = 0; !has && slot < KEY_SLOTS; slot++) {
        has = shards_owner(shards, slot, NULL) == number;
    }
    return has;
}

const char *shards_retire(struct shards *shards, unsigned number)
{
    const char *error = recovers(shards) ? ERROR_LEADER_NOT_READY : check_author(shards);
    struct shard_list *plan = shards->log.plan;
    bool is_alone = true;

    if (error != NULL) {
        return error;
    }
    if (number == 0 || number >= STORE_SHARDS_MAX) {
        return "ERR the first shard can't be removed";
    }
    if (lacks_group(shards)) {
        return adding_error;
    }
    for (const struct shards *at = shards; at != NULL; at = at->next) {
        if (has_slots(at, number) && (at == shards || !PLANT(PLANT_RETIRE_EARLY))) {
            return "ERR the shard still owns slots, or takes part in a move";
        }
    }
    plan->rows[number] = (struct shard_row){0};
    for (unsigned i = 1; i < STORE_SHARDS_MAX; i++) {
        is_alone = is_alone && plan->rows[i].since == 0;
    }
    if (is_alone) {
        plan->rows[0] = (struct shard_row){0};
        plan->together.n = 0;
    }
    plan_changed(shards);
    return NULL;
}

const struct shard_list *shards_list(const struct shards *shards)
{
    return shards->first->own != SHARD_UNLISTED ? &shards->first->directory->list : NULL;
}
