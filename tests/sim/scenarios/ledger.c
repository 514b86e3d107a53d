/* A bank: clients move money between accounts of one ledger, and repeat whatever was not answered. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_command.h"

#define CLIENTS 6u
#define ACCOUNTS 5u /* and "bank", which may be overdrawn */
#define LINE_BYTES 256u
#define PATIENCE_US (1500 * MS)
/* Pays, and ships unless it is a retry. Spaces would separate arguments. */
#define SHIP_SCRIPT                                                                                                    \
    "local\tr=redis.call('LEDGER.TRANSFER',KEYS[1],ARGV[1],'bank','a0',1,'WITHSTATUS')"                                \
    "if\tr[4]==0\tthen\tredis.call('INCR',KEYS[2])end\treturn\tr[2]"

/* One try of a client. It stays until its node has answered, even if the client has given up. */
struct
try {
    struct sim_request request; /* first */
    char words[LINE_BYTES];
    bool done;
    enum sim_result result;
    struct try *next;
};

struct teller {
    char line[LINE_BYTES];
    char reply[LINE_BYTES];                           /* the first one to this line; "": none yet */
    char old_line[LINE_BYTES], old_reply[LINE_BYTES]; /* a transfer for a late retry */
    uint64_t since_us, old_us;
    unsigned n; /* lines so far */
    struct try *try;
};

struct bank {
    struct sim_cluster *cluster;
    struct teller tellers[CLIENTS];
    struct try *tries;
    unsigned answered, repeated, repeated_late;
    bool trims;
    struct teller archiver;
    uint64_t archived, orders; /* entries that it has read, and those of SHIP_SCRIPT among them */
    char position[48];
};

static void done_cb(struct sim_request *request, enum sim_result result)
{
    struct try *try = (struct try *)(void *)request;

    try->done = true;
    try->result = result;
}

static void send(struct bank *bank, struct teller *teller)
{
    struct sim_cluster *cluster = bank->cluster;
    const int leader = sim_cluster_leader(cluster);
    const unsigned node =
        leader >= 0 ? (unsigned)leader : (unsigned)sim_random_below(&cluster->random, cluster->n_nodes);
    struct try *try = calloc(1, sizeof *try);

    if (try == NULL) {
        abort();
    }
    memcpy(try->words, teller->line, sizeof try->words);
    try->request.argc = sim_command_words(try->request.argv, try->words);
    sim_reply_init(&try->request.reply);
    try->request.done = done_cb;
    try->next = bank->tries;
    bank->tries = try;
    teller->try = try;
    teller->since_us = cluster->world->now_us;
    sim_driver_send(&cluster->drivers[node], &try->request);
}

/* A transfer of one to three legs, or the end of one that is perhaps pending. */
static void choose(struct bank *bank, unsigned number)
{
    struct teller *teller = &bank->tellers[number];
    struct sim_random *random = &bank->cluster->random;
    const unsigned kind = (unsigned)sim_random_below(random, 10);
    size_t at;

    teller->reply[0] = '\0';
    if (kind < 3 && teller->n > 0) {
        (void)snprintf(teller->line, LINE_BYTES, "%s books t%u-%u", kind < 2 ? "LEDGER.POST" : "LEDGER.VOID", number,
                       teller->n - 1);
        return;
    }
    if (kind == 3 && bank->trims) {
        (void)snprintf(teller->line, LINE_BYTES, "EVAL " SHIP_SCRIPT " 2 books shipped order%u-%u", number,
                       teller->n++);
        return;
    }
    at = (size_t)snprintf(teller->line, LINE_BYTES, "LEDGER.TRANSFER books t%u-%u", number, teller->n++);
    for (uint64_t leg = 0, legs = 1 + sim_random_below(random, 3); leg < legs; leg++) {
        const unsigned from = (unsigned)sim_random_below(random, ACCOUNTS);
        const unsigned to = (from + 1 + (unsigned)sim_random_below(random, ACCOUNTS - 1)) % ACCOUNTS;
        at += (size_t)snprintf(teller->line + at, LINE_BYTES - at, "%s a%u a%u %u", leg > 0 ? " AND" : "", from, to,
                               1 + (unsigned)sim_random_below(random, 60));
    }
    if (kind > 7) {
        (void)snprintf(teller->line + at, LINE_BYTES - at, " PENDING 1");
    }
}

