#include "cmd/lockstepd/control/balancer/reporter.h"

#include <stdlib.h>

#include "cmd/lockstepd/executor/transactions/transactions.h"
#include "cmd/lockstepd/node/loop_watch.h"
#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/lockstepd/node/shards/early_snapshot.h"
#include "store/eviction.h"
#include "store/merge_slots.h"
#include "store/migration.h"
#include "store/recovery.h"
#include "store/search.h"
#include "store/settings.h"

#define SAMPLE_US 1000000u
#define LOAD_VALID_US (5u * SAMPLE_US) /* how long the load of a silent node counts */

/* The last load of a node of this shard. */
struct node_load {
    uint64_t id, at_us;
    struct resp_buffer rows;
};

struct samples {
    uint32_t counted[KEY_SLOTS]; /* shards_load at the last sample */
    float load[KEY_SLOTS];
    uint64_t of_shard[KEY_SLOTS]; /* the whole shard's load, valid while a report is written */
};

struct reporter {
    struct shards_module module;
    struct shard_service service;
    struct node *node;
    struct shards *shards;
    const struct mover *mover;
    struct samples *samples; /* NULL until shards are on */
    uint64_t sampled_us;
    struct busy_gauge gauge;
    struct node_load node_load[REPLICA_SERVERS_MAX];
};

static uint64_t now_us(const struct reporter *r)
{
    return group_now_us(shards_group(r->shards));
}

/* Returns the first slot from `slot` on that may have load. */
static unsigned skip_idle(const struct samples *samples, const uint32_t *counts, unsigned slot)
{
    enum { STRIDE = 64 };
    static const uint8_t zeros[STRIDE * sizeof(float)];

    while (slot % STRIDE == 0 && slot < KEY_SLOTS &&
           memcmp(counts + slot, samples->counted + slot, STRIDE * sizeof *counts) == 0 &&
           memcmp((const uint8_t *)(samples->load + slot), zeros, sizeof zeros) == 0) {
        slot += STRIDE;
    }
    return slot;
}

static void sample(struct samples *samples, const uint32_t *counts, struct report_writer *writer)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot = skip_idle(samples, counts, slot + 1)) {
        const float faded = samples->load[slot] * (1 - 1.0f / REPORT_LOAD_SECONDS);
        const float load = faded + (float)(counts[slot] - samples->counted[slot]);
        samples->counted[slot] = counts[slot];
        samples->load[slot] = load >= 0.5f ? load : 0;
        if (load >= 0.5f) {
            report_write_row(writer, &(struct report_row){.slot = slot, .load = (uint64_t)(load + 0.5f)});
        }
    }
}

/* Sends this node's load to all voters, since any of them may lead when the balancer asks. */
static void send_load(const struct reporter *r, struct iovec frame)
{
    struct replica_info info;

    replica_info(group_replica(shards_group(r->shards)), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const struct shard_peer peer = {shards_own(r->shards), info.servers[i].id};
        if (info.servers[i].voter && shards_link_bytes(r->shards, peer) < (1u << 20)) {
            (void)shards_send(r->shards, peer, &frame, 1);
        }
    }
}

static void tick_cb(void *ctx)
{
    struct reporter *r = ctx;
    const uint32_t *counts = shards_load(r->shards);
    const uint8_t channel = SHARD_CHANNEL_REPORTS;
    struct resp_buffer frame;

    if (counts == NULL || now_us(r) - r->sampled_us < SAMPLE_US) {
        return;
    }
    r->sampled_us = now_us(r);
    if (r->samples == NULL && (r->samples = calloc(1, sizeof *r->samples)) == NULL) {
        return;
    }
    resp_buffer_init(&frame);
    resp_buffer_append(&frame, &channel, 1);
    sample(r->samples, counts, &(struct report_writer){.out = &frame});
    if (!frame.failed && frame.len > 1) {
        send_load(r, (struct iovec){frame.data, frame.len});
    }
    resp_buffer_fini(&frame);
}

