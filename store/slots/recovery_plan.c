/* Who owns each slot after a loss (store/recovery.h). A slot stays with a living shard that has it open, or that the
 * highest epoch names. Any other slot is an orphan, and goes to the newest complete copy of its keys.
 * tests/model/recovery.pml checks these rules. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "store/arg.h"
#include "store/entry/format.h"
#include "store/plant.h"
#include "store/recovery.h"
#include "store/slots/table.h"
#include "store/succession.h"

/* This margin exceeds any epoch that the lost shards may have used unnoticed. Epochs follow the cluster time, in ms. */
#define EPOCH_MARGIN 1000u

struct store_recovery_plan {
    struct store_recovery_round round;
    uint64_t heard; /* a bit for each shard that has reported */
    uint64_t epoch, revision, token, time_ms;
    uint64_t living_revision;   /* the highest revision of a living shard; the others' are raised already */
    struct slots table;         /* only owners and epochs */
    struct slot_set served;     /* the slots that living shards serve */
    struct slot_set own;        /* the slots that are complete in the copy of the shard that resumes */
    uint64_t ranks[KEY_SLOTS];  /* the rank_of each slot's newest complete copy, or 0 if there is none */
    uint8_t holders[KEY_SLOTS]; /* the shard that holds that copy */
    /* By living shard: its move from or to a lost shard, if that move is in the stage GIVEN or READY. */
    struct store_move pending[STORE_SHARDS_MAX];
    /* For a coordinator that resumes. By shard: the batch that it has prepared last, the one that it has applied last,
     * and the one that the coordinator has committed for it. */
    struct store_batch_id prepared[STORE_SHARDS_MAX], applied[STORE_SHARDS_MAX], committed[STORE_SHARDS_MAX];
    /* Of the one-shot batches (docs/internals/TRANSACTIONS.md), `held` lists the prepared ones that the resuming shard
     * holds or coordinates, and `marked` those that any shard has reported as committed. */
    bool has_one_shots;
    struct store_batch_mark held[STORE_BATCH_MARKS_MAX];
    struct store_batch_id marked[STORE_SHARDS_MAX * STORE_BATCH_MARKS_MAX];
    unsigned n_held, n_marked;
    char numbers[5][24];
    char operand[SLOTS_BYTES_MAX];
};
static_assert(SLOT_SET_TEXT_MAX <= SLOTS_BYTES_MAX, "both operands fit");

static bool is_lost(const struct store_recovery_plan *v, unsigned shard)
{
    return (v->round.lost >> shard & 1) != 0;
}

static bool lives(const struct store_recovery_plan *v, unsigned shard)
{
    return (v->round.listed >> shard & 1) != 0 && !is_lost(v, shard);
}

struct store_recovery_plan *store_recovery_plan_new(const struct store_recovery_round *round)
{
    struct store_recovery_plan *v = calloc(1, sizeof *v);

    if (v != NULL) {
        v->round = *round;
    }
    return v;
}

/* Returns a rank that orders the copies of a slot by age. For the move with epoch e, the source has 2e - 1 until it
 * knows of an abort, the ready target has 2e, and whoever owns the slot afterwards has 2e + 1. */
static uint64_t rank_of(const struct slots *from, unsigned slot)
{
    if (slot_set_has(&from->move.slots, slot)) {
        return 2 * from->move.epoch - (from->move.stage != STORE_MOVE_READY);
    }
    return 2 * max_u64(from->epochs[slot], from->begun) + 1;
}

static void hear_owner(struct store_recovery_plan *v, const struct slots *from, unsigned slot)
{
    const unsigned owner = from->owners[slot];
    const uint64_t epoch = from->epochs[slot];
    const bool serves = !from->is_recovering && owner == from->shard && epoch > 0;
    const bool is_served = slot_set_has(&v->served, slot);

    if (from->is_recovering && lives(v, owner)) {
        return; /* a living owner reports for itself; an old copy may mean an earlier shard with that number */
    }
    if (serves == is_served ? epoch > v->table.epochs[slot] : serves) {
        v->table.owners[slot] = (uint8_t)owner;
        v->table.epochs[slot] = epoch;
    }
    if (serves) {
        slot_set_add(&v->served, slot);
    }
}

