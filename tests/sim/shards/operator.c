#include "tests/sim/shards/operator.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/shards/list_changes.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/lockstepd/control/move/move.h"
#include "tests/sim/shards/sharded.h"
#include "store/prefixes.h"

#define ADMIT_US 20000u
#define QUEUE_BYTES_MIN (1u << 20) /* of the option inflight-limit */

static bool listens(const struct process *process)
{
    return process != NULL && process->is_up && !process_is_paused(process);
}

/* --- Admission ---------------------------------------------------------------------------------------------------- */

static void describe(const struct sharded *s, unsigned number, struct shard *shard)
{
    *shard = (struct shard){.number = number, .n_members = s->n_nodes};
    (void)snprintf(shard->name, sizeof shard->name, "shard%u", number);
    memcpy(shard->uuid, s->processes[number * s->n_nodes].groups[0].uuid, sizeof shard->uuid);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        struct shard_member *member = &shard->members[i];
        *member = (struct shard_member){.id = i + 1, .port = 7379, .peer_port = 17379};
        (void)snprintf(member->host, sizeof member->host, "10.0.%u.%u", number, i + 1);
    }
}

static bool is_due(const struct sharded *s, unsigned shard)
{
    return shard + 1 < s->n_shards || s->world.now_us >= s->op.late_us;
}

static void put_cb(void *ctx)
{
    struct sharded *s = ctx;
    struct shards *shards = sharded_leader(s, 0)->shards;
    struct shard shard;

    for (unsigned k = 0; k < s->n_groups && s->n_groups > 1; k++) {
        if (store_prefixes_digest(sharded_store(s, k * s->n_shards)) == 0) {
            return; /* LOCKSTEP SHARD ADD refuses */
        }
    }
    for (unsigned i = 1; i < s->n_shards; i++) {
        if (shards_get(shards, i) == NULL && is_due(s, i) && (s->op.removed >> i & 1) == 0) {
            describe(s, i, &shard);
            const char *error = shards_put_together(shards, &shard, &s->op.together);
            sim_world_log(&s->world, "shard %u is admitted: %s", i, error != NULL ? error : "begun");
            return;
        }
    }
}

bool operator_has_admitted(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = s->n_clusters - 1; i > 0; i--) {
        if (i % s->n_shards != 0 && is_due(s, i % s->n_shards) && !store_is_sharded(sharded_store(s, i))) {
            return false;
        }
    }
    return s->op.removed == 0 || admins_facts(s).retired == s->op.removed;
}

static void admit_fire_cb(struct sim_task *task)
{
    struct sharded *s = task->data;
    struct process *leader = sharded_leader(s, 0);

    if (!operator_has_admitted(s, NULL) || !is_due(s, s->n_shards - 1)) {
        sim_world_after(&s->world, task, ADMIT_US);
        if (listens(leader)) {
            process_event(leader, put_cb, s);
        }
    }
}

void operator_admit(struct sharded *s)
{
    const struct sim_options *options = &s->clusters[0].options;

    if (!options->plain && !s->op.keeps_shards && sim_random_chance(&s->op.random, 300000)) {
        s->op.late_us = s->world.now_us + sim_random_below(&s->op.random, options->duration_us);
    }
    sim_world_after(&s->world, &s->op.admit, 0);
}

/* --- Removals ----------------------------------------------------------------------------------------------------- */

static void plan_removal(struct sharded *s)
{
    sim_world_after(&s->world, &s->op.removal,
                    sim_random_below(&s->op.random, s->clusters[0].options.duration_us * 2 / 3));
}

/* Some seeds have queues that are far smaller than a server allows. A large move never fits through these. */
static void widen_queues(struct sharded *s)
{
    for (unsigned i = 0; i < s->n_clusters * s->n_nodes; i++) {
        struct sim_node *node = &s->clusters[i / s->n_nodes].nodes[i % s->n_nodes];
        node->config.queue_bytes = QUEUE_BYTES_MIN;
        if (node->group->executor != NULL) {
            node->group->executor->config.queue_bytes_max = QUEUE_BYTES_MIN;
        }
    }
}

/* One of the admins sends the command until the shard is retired. */
static void removal_fire_cb(struct sim_task *task)
{
    struct sharded *s = task->data;
    const unsigned shard = 1 + (unsigned)sim_random_below(&s->op.random, s->n_shards - 1);

    if (is_due(s, shard) && operator_has_admitted(s, NULL)) {
        s->op.removed |= UINT64_C(1) << shard;
    }
    plan_removal(s);
}