/* Followers count keys by slot, too: they need the counters for the first move. */
static void iteration_end_cb(void *ctx)
{
    const struct reporter *r = ctx;
    struct group *group = shards_group(r->shards);
    struct store *store = group_store(group);

    if (store_is_sharded(store) && !store_slots_are_counted(store) && !executor_uses_store(group_executor(group))) {
        store_slots_count(store);
        executor_schedule(group_executor(group));
    }
}

static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    struct reporter *r = ctx;
    struct node_load *node_load = &r->node_load[0]; /* the sender's entry, or else the oldest one */

    if (!report_check_rows((struct report_reader){.rest = {(void *)(uintptr_t)(frame + 1), len - 1}})) {
        return false;
    }
    for (unsigned i = 1; i < REPLICA_SERVERS_MAX && node_load->id != from.id; i++) {
        node_load =
            r->node_load[i].id == from.id || r->node_load[i].at_us < node_load->at_us ? &r->node_load[i] : node_load;
    }
    node_load->id = from.id;
    node_load->at_us = now_us(r);
    resp_buffer_clear(&node_load->rows);
    resp_buffer_append(&node_load->rows, frame + 1, len - 1);
    return true;
}

static void sum_load(const struct reporter *r, uint64_t load[KEY_SLOTS])
{
    struct report_row row;

    memset(load, 0, KEY_SLOTS * sizeof *load);
    for (const struct node_load *node_load = r->node_load; node_load < r->node_load + REPLICA_SERVERS_MAX;
         node_load++) {
        struct report_reader reader = {.rest = {node_load->rows.data, node_load->rows.len}};
        const bool is_recent = now_us(r) - node_load->at_us < LOAD_VALID_US;
        while (is_recent && report_read_row(&reader, &row)) {
            load[row.slot] += row.load;
        }
    }
}

static bool is_owned(const struct store *store, unsigned slot)
{
    return store_slot_state(store, slot) == STORE_SLOT_OPEN || store_slot_state(store, slot) == STORE_SLOT_FROZEN;
}

void reporter_usage(struct node *node, struct group *group, struct busy_gauge *gauge, struct shard_report *report)
{
    const uint64_t at_us = group_now_us(group);

    if (at_us - gauge->at_us >= SAMPLE_US) {
        const uint64_t cpu_us = loop_watch_cpu_us();
        *gauge = (struct busy_gauge){at_us, cpu_us, (cpu_us - gauge->cpu_us) * 100 / (at_us - gauge->at_us)};
    }
    report->numbers[REPORT_BUSY_PERCENT] = gauge->percent;
    report->numbers[REPORT_MEMORY] = store_charged_memory(group_store(group));
    report->numbers[REPORT_MAXMEMORY] = node_config(node)->maxmemory_of_group[node_number_of(node, group)];
    const enum store_policy policy = (enum store_policy)node_config(node)->maxmemory_policy;
    report->numbers[REPORT_EVICTS] = store_policy_is_volatile(policy) ? 2 : policy != STORE_NOEVICTION;
}

static void describe(struct reporter *r, const struct store *store, struct shard_report *report)
{
    const struct store_move *move = store_move(store);
    const struct move_stats *stats = mover_stats(r->mover);
    uint64_t *numbers = report->numbers;

    /* A shard has joined once its first group has, which joins last. */
    numbers[REPORT_IS_JOINED] = store_is_sharded(group_store(node_first_group(r->node))) &&
                                store_slots_are_counted(store) && !store_is_recovering(store) &&
                                !early_snapshot_is_awaited(r->shards);
    reporter_usage(r->node, shards_group(r->shards), &r->gauge, report);
    numbers[REPORT_LEFTOVER_KEYS] = store_leftover_keys(store);
    (void)store_setting_number(store, STORE_SHARED_VERSION_SETTING, &numbers[REPORT_SHARED_VERSION]);
    numbers[REPORT_MOVE_STAGE] = move->stage;
    if (move->stage != STORE_MOVE_NONE) {
        numbers[REPORT_MOVE_TARGET] = move->target;
        numbers[REPORT_MOVE_SLOTS] = slot_set_count(&move->slots);
    }
    numbers[REPORT_MOVE_BYTES] = stats->move_bytes;
    numbers[REPORT_MOVE_BYTES_SENT] = stats->move_bytes_sent;
    numbers[REPORT_IS_RESYNCING] = store_merge_has_slot_contexts(store);
    numbers[REPORT_OLDEST_BATCH_MS] = transactions_oldest_ms(group_executor(shards_group(r->shards)));
    numbers[REPORT_ABORTED_EPOCH] = stats->aborted_epoch;
    memcpy(report->aborted_why, stats->aborted_why, sizeof report->aborted_why);
}