/* A reply has come: it must be the first one. Some lines are sent once more, as if the reply had been lost. */
static void hear(struct bank *bank, unsigned number)
{
    struct teller *teller = &bank->tellers[number];
    const char *reply = sim_reply_bytes(&teller->try->request.reply, 0);

    bank->answered++;
    if (teller->reply[0] != '\0' && strcmp(teller->reply, reply) != 0 && strstr(teller->line, "TRANSFER") != NULL) {
        sim_world_violation(bank->cluster->world, "ledger", "%s got %s first, and then %s", teller->line, teller->reply,
                            reply);
    }
    (void)snprintf(teller->reply, LINE_BYTES, "%s", reply);
    if (teller->old_us == 0 && strstr(teller->line, "TRANSFER") != NULL &&
        strcmp(teller->line, teller->old_line) != 0) {
        memcpy(teller->old_line, teller->line, LINE_BYTES);
        memcpy(teller->old_reply, teller->reply, LINE_BYTES);
        teller->old_us = bank->cluster->world->now_us;
    }
    if (teller->old_us > 0 && bank->cluster->world->now_us > teller->old_us + 1500 * MS) {
        memcpy(teller->line, teller->old_line, LINE_BYTES);
        memcpy(teller->reply, teller->old_reply, LINE_BYTES);
        teller->old_us = 0;
        bank->repeated_late++;
    } else if (sim_random_below(&bank->cluster->random, 4) == 0) {
        bank->repeated++;
    } else {
        choose(bank, number);
    }
    send(bank, teller);
}

static void tellers_work(struct bank *bank)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct teller *teller = &bank->tellers[i];

        if (teller->try->done && teller->try->result == SIM_RESULT_OK) {
            hear(bank, i);
        } else if (teller->try->done || bank->cluster->world->now_us - teller->since_us > PATIENCE_US) {
            send(bank, teller);
        }
    }
}

/* The node's store answers at once. */
static const struct sim_reply *ask(struct sim_cluster *cluster, struct sim_reply *reply, const char *line)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    sim_reply_reset(reply);
    sim_command_read(cluster->nodes[step_leader(cluster)].store, argv, argc, reply);
    return reply;
}

/* Reads on in the journal: every number once, and nobody below the floor at any time. */
static void check_journal(struct bank *bank, struct sim_reply *reply)
{
    struct sim_cluster *cluster = bank->cluster;
    char line[LINE_BYTES];

    while (!cluster->world->violated) {
        (void)snprintf(line, sizeof line, "XRANGE books (%s + COUNT 1", bank->position);
        if (ask(cluster, reply, line)->values[0].integer == 0) {
            return;
        }
        const char *from = sim_reply_bytes(reply, 11), *balance = sim_reply_bytes(reply, 17);
        const uint64_t n = ++bank->archived;

        if (strtoull(sim_reply_bytes(reply, 5), NULL, 10) != n) {
            sim_world_violation(cluster->world, "ledger", "entry %" PRIu64 " has the number %s", n,
                                sim_reply_bytes(reply, 5));
        }
        if (balance[0] == '-' && strcmp(from, "bank") != 0) {
            sim_world_violation(cluster->world, "ledger", "entry %" PRIu64 " leaves %s with %s", n, from, balance);
        }
        bank->orders += strncmp(sim_reply_bytes(reply, 9), "order", 5) == 0;
        (void)snprintf(bank->position, sizeof bank->position, "%s", sim_reply_bytes(reply, 2));
    }
}

static void archive(struct bank *bank, struct sim_reply *reply)
{
    check_journal(bank, reply);
    (void)snprintf(bank->archiver.line, LINE_BYTES, "LEDGER.ACK books archive %" PRIu64 " %s", bank->archived,
                   bank->position);
    send(bank, &bank->archiver);
}

/* No client writes any more, so ticks alone must trim the rest. */
static void check_trimmed(struct bank *bank, struct sim_reply *reply)
{
    struct sim_cluster *cluster = bank->cluster;

    archive(bank, reply);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, ask(cluster, reply, "XLEN books")->values[0].integer == 0, "the journal is trimmed");
    step_require(cluster, bank->orders > 10 && bank->repeated_late > 10, "scripts pay, and retries come late");
    if (!cluster->world->violated &&
        strtoull(sim_reply_bytes(ask(cluster, reply, "GET shipped"), 0), NULL, 10) != bank->orders) {
        sim_world_violation(cluster->world, "ledger", "%" PRIu64 " orders are paid, and %s shipped", bank->orders,
                            sim_reply_bytes(reply, 0));
    }
}

static void check_sum(struct sim_cluster *cluster, struct sim_reply *reply)
{
    int64_t sum = ask(cluster, reply, "LEDGER.BALANCE books bank")->values[2].integer;

    for (unsigned i = 0; i < ACCOUNTS; i++) {
        char line[LINE_BYTES];
        (void)snprintf(line, sizeof line, "LEDGER.BALANCE books a%u", i);
        sum += ask(cluster, reply, line)->values[2].integer;
        step_require(cluster, reply->values[3].integer == 0, "every reservation has ended");
    }
    if (sum != 0) {
        sim_world_violation(cluster->world, "ledger", "the balances have the sum %" PRId64, sum);
    }
}

