#include "cmd/lockstepd/control/balancer/alignment.h"

/* After this many moves have failed for lack of memory, the other regions move back. If they can't either, the two
 * directions are tried in turn. */
#define TRIES 2u

static bool directories_differ(const struct shards *a, const struct shards *b)
{
    for (unsigned slot = 0; slot < KEY_SLOTS;) {
        if (shards_owner(a, slot, NULL) != shards_owner(b, slot, NULL)) {
            return true;
        }
        const unsigned end_a = shards_run_end(a, slot), end_b = shards_run_end(b, slot);
        slot = end_a < end_b ? end_a : end_b;
    }
    return false;
}

bool alignment_is_due(const struct job *first)
{
    for (const struct job *job = first; job != NULL; job = job->next) {
        if (job_follows(job) && shards_are_on(job->shards) && shards_are_on(job->pilot->shards) &&
            directories_differ(job->shards, job->pilot->shards)) {
            return true;
        }
    }
    return false;
}

struct regions {
    struct job *at[CONFIG_GROUPS_MAX];
    unsigned n;
};

/* The shard that owns a slot in one region. */
struct claim {
    unsigned stuck, owner;
    uint64_t epoch;
};

/* True if claim `a` wins over `b`. The latest move wins, unless a region can't follow it. A new region has all slots in
 * the first shard, which therefore loses ties. */
static bool beats(struct claim a, struct claim b)
{
    return a.stuck != b.stuck ? a.stuck > b.stuck : a.epoch != b.epoch ? a.epoch > b.epoch : a.owner > b.owner;
}

/* Returns the shard that is to own the slot in all regions. Draining shards are skipped; the first never drains. */
static unsigned choose_owner(const struct regions *regions, unsigned slot)
{
    struct claim best = {0};

    for (unsigned i = 0; i < regions->n; i++) {
        const struct job *job = regions->at[i];
        struct claim claim = {.owner = job->shard_poll->input.owner[slot]};
        const struct shard *shard = shards_get(job->shards, claim.owner);
        claim.stuck = job_memory_failures(job, claim.owner) / TRIES;
        (void)shards_owner(job->shards, slot, &claim.epoch);
        best = shard != NULL && !shard->is_draining && beats(claim, best) ? claim : best;
    }
    return best.owner;
}

/* Plans the moves that align the regions. Returns false if they already agree. */
static bool make_plan(const struct regions *regions, struct plan *plan)
{
    bool differ = false;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        plan->move_bytes[shard] = UINT64_MAX; /* merging resumes only when all slots have moved */
    }
    memcpy(plan->owner, regions->at[0]->shard_poll->input.owner, sizeof plan->owner);
    for (unsigned i = 1; i < regions->n; i++) {
        const uint8_t *owners = regions->at[i]->shard_poll->input.owner;
        if (memcmp(owners, plan->owner, sizeof plan->owner) == 0) {
            continue;
        }
        differ = true;
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            plan->owner[slot] = owners[slot] == plan->owner[slot] ? owners[slot] : (uint8_t)choose_owner(regions, slot);
        }
    }
    return differ;
}

void alignment_step(struct job *first, uint64_t now_ms)
{
    struct regions regions = {.n = 0};
    struct plan plan;
    bool is_moving = false;

    for (struct job *job = first; job != NULL; job = job->next) {
        if (job->pilot != NULL && shard_poll_is_complete(job->shard_poll)) {
            regions.at[regions.n++] = job;
            is_moving = !job_has_ended_moves(job, now_ms) || is_moving;
        }
    }
    if (regions.n > 1 && !is_moving && make_plan(&regions, &plan)) {
        for (unsigned i = 0; i < regions.n; i++) {
            job_align(regions.at[i], &plan, now_ms);
        }
    }
}