/* Postings are not counted by slot, so each slot gets a share of them by its bytes. */
static uint64_t with_postings(const struct store *store, uint64_t bytes)
{
    const uint64_t keys = store_memory(store), postings = store_charged_memory(store) - keys;

    return bytes + (keys > 0 ? (uint64_t)((double)postings * (double)bytes / (double)keys) : 0);
}

/* Returns the number of keys. */
static uint64_t write_rows(const struct reporter *r, const struct store *store, struct report_writer *writer)
{
    struct store_slot input;
    uint64_t keys = 0;

    if (r->samples != NULL) {
        sum_load(r, r->samples->of_shard);
    }
    for (unsigned first = 0, end; first < KEY_SLOTS; first = end) {
        end = store_slot_run_end(store, first);
        for (unsigned slot = is_owned(store, first) ? first : end; slot < end; slot++) {
            store_slot(store, slot, &input);
            keys += input.keys;
            report_write_row(writer,
                             &(struct report_row){.slot = slot,
                                                  .bytes = input.bytes > 0 ? with_postings(store, input.bytes) : 0,
                                                  .load = r->samples != NULL ? r->samples->of_shard[slot] : 0});
        }
    }
    return keys;
}

static void write_report(struct reporter *r, const struct store *store, struct report_writer *writer)
{
    struct shard_report report = {0};
    struct resp_buffer rows;

    resp_buffer_init(&rows);
    if (store_is_sharded(store)) {
        describe(r, store, &report);
        report.numbers[REPORT_KEYS] = write_rows(r, store, &(struct report_writer){.out = &rows});
    }
    report_write_head(writer, &report);
    if (rows.len > 0) {
        resp_buffer_append(writer->out, rows.data, rows.len);
    }
    writer->out->failed = writer->out->failed || rows.failed;
    resp_buffer_fini(&rows);
}

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct reporter *r = ctx;
    struct group *group = shards_group(r->shards);
    struct store_reply *reply = shard_answer_reply(answer);
    struct resp_buffer out;

    (void)argv;
    (void)argc;
    resp_buffer_init(&out);
    write_report(r, group_store(group), &(struct report_writer){.out = &out});
    if (!out.failed) {
        reply->ops->bulk(reply, out.data, out.len);
    }
    resp_buffer_fini(&out);
    shard_answer_end(answer);
}

static void free_cb(void *ctx)
{
    struct reporter *r = ctx;

    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        resp_buffer_fini(&r->node_load[i].rows);
    }
    free(r->samples);
    free(r);
}

bool reporter_attach(struct shards *shards, const struct mover *mover)
{
    struct reporter *r = malloc(sizeof *r);

    if (r == NULL) {
        return false;
    }
    *r = (struct reporter){.module = {.ctx = r,
                                      .channel = SHARD_CHANNEL_REPORTS,
                                      .frame = frame_cb,
                                      .iteration_end = iteration_end_cb,
                                      .tick = tick_cb,
                                      .free = free_cb},
                           .service = {.name = REPORT_SERVICE, .ctx = r, .is_linearizable = true, .serve = serve_cb},
                           .node = shards_node(shards),
                           .shards = shards,
                           .mover = mover};
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        resp_buffer_init(&r->node_load[i].rows);
    }
    shards_attach(r->shards, &r->module);
    shard_serve(r->shards, &r->service);
    return true;
}