static void hear_table(struct store_recovery_plan *v, const struct slots *from)
{
    struct store_move *pending = &v->pending[from->shard];

    if (!from->is_recovering && slots_move_is_complete(from) && is_lost(v, slots_partner(from))) {
        *pending = from->move;
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const bool offers = from->is_recovering ? slots_has_all_keys(from, slot) : slot_set_has(&pending->slots, slot);
        hear_owner(v, from, slot);
        if (offers && rank_of(from, slot) > v->ranks[slot] &&
            (from->is_recovering || !STORE_PLANT(STORE_PLANT_RECOVERY_IGNORES_MOVE))) {
            v->ranks[slot] = rank_of(from, slot);
            v->holders[slot] = (uint8_t)from->shard;
        }
        if (offers && from->shard == v->round.shard) {
            slot_set_add(&v->own, slot);
        }
        v->epoch = max_u64(v->epoch, from->epochs[slot]);
    }
    for (unsigned source = 0; source < STORE_SHARDS_MAX; source++) {
        v->epoch = max_u64(v->epoch, from->ended[source]);
    }
    v->epoch = max_u64(v->epoch, max_u64(from->begun, from->move.epoch));
}

static void hear_batches(struct store_recovery_plan *v, unsigned shard, const uint8_t *bytes)
{
    struct batch_ids ids;

    memcpy(&ids, bytes, sizeof ids);
    v->prepared[shard] = ids.last;
    v->applied[shard] = ids.committed[shard];
    v->epoch = max_u64(v->epoch, max_u64(ids.era, ids.last.era)); /* the new epoch is the coordinator's era */
    if (shard == 0) {
        memcpy(v->committed, ids.committed, sizeof v->committed);
    }
}

/* The coordinator's copy may lack a commit. A batch that one participant has applied is committed for all. */
static void decide_batches(struct store_recovery_plan *v)
{
    for (unsigned shard = 1; shard < STORE_SHARDS_MAX; shard++) {
        for (unsigned other = 1; other < STORE_SHARDS_MAX; other++) {
            if (store_batch_id_compare(v->prepared[shard], v->applied[other]) == 0) {
                v->committed[shard] = v->prepared[shard];
            }
        }
    }
    unsigned n = 0;
    for (unsigned i = 0; i < v->n_held; i++) {
        bool is_marked = false;
        for (unsigned k = 0; k < v->n_marked && !is_marked; k++) {
            is_marked = store_batch_id_compare(v->held[i].id, v->marked[k]) == 0;
        }
        v->held[n] = v->held[i];
        n += is_marked;
    }
    v->n_held = n;
}

/* Takes the one-shot batches off the front of a report, if it has any. Returns false if they are malformed. */
static bool hear_one_shots(struct store_recovery_plan *v, unsigned shard, struct iovec *report)
{
    const uint8_t *bytes = report->iov_base, *at = bytes + SLOTS_REPORT_ONE_SHOTS_HEAD_BYTES;
    struct store_batch_id id;

    if (report->iov_len < SLOTS_REPORT_ONE_SHOTS_HEAD_BYTES || entry_load64(bytes) != SLOTS_REPORT_ONE_SHOTS) {
        return true;
    }
    const size_t n_held = entry_load32(bytes + 8), n_marks = entry_load32(bytes + 12);
    const size_t len = (size_t)(at - bytes) + n_held * sizeof id + n_marks * sizeof(struct store_batch_mark);
    if (len > report->iov_len || n_marks > sizeof v->marked / sizeof *v->marked - v->n_marked) {
        return false;
    }
    for (size_t i = 0; i < n_held + n_marks; at += i++ < n_held ? sizeof id : sizeof(struct store_batch_mark)) {
        memcpy(&id, at, sizeof id);
        v->epoch = max_u64(v->epoch, id.era);
        if (i >= n_held) {
            v->marked[v->n_marked++] = id;
        } else if ((shard == v->round.shard || store_batch_coordinator(id) == v->round.shard) &&
                   v->n_held < STORE_BATCH_MARKS_MAX) {
            v->held[v->n_held++] = (struct store_batch_mark){.id = id, .shard = shard};
        }
    }
    v->has_one_shots = true;
    *report = (struct iovec){(uint8_t *)report->iov_base + len, report->iov_len - len};
    return true;
}

