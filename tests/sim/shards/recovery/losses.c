#include "tests/sim/shards/recovery/losses.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_succession.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/shards/list_changes.h"
#include "store/prefixes.h"
#include "store/settings.h"
#include "store/succession.h"
#include "tests/sim/shards/recovery/rebuild.h"
#include "tests/sim/shards/sharded.h"

#define POLL_US 50000u
#define AIM_US 600000u

static struct sim_cluster *cluster_of(const struct loss *loss, unsigned group)
{
    return &loss->sharded->clusters[group * loss->sharded->n_shards + loss->number];
}

static unsigned count_pending(const struct sharded *s)
{
    unsigned n = 0;

    for (unsigned i = 0; i < s->n_shards; i++) {
        n += s->losses.of[i].stage != LOSS_NONE;
    }
    return n;
}

/* --- The loss ----------------------------------------------------------------------------------------------------- */

void losses_back_up(struct sharded *s, unsigned shard)
{
    struct loss *loss = &s->losses.of[shard];

    sim_world_log(&s->world, "shard %u is backed up", shard);
    loss->backup_us = s->world.now_us;
    for (unsigned k = 0; k < s->n_groups; k++) {
        store_free(loss->backups[k]);
        loss->backups[k] = rebuild_copy(cluster_of(loss, k), cluster_of(loss, k)->witness.store);
    }
}

/* Only the shard's own slots may fall back, and no further than to its copy. A slot that is given, and not open yet,
 * is whole at both ends of its move, so it takes two losses to lose it. */
static void excuse_slots(const struct loss *loss, uint64_t copy_us)
{
    struct sharded *s = loss->sharded;

    for (unsigned i = 0; i < s->tags.n; i++) {
        const struct tag *tag = &s->tags.of[i];
        struct marker *marker = &s->losses.markers[i];
        const unsigned owner = s->owners.of[tag->group][tag->slot];
        if (owner == loss->number) { /* a copy from before an earlier loss is of another history */
            markers_excuse(marker, copy_us > marker->excused_us ? markers_read(loss->copies[tag->group], tag) : 0);
        } else if (owner == NO_OWNER && count_pending(s) > 0) {
            markers_excuse(marker, 0);
        }
    }
}

void losses_inflict(struct sharded *s, unsigned shard, enum loss_copy copy, uint64_t delay_us)
{
    static const char *const names[] = {"a survivor", "a backup", "nothing"};
    struct loss *loss = &s->losses.of[shard];

    sim_world_log(&s->world, "shard %u is lost, and %s is left", shard, names[copy]);
    for (struct process *p = &s->processes[shard * s->n_nodes]; p < &s->processes[(shard + 1) * s->n_nodes]; p++) {
        sim_node_crash(p->groups[0].node);
        p->is_lost = true;
    }
    for (unsigned k = 0; k < s->n_groups; k++) {
        struct store *sources[] = {cluster_of(loss, k)->witness.store, loss->backups[k], NULL};
        store_free(loss->copies[k]);
        loss->copies[k] = rebuild_copy(cluster_of(loss, k), sources[copy]);
    }
    excuse_slots(loss, copy == LOSS_BACKUP ? loss->backup_us : s->world.now_us);
    for (unsigned k = 0; k < s->n_groups; k++) {
        owners_lose(s, k * s->n_shards + shard);
    }
    loss->stage = LOSS_DOWN;
    sim_world_after(&s->world, &loss->step, delay_us);
}

/* --- The operator ------------------------------------------------------------------------------------------------- */

static bool answers(const struct process *p)
{
    return p != NULL && p->is_up && !process_is_paused(p) && !shards_is_outside(p->shards);
}

/* The newest list of the other shards. False: no node has one yet. */
static bool find_list(struct loss *loss)
{
    const struct sharded *s = loss->sharded;
    const struct shard_list *newest = NULL;

    for (unsigned i = 0; i < s->network.n; i++) {
        const struct shard_list *list = answers(&s->processes[i]) ? shards_list(s->processes[i].shards) : NULL;
        newest = list != NULL && (newest == NULL || list->version > newest->version) ? list : newest;
    }
    if (newest == NULL || newest->rows[loss->number].since == 0) {
        return false;
    }
    *loss->list = *newest;
    return true;
}

static void confirm_cb(void *ctx)
{
    confirmation_give(((struct process *)ctx)->shards);
}

/* The first shard is lost, and all others have restarted. So `lockstep shard recover` asks for `shard confirm`. */
static void confirm_witness(struct sharded *s)
{
    for (struct process *p = s->processes; p < s->processes + s->network.n; p++) {
        if (p->is_up && !process_is_paused(p) && confirmation_is_overdue(p->shards)) {
            process_event(p, confirm_cb, p);
            return;
        }
    }
}

static struct shard_row new_row(const struct loss *loss)
{
    struct shard_row row = loss->list->rows[loss->number];