/* --- Moves -------------------------------------------------------------------------------------------------------- */

struct request {
    struct process *process;
    unsigned group, source, target;
    const struct slot_set *slots;
};

static void call_cb(void *ctx)
{
    static char slots[SLOT_SET_TEXT_MAX];
    const struct request *r = ctx;
    char target[12];
    const struct iovec argv[] = {{MOVE_SERVICE, sizeof MOVE_SERVICE - 1},
                                 {target, (size_t)snprintf(target, sizeof target, "%u", r->target)},
                                 {slots, slot_set_format(r->slots, slots)}};

    sim_world_log(r->process->world, "node %u is asked to move slots %.60s from shard %u to %u",
                  r->process->groups[0].node->label, slots, r->source, r->target);
    (void)shard_call(shards_of(r->process->shards, r->process->groups[r->group].real), r->source, argv, 3, NULL, NULL);
}

void operator_ask(struct sharded *s, struct process *process, unsigned source, unsigned target,
                  const struct slot_set *slots)
{
    if (listens(process)) {
        process_event(process, call_cb,
                      &(struct request){process, source / s->n_shards, source % s->n_shards, target, slots});
    }
}

/* The slot of the tag, some of its neighbours, and perhaps slots of further tags. */
static void choose_slots(struct sharded *s, unsigned tag, struct slot_set *slots)
{
    struct sim_random *random = &s->op.random;
    const uint8_t *owners = s->owners.of[s->tags.of[tag].group];
    const unsigned first = s->tags.of[tag].slot, source = owners[first];
    const uint64_t end = first + sim_random_delay(random, 100, KEY_SLOTS);

    for (unsigned slot = first; slot <= end && slot < KEY_SLOTS && owners[slot] == source; slot++) {
        slot_set_add(slots, slot);
    }
    for (unsigned i = 0; i < s->tags.n; i++) {
        if (owners[s->tags.of[i].slot] == source && sim_random_chance(random, 200000)) {
            slot_set_add(slots, s->tags.of[i].slot);
        }
    }
}

static unsigned owner_of(const struct sharded *s, unsigned tag)
{
    return s->owners.of[s->tags.of[tag].group][s->tags.of[tag].slot];
}

static void move_fire_cb(struct sim_task *task)
{
    struct sharded *s = task->data;
    struct shard_operator *op = &s->op;
    struct sim_random *random = &op->random;
    const bool returns = owner_of(s, op->last_tag) != op->last_source && sim_random_chance(random, 400000);
    const unsigned tag = returns ? op->last_tag : (unsigned)sim_random_below(random, s->tags.n);
    const unsigned source = owner_of(s, tag);
    const unsigned other = (source + 1 + (unsigned)sim_random_below(random, s->n_shards - 1)) % s->n_shards;
    struct slot_set slots = {0};

    sim_world_after(&s->world, task, sim_random_below(random, 2 * op->pause_us));
    if (source != NO_OWNER && admins_facts(s).retired == op->removed) { /* else the balancer moves slots */
        choose_slots(s, tag, &slots);
        operator_ask(s, &s->processes[sim_random_below(random, s->n_shards * s->n_nodes)],
                     s->tags.of[tag].group * s->n_shards + source, returns ? op->last_source : other, &slots);
        op->last_tag = tag;
        op->last_source = source;
    }
}

void operator_init(struct sharded *s)
{
    s->op = (struct shard_operator){.random = sim_random_fork(&s->world.random, 501),
                                    .admit = {.data = s, .cb = admit_fire_cb},
                                    .move = {.data = s, .cb = move_fire_cb},
                                    .removal = {.data = s, .cb = removal_fire_cb}};
}

void operator_prepare(struct sharded *s, const char *scenario)
{
    if (strcmp(scenario, "shards-together") == 0) {
        (void)together_add(&s->op.together, arg_of("m")); /* so that its keys move with {m} */
    }
}

void operator_start(struct sharded *s, uint64_t pause_us)
{
    s->op.pause_us = pause_us;
    if (s->n_shards > 1) {
        sim_world_after(&s->world, &s->op.move, 0);
    }
    if (s->n_shards > 1 && !s->op.keeps_shards && sim_random_chance(&s->op.random, 500000)) {
        plan_removal(s);
    }
    admins_start(s);
}

void operator_stop(struct sharded *s)
{
    sim_world_cancel(&s->world, &s->op.move);
    sim_world_cancel(&s->world, &s->op.removal);
    s->op.late_us = 0;
    admins_stop(s);
    if (s->op.removed != 0) {
        widen_queues(s);
    }
}