/* Money that is there before the clients come. */
static void open_accounts(struct sim_cluster *cluster)
{
    char line[LINE_BYTES];

    sim_mixer_send(&cluster->mixer, step_leader(cluster), "LEDGER.OPEN books bank NOFLOOR");
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        (void)snprintf(line, sizeof line, "LEDGER.OPEN books a%u", i);
        sim_mixer_send(&cluster->mixer, step_leader(cluster), line);
        (void)snprintf(line, sizeof line, "LEDGER.TRANSFER books in%u bank a%u 100", i, i);
        sim_mixer_send(&cluster->mixer, step_leader(cluster), line);
    }
    sim_cluster_run(cluster, 1 * SECOND);
}

/* Whoever is short of memory, or careless, can't remove the ledger. */
static void try_to_remove(struct sim_cluster *cluster)
{
    static const char *const lines[] = {"DEL books", "SET books 1", "FLUSHALL", "RENAME books other", "SWAPDB 0 1"};
    const unsigned leader = step_leader(cluster);

    for (unsigned i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        sim_mixer_send(&cluster->mixer, leader, lines[i]);
    }
    sim_mixer_evict(&cluster->mixer, leader, "books", store_revision(cluster->nodes[leader].store));
}

static void bank_close(struct bank *bank)
{
    while (bank->tries != NULL) {
        struct try *next = bank->tries->next;

        sim_reply_fini(&bank->tries->request.reply);
        free(bank->tries);
        bank->tries = next;
    }
}

static bool all_done(struct sim_cluster *cluster, void *arg)
{
    const struct bank *bank = arg;

    (void)cluster;
    for (const struct try *try = bank->tries; try != NULL; try = try->next) {
        if (!try->done) {
            return false;
        }
    }
    return true;
}

static void run_bank(struct sim_cluster *cluster, bool trims, unsigned turns)
{
    const struct replica_snapshot_config config = {.log_bytes = 32 * KIB, .keep_bytes = 16 * KIB, .slice_bytes = 512};
    struct bank bank = {.cluster = cluster, .trims = trims, .position = "0-0"};
    struct sim_reply reply;

    sim_reply_init(&reply);
    step_configure_snapshots(cluster, &config);
    open_accounts(cluster);
    sim_mixer_start(&cluster->mixer, trims ? 100 * MS : 5 * MS);
    for (unsigned i = 0; i < CLIENTS; i++) {
        choose(&bank, i);
        send(&bank, &bank.tellers[i]);
    }
    for (unsigned turn = 1; turn <= turns && !cluster->world->violated; turn++) {
        sim_cluster_run(cluster, 5 * MS);
        tellers_work(&bank);
        if (trims && turn % 20 == 0 && (turn < 600 || turn > 950)) { /* the archiver is away for longer than KEEP */
            archive(&bank, &reply);
        }
        if (turn % 500 == 0) {
            const unsigned node = turn % 1000 == 0 ? (unsigned)sim_random_below(&cluster->random, cluster->n_nodes)
                                                   : step_leader(cluster);
            try_to_remove(cluster);
            sim_node_crash(&cluster->nodes[node]);
            sim_cluster_restart_later(cluster, node, sim_random_below(&cluster->random, 500 * MS));
        }
    }
    sim_cluster_expect(cluster, all_done, &bank, 30 * SECOND, "ledger", "every request ends");
    step_expect_write(cluster, 6 * SECOND, "writes go on");
    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, 3 * SECOND); /* the last reservations end */
    check_journal(&bank, &reply);
    step_require(cluster, bank.archived > 100, "the journal has some entries");
    if (trims) {
        check_trimmed(&bank, &reply);
    }
    check_sum(cluster, &reply);
    sim_reply_fini(&reply);
    step_require(cluster, bank.repeated > 50, "many requests are repeated");
    bank_close(&bank);
}

static void ledger_bank(struct sim_cluster *cluster)
{
    run_bank(cluster, false, 3000);
}

static void ledger_trim(struct sim_cluster *cluster)
{
    sim_mixer_send(&cluster->mixer, step_leader(cluster), "LEDGER.CONFIG books KEEP 1");
    sim_mixer_send(&cluster->mixer, step_leader(cluster), "LEDGER.CONSUMER CREATE books archive");
    run_bank(cluster, true, 1300);
}

const struct sim_scenario sim_scenarios_ledger[] = {
    {"ledger-bank", "transfers that are repeated, with crashes, snapshots and attempts to remove the ledger", 3, 0,
     ledger_bank},
    {"ledger-trim", "a journal is archived and trimmed, with crashes, scripts and late retries", 3, 0, ledger_trim},
    {NULL, NULL, 0, 0, NULL},
};
