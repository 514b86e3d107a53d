/* Tokens of locks rise over the whole life of a cluster: under other leaders, from snapshots, and when the cluster is
 * restored from the same backup again and again. What was done once before the backup is not done again. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/snapshot.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_command.h"

/* Clients of this scenario get one token after the other. */
struct tokens {
    unsigned n; /* locks so far */
    uint64_t last;
};

/* What a copy replies to a line that reads. */
static void read_line(struct store *store, const char *line, struct sim_reply *reply)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    sim_reply_init(reply);
    sim_command_read(store, argv, argc, reply);
}

/* The number in this key of a copy; 0: the key does not exist. The value of a lock is its token. */
static uint64_t number_in(struct store *store, const char *name)
{
    char line[32];
    struct sim_reply reply;

    (void)snprintf(line, sizeof line, "GET %s", name);
    read_line(store, line, &reply);
    const uint64_t number = reply.values[0].type == SIM_VALUE_BULK ? strtoull(sim_reply_bytes(&reply, 0), NULL, 10) : 0;
    sim_reply_fini(&reply);
    return number;
}

static void take_token(struct sim_cluster *cluster, struct tokens *tokens, uint64_t token)
{
    if (!cluster->world->violated && token <= tokens->last) {
        sim_world_violation(cluster->world, "tokens", "token %llu comes after %llu", (unsigned long long)token,
                            (unsigned long long)tokens->last);
    }
    tokens->last = token;
    tokens->n++;
}

static bool is_locked(struct sim_cluster *cluster, void *name)
{
    const unsigned leader = step_leader(cluster);

    return !cluster->world->violated && number_in(cluster->nodes[leader].store, name) != 0;
}

/* A leader may die with the command: then it is sent to the next one. */
static void lock(struct sim_cluster *cluster, struct tokens *tokens)
{
    char name[32], line[64];
    bool locked = false;

    (void)snprintf(name, sizeof name, "lock-%u", tokens->n);
    (void)snprintf(line, sizeof line, "LOCK %s PX 5000", name);
    for (unsigned i = 0; i < 10 && !locked && !cluster->world->violated; i++) {
        sim_mixer_send(&cluster->mixer, step_leader(cluster), line);
        locked = sim_cluster_run_until(cluster, is_locked, name, 1 * SECOND);
    }
    step_require(cluster, locked, "a client gets a lock");
    if (locked) {
        take_token(cluster, tokens, number_in(cluster->nodes[step_leader(cluster)].store, name));
    }
}

/* --- Backups ------------------------------------------------------------------------------------------------------ */

static void append_cb(void *ctx, const void *data, size_t len)
{
    struct iovec *backup = ctx;

    backup->iov_base = realloc(backup->iov_base, backup->iov_len + len);
    assert(backup->iov_base != NULL);
    memcpy((char *)backup->iov_base + backup->iov_len, data, len);
    backup->iov_len += len;
}

/* Of the leader's content; to be freed. */
static struct iovec back_up(struct sim_cluster *cluster)
{
    struct iovec backup = {0};
    struct store_snapshot *snapshot =
        store_snapshot_begin(cluster->nodes[step_leader(cluster)].store, STORE_SNAPSHOT_SIDE_BYTES);

    assert(snapshot != NULL);
    while (store_snapshot_step(snapshot, 64 * KIB, append_cb, &backup) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    return backup;
}

static struct store_reply *begin_cb(void *reply, unsigned i)
{
    (void)i;
    return &((struct sim_reply *)reply)->base;
}

/* Apply an entry with this command to a store of no cluster. */
static void execute(struct store *store, uint64_t time_ms, const char *line, struct sim_reply *reply)
{
    const struct store_apply_hooks hooks = {.ctx = reply, .begin = begin_cb};
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);
    struct store_batch batch;
    void *entry;
    size_t len;

    store_batch_init(&batch, 4 * KIB);
    enum store_status status = store_batch_add(&batch, argv, argc);
    assert(status == STORE_OK);
    status = store_batch_seal(&batch, time_ms, STORE_LEVEL_MAX, &entry, &len);
    assert(status == STORE_OK);
    sim_reply_reset(reply);
    store_apply(store, entry, len, &hooks);
    free(entry);
    store_batch_fini(&batch);
}

/* --- Payments ----------------------------------------------------------------------------------------------------- */

/* They may be sent again and again, and take effect once. */
static const char pay[] = "IDMP shop 1 INCRBY paid 5", transfer[] = "LEDGER.TRANSFER books 1 bank shop 100";

static int64_t balance_in(struct store *store)
{
    struct sim_reply reply;

    read_line(store, "LEDGER.BALANCE books shop", &reply);
    const int64_t balance = reply.n > 2 ? reply.values[2].integer : 0;
    sim_reply_fini(&reply);
    return balance;
}