    memcpy(row.shard.uuid, loss->uuid, sizeof row.shard.uuid);
    for (unsigned i = 0; i < row.shard.n_members; i++) {
        row.shard.members[i].redirect_port = 0;
    }
    return row;
}

static void replace_cb(void *ctx)
{
    struct loss *loss = ctx;
    const struct shard_row row = new_row(loss);
    const char *error =
        shards_replace(sharded_leader(loss->sharded, 0)->shards, loss->list->rows[loss->number].shard.uuid, &row.shard);

    sim_world_log(&loss->sharded->world, "shard %u is replaced: %s", loss->number, error != NULL ? error : "begun");
    loss->stage = error != NULL ? LOSS_DOWN : loss->stage; /* the operator runs the command again */
}

/* By what the first shard has committed. */
static bool is_listed(const struct loss *loss)
{
    char name[SHARD_SETTING_NAME_BYTES];
    struct store_setting setting;
    struct shard_row row;

    shard_setting_name(loss->number, name);
    return store_setting_find(sharded_store(loss->sharded, 0), name, &setting) &&
           shard_row_parse(&row, setting.value) && memcmp(row.shard.uuid, loss->uuid, sizeof loss->uuid) == 0;
}

static void rebuild(struct loss *loss)
{
    static char list[SHARD_LIST_BYTES];
    struct sharded *s = loss->sharded;
    const unsigned founder = (unsigned)sim_random_below(&s->losses.random, s->n_nodes);
    const struct shard_row row = new_row(loss);
    char text[SHARD_ROW_BYTES];
    uint8_t uuid[16];

    sim_world_log(&s->world, "shard %u begins again at its node %u", loss->number, founder + 1);
    (void)shard_list_format(loss->list, list);
    (void)shard_row_format(&row, text);
    for (unsigned k = 0; k < s->n_groups; k++) {
        const struct shard_succession succession = {.number = loss->number,
                                                    .list = k == 0 ? list : NULL,
                                                    .row = text,
                                                    .now_ms = SIM_EPOCH_MS + s->world.now_us / 1000};
        struct store *store = loss->copies[k];
        const bool is_begun = shard_succession_begin(store, &succession) &&
                              (store_prefixes_digest(store) == 0 || store_succession_freeze(store));
        assert(is_begun);
        memcpy(uuid, cluster_of(loss, k)->nodes[0].group->uuid, sizeof uuid);
        uuid[NETWORK_LIFE_BYTE] = loss->uuid[NETWORK_LIFE_BYTE];
        owners_unwatch(s, k * s->n_shards + loss->number);
        rebuild_group(cluster_of(loss, k), founder, store, uuid);
        owners_watch(s, k * s->n_shards + loss->number);
    }
    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->processes[loss->number * s->n_nodes + i].is_lost = false;
        sim_cluster_restart_later(cluster_of(loss, 0), i, sim_random_below(&s->losses.random, 100000));
    }
}

static bool has_resumed(const struct loss *loss)
{
    for (unsigned k = 0; k < loss->sharded->n_groups; k++) {
        if (store_is_recovering(cluster_of(loss, k)->witness.store)) {
            return false;
        }
    }
    return true;
}

static void step_fire_cb(struct sim_task *task)
{
    struct loss *loss = task->data;
    struct sharded *s = loss->sharded;

    sim_world_after(&s->world, task, POLL_US);
    if (loss->stage == LOSS_DOWN && find_list(loss)) {
        memcpy(loss->uuid, cluster_of(loss, 0)->nodes[0].group->uuid, sizeof loss->uuid);
        loss->uuid[NETWORK_LIFE_BYTE]++;
        loss->stage = LOSS_REPLACING;
    } else if (loss->stage == LOSS_DOWN && loss->number == 0) {
        confirm_witness(s);
    } else if (loss->stage == LOSS_REPLACING && (loss->number == 0 || is_listed(loss))) {
        rebuild(loss);
        loss->stage = LOSS_RECONCILING;
    } else if (loss->stage == LOSS_REPLACING && answers(sharded_leader(s, 0))) {
        process_event(sharded_leader(s, 0), replace_cb, loss);
    } else if (loss->stage == LOSS_RECONCILING && has_resumed(loss)) {
        loss->stage = LOSS_NONE;
        s->losses.recovered++;
        sim_world_cancel(&s->world, task);
    } else if (loss->stage == LOSS_RECONCILING && !is_listed(loss)) {
        losses_inflict(s, loss->number, LOSS_SURVIVOR, 0); /* the new row was lost with the first shard */
    }
}

/* --- Random losses ------------------------------------------------------------------------------------------------ */