bool store_recovery_plan_add_report(struct store_recovery_plan *v, unsigned shard, struct iovec report)
{
    if (!hear_one_shots(v, shard, &report)) {
        return false;
    }
    const uint8_t *bytes = report.iov_base;
    struct slots *from = report.iov_len > SLOTS_REPORT_HEAD_BYTES
                             ? slots_decode(bytes + SLOTS_REPORT_HEAD_BYTES, report.iov_len - SLOTS_REPORT_HEAD_BYTES)
                             : NULL;
    const bool fits = from != NULL && from->shard == shard && from->ballot == v->round.ballot &&
                      from->is_recovering == is_lost(v, shard);

    if (fits) {
        v->heard |= UINT64_C(1) << shard;
        v->revision = max_u64(v->revision, entry_load64(bytes));
        v->living_revision = max_u64(v->living_revision, from->is_recovering ? 0 : entry_load64(bytes));
        v->time_ms = max_u64(v->time_ms, entry_load64(bytes + 16));
        v->token = max_u64(v->token, entry_load64(bytes + 8));
        v->epoch = max_u64(v->epoch, entry_load64(bytes + 16));
        hear_table(v, from);
        hear_batches(v, shard, bytes + SLOTS_REPORT_IDS_AT);
    }
    slots_free(from);
    return fits;
}

/* A slot that a lost source has given is an orphan, too: nobody is left to open it. */
static bool is_orphan(const struct store_recovery_plan *v, unsigned slot)
{
    const unsigned owner = v->table.owners[slot];

    return !slot_set_has(&v->served, slot) && (!lives(v, owner) || slot_set_has(&v->pending[owner].slots, slot));
}

struct store_recovery_summary store_recovery_plan_decide(struct store_recovery_plan *v)
{
    struct store_recovery_summary summary = {0};

    assert(v->heard == v->round.listed);
    v->epoch += EPOCH_MARGIN;
    v->revision = max_u64(v->revision, store_succession_revision(v->living_revision, v->time_ms, v->time_ms));
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        uint8_t *owner = &v->table.owners[slot];
        if (is_orphan(v, slot) || (STORE_PLANT(STORE_PLANT_RECOVERY_TRUSTS_COPY) && slot_set_has(&v->own, slot))) {
            *owner = v->ranks[slot] > 0 ? v->holders[slot] : is_lost(v, *owner) ? *owner : (uint8_t)v->round.shard;
            v->table.epochs[slot] = v->epoch;
        }
        const bool owns = *owner == v->round.shard, has_keys = slot_set_has(&v->own, slot);
        summary.kept += owns && has_keys;
        summary.empty += owns && !has_keys;
        summary.left += !owns && has_keys;
    }
    decide_batches(v);
    return summary;
}

static size_t format_taken(struct store_recovery_plan *v, unsigned shard)
{
    struct slot_set taken = v->pending[shard].slots;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (v->table.owners[slot] != shard) {
            slot_set_remove(&taken, slot);
        }
    }
    return slot_set_format(&taken, v->operand);
}

unsigned store_recovery_plan_command(struct store_recovery_plan *v, unsigned shard,
                                     struct iovec argv[STORE_RECOVERY_PLAN_ARGS])
{
    const uint64_t numbers[] = {v->round.ballot, v->epoch, v->revision, v->token, v->pending[shard].epoch};
    const bool resumes = shard == v->round.shard;
    unsigned argc = 0;

    argv[argc++] = arg_of(STORE_SLOTS_COMMAND);
    argv[argc++] = arg_of(resumes ? "resume" : "settle");
    for (unsigned i = 0; i < (resumes ? 4u : 5u); i++) {
        (void)snprintf(v->numbers[i], sizeof v->numbers[i], "%" PRIu64, numbers[i]);
        argv[argc++] = arg_of(v->numbers[i]);
    }
    const size_t len = resumes ? slots_encode((uint8_t *)v->operand, &v->table) : format_taken(v, shard);
    argv[argc++] = (struct iovec){v->operand, len};
    if (resumes && (shard == 0 || v->has_one_shots)) {
        argv[argc++] = (struct iovec){v->committed, shard == 0 ? sizeof v->committed : 0};
    }
    if (resumes && v->has_one_shots) {
        argv[argc++] = (struct iovec){v->held, v->n_held * sizeof *v->held};
    }
    return argc;
}