static bool is_paid(struct sim_cluster *cluster, void *unused)
{
    struct store *store = cluster->nodes[step_leader(cluster)].store;

    (void)unused;
    return !cluster->world->violated && number_in(store, "paid") > 0 && balance_in(store) > 0;
}

static void pay_once(struct sim_cluster *cluster)
{
    static const char *const lines[] = {"LEDGER.OPEN books bank NOFLOOR", "LEDGER.OPEN books shop", transfer, pay};
    bool paid = false;

    for (unsigned i = 0; i < 10 && !paid && !cluster->world->violated; i++) {
        for (size_t k = 0; k < sizeof lines / sizeof lines[0]; k++) {
            sim_mixer_send(&cluster->mixer, step_leader(cluster), lines[k]);
        }
        paid = sim_cluster_run_until(cluster, is_paid, NULL, 1 * SECOND);
    }
    step_require(cluster, paid, "a client pays");
}

/* Clients that don't know of the restore send their payments again. */
static void pay_again(struct sim_cluster *cluster, struct store *store, uint64_t time_ms)
{
    struct sim_reply reply;

    sim_reply_init(&reply);
    execute(store, time_ms, pay, &reply);
    step_require(cluster, reply.values[0].type == SIM_VALUE_INTEGER && reply.values[0].integer == 5,
                 "the first reply to a command behind IDMP is restored");
    step_require(cluster, number_in(store, "paid") == 5, "a command behind IDMP is not executed again after a restore");
    execute(store, time_ms, transfer, &reply);
    step_require(cluster, reply.values[0].type == SIM_VALUE_BULK, "a transfer is answered again after a restore");
    step_require(cluster, balance_in(store) == 100, "a transfer is not made again after a restore");
    sim_reply_fini(&reply);
}

/* A new cluster begins with the backup. Its first client takes a lock, and others send old commands again. */
static void restore_and_lock(struct sim_cluster *cluster, struct iovec backup, uint64_t time_ms, struct tokens *tokens)
{
    struct store *store = store_new(&(struct store_config){.hash_seed = 1});
    struct store_loader *loader = store_loader_new(store, backup.iov_len);
    struct sim_reply reply;

    enum store_status status = store_loader_feed(loader, backup.iov_base, backup.iov_len);
    status = status == STORE_OK ? store_loader_finish(loader) : status;
    step_require(cluster, status == STORE_OK, "a backup is restored");
    store_loader_free(loader);
    sim_reply_init(&reply);
    execute(store, time_ms, "LOCK restored PX 1000", &reply);
    sim_reply_fini(&reply);
    take_token(cluster, tokens, number_in(store, "restored"));
    pay_again(cluster, store, time_ms);
    store_free(store);
}

/* --- Scenarios ---------------------------------------------------------------------------------------------------- */

static void tokens_rise(struct sim_cluster *cluster)
{
    const struct replica_snapshot_config config = {.log_bytes = 32 * KIB, .keep_bytes = 16 * KIB, .slice_bytes = 512};
    struct tokens tokens = {0};

    step_configure_snapshots(cluster, &config);
    for (unsigned i = 0; i < 8 && !cluster->world->violated; i++) {
        const unsigned leader = step_leader(cluster);

        lock(cluster, &tokens);
        lock(cluster, &tokens);
        sim_node_crash(&cluster->nodes[leader]);
        sim_cluster_restart_later(cluster, leader, 300 * MS);
        lock(cluster, &tokens);
        step_take_snapshot(cluster, step_leader(cluster));
    }
}

static bool takes_no_snapshot(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    return !step_info(cluster, step_leader(cluster)).snapshot_taking;
}

static void tokens_restored(struct sim_cluster *cluster)
{
    struct tokens tokens = {0};

    sim_workload_stop(&cluster->workload);
    lock(cluster, &tokens);
    pay_once(cluster);
    (void)sim_cluster_expect(cluster, takes_no_snapshot, NULL, 10 * SECOND, "snapshots",
                             "the leader takes no snapshot");
    if (cluster->world->violated) {
        return;
    }
    const struct iovec backup = back_up(cluster);
    for (unsigned i = 0; i < 5; i++) {
        lock(cluster, &tokens);
    }
    const uint64_t now_ms = store_time_ms(cluster->nodes[step_leader(cluster)].store);
    for (unsigned i = 1; i <= 3 && !cluster->world->violated; i++) {
        restore_and_lock(cluster, backup, now_ms + i * 1000, &tokens);
    }
    free(backup.iov_base);
}

const struct sim_scenario sim_scenarios_tokens[] = {
    {"tokens", "tokens of locks rise under other leaders and from snapshots", 3, 0, tokens_rise},
    {"tokens-restored", "tokens rise, and payments are not repeated, when one backup is restored again and again", 3, 0,
     tokens_restored},
    {NULL, NULL, 0, 0, NULL},
};