/* Looks at one group. If it is handing slots over, returns one end of that move; else n_shards. */
static unsigned find_moving(struct sharded *s)
{
    const unsigned i = (unsigned)sim_random_below(&s->losses.random, s->n_clusters);
    const enum store_move_stage stage = s->owners.shards[i].stage;

    if (stage != STORE_MOVE_GIVEN && stage != STORE_MOVE_READY) {
        return s->n_shards;
    }
    const struct store_move *move = store_move(sharded_store(s, i));
    return sim_random_chance(&s->losses.random, 500000) ? move->source : move->target;
}

static void backup_fire_cb(struct sim_task *task)
{
    struct sharded *s = task->data;
    const unsigned shard = (unsigned)sim_random_below(&s->losses.random, s->n_shards);

    if (s->losses.of[shard].stage == LOSS_NONE) {
        losses_back_up(s, shard);
    }
    sim_world_after(&s->world, task, sim_random_below(&s->losses.random, 600000));
}

static void next_fire_cb(struct sim_task *task)
{
    struct sharded *s = task->data;
    struct losses *all = &s->losses;
    unsigned shard = find_moving(s);

    all->due_us = all->due_us != 0 ? all->due_us : s->world.now_us + sim_random_below(&all->random, AIM_US);
    if (shard == s->n_shards && s->world.now_us < all->due_us) {
        sim_world_after(&s->world, task, sim_random_below(&all->random, 6000));
        return;
    }
    shard = shard < s->n_shards ? shard : (unsigned)sim_random_below(&all->random, s->n_shards);
    const enum loss_stage stage = all->of[shard].stage;
    /* The prefixes for an empty first shard would have to come from the command line. */
    const unsigned n_copies = shard == 0 && s->n_groups > 1 ? LOSS_EMPTY : LOSS_COPIES;
    if (stage == LOSS_RECONCILING || (stage == LOSS_NONE && count_pending(s) + 1 < s->n_shards)) {
        const enum loss_copy copy = (enum loss_copy)sim_random_below(&all->random, n_copies);
        losses_inflict(s, shard, copy, sim_random_range(&all->random, 100000, 800000));
    }
    all->due_us = 0;
    sim_world_after(&s->world, task,
                    sim_random_chance(&all->random, 200000) ? 0 : sim_random_below(&all->random, 5000000));
}

void losses_start(struct sharded *s)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        losses_back_up(s, i);
    }
    sim_world_after(&s->world, &s->losses.backup, 0);
    sim_world_after(&s->world, &s->losses.next,
                    sim_random_below(&s->losses.random, s->clusters[0].options.duration_us / 2));
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

static bool have_recovered(struct sharded *s, void *unused)
{
    (void)unused;
    return count_pending(s) == 0;
}

void losses_await(struct sharded *s)
{
    if (sharded_until(s, have_recovered, NULL, "all lost shards recover") &&
        sharded_until(s, sharded_is_settled, NULL, "all moves end after a recovery")) {
        markers_await(s);
    }
}

/* A move is asked for again, since elections and lagging clocks abort some. */
static void move_to(struct sharded *s, const struct tag *tag, unsigned target)
{
    const uint8_t *owner = &s->owners.of[tag->group][tag->slot];
    struct slot_set slots = {0};

    slot_set_add(&slots, tag->slot);
    for (unsigned i = 0; i < 600 && *owner != target && !s->world.violated; i++) {
        if (*owner != NO_OWNER) {
            const unsigned source = tag->group * s->n_shards + *owner;
            operator_ask(s, sharded_leader(s, source), source, target, &slots);
        }
        (void)sim_cluster_run(&s->clusters[0], POLL_US);
    }
    if (*owner != target) {
        sim_world_violation(&s->world, "liveness", "no slot moves to shard %u after a recovery", target);
    }
}

void losses_finish(struct sharded *s)
{
    if (!s->losses.have_begun) {
        return;
    }
    sim_world_cancel(&s->world, &s->losses.next);
    sim_world_cancel(&s->world, &s->losses.backup);
    losses_await(s);
    for (unsigned i = 0; i < s->n_shards; i++) {
        move_to(s, &s->tags.of[1], i);
    }
    markers_await(s);
}

void losses_begin(struct sharded *s)
{
    struct losses *all = &s->losses;

    all->have_begun = true;
    all->random = sim_random_fork(&s->world.random, 530);
    all->next = (struct sim_task){.data = s, .cb = next_fire_cb};
    all->backup = (struct sim_task){.data = s, .cb = backup_fire_cb};
    for (unsigned i = 0; i < s->n_shards; i++) {
        all->of[i] = (struct loss){.sharded = s,
                                   .number = i,
                                   .step = {.data = &all->of[i], .cb = step_fire_cb},
                                   .list = apps_alloc(sizeof *all->of[i].list)};
    }
    markers_start(s);
}

void losses_fini(struct sharded *s)
{
    for (struct loss *loss = s->losses.of; loss < s->losses.of + s->n_shards; loss++) {
        for (unsigned k = 0; k < s->n_groups; k++) {
            store_free(loss->backups[k]);
            store_free(loss->copies[k]);
        }
        free(loss->list);
    }
}
