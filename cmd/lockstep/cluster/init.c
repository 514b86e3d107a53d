/* `lockstep init`: founds a cluster or a shard whose nodes have `wait-for-init`. First every founder must say that it
 * is empty and that no cluster claims it. Only then each gets the permission to elect a first leader. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/pool_init.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/directory.h"
#include "cmd/lockstep/terminal.h"
#include "store/slots.h"

#define TIMEOUT_MS_DEFAULT 2000u
#define WAIT_S_DEFAULT 15u
#define POLL_MS 100u
#define ELECTION_WAIT_MS 130000u /* two of the longest election timeouts */

static const char usage_text[] =
    "Usage: lockstep init [OPTION]...\n"
    "Found a new, empty cluster or shard from nodes that have the option wait-for-init.\n"
    "\n"
    "Run it once. Every node in the member lines must answer. Nothing is changed if one of\n"
    "them has data, or if a running cluster knows one of them. After the loss of all disks,\n"
    "use `lockstep restore` instead.\n"
    "\n"
    "With --shards, the cluster is made of nodes that wait in the pool, and --addr names the\n"
    "first node of each host. After an interruption, run the same command again.\n"
    "\n" SEEDS_TEXT "  --shards N              found 1 to 64 shards from the pool\n"
    "  --wait SECONDS          how long to wait for nodes that are starting (default 15)\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 2000)\n"
    "  --if-new                exit with 0 also if the cluster exists already\n"
    "  --json                  print one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  the cluster was founded, and has a leader\n" EXIT_CHANGE_TEXT "  3  the cluster exists already\n";

/* In ascending order of precedence. */
enum finding { FINDING_READY, FINDING_WAITS, FINDING_EXISTS };

struct init {
    struct seeds seeds;
    uint32_t wait_s, timeout_ms, n_shards;
    bool if_new, json;
    struct node_status founded;
    struct node_founding plan; /* the plan as reported by the first node that answers */
    char cluster[33];
    enum finding finding;
    char why[1024]; /* the reason, unless the finding is FINDING_READY */
};

static void find(struct init *init, enum finding finding, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void find(struct init *init, enum finding finding, const char *format, ...)
{
    va_list args;

    if (finding > init->finding) {
        init->finding = finding;
        va_start(args, format);
        (void)vsnprintf(init->why, sizeof init->why, format, args);
        va_end(args);
    }
}

static void check_founder(struct init *init, const struct node_founder *founder)
{
    char error[CONNECTION_ERROR_MAX], address[ADDRESS_TEXT_MAX];
    struct node_status status;
    const char *stage = status.founding.stage;

    address_format(address, &founder->address);
    if (!node_status_fetch(&founder->address, init->timeout_ms, &status, error)) {
        find(init, FINDING_WAITS, "node %" PRIu64 " at %s does not answer, so it may have data: %s", founder->id,
             address, error);
    } else if (strcmp(status.cluster, init->cluster) != 0 || status.id != founder->id) {
        find(init, FINDING_WAITS, "%s is not node %" PRIu64 " of this cluster: compare cluster-name and member lines",
             address, founder->id);
    } else if (stage[0] == '\0') {
        find(init, FINDING_EXISTS, "node %" PRIu64 " at %s has data, or joins a cluster", founder->id, address);
    } else if (strcmp(stage, "ready") != 0 && strcmp(stage, "electing") != 0) {
        find(init, FINDING_WAITS, "node %" PRIu64 " at %s says: %s", founder->id, address, status.founding.why);
    }
}

static void poll_nodes(struct init *init)
{
    char error[CONNECTION_ERROR_MAX];
    struct node_status status;
    unsigned at;

    init->finding = FINDING_READY;
    if (!node_status_first(&init->seeds, init->timeout_ms, &status, &at, error)) {
        find(init, FINDING_WAITS, "no node answers: %s", error);
        return;
    }
    init->plan = status.founding;
    memcpy(init->cluster, status.cluster, sizeof init->cluster);
    if (init->plan.n_founders <= 1) {
        init->plan.founders[0] = (struct node_founder){status.id, init->seeds.at[at]};
        init->plan.n_founders = 1;
    }
    for (unsigned i = 0; i < init->plan.n_founders; i++) {
        check_founder(init, &init->plan.founders[i]);
    }
}

/* Sends LOCKSTEP INIT to each initial member. One that has data by now, as after a concurrent init, is no error. */
static bool permit(const struct init *init)
{
    static const char *const words[] = {"LOCKSTEP", "INIT"};
    char reply[LEADER_REPLY_MAX];

    for (unsigned i = 0; i < init->plan.n_founders; i++) {
        const struct node_founder *founder = &init->plan.founders[i];
        if (!leader_ask(&founder->address, init->timeout_ms, 2, words, reply) &&
            answer_of(reply).kind != ANSWER_HAS_DATA) {
            fprintf(stderr, "lockstep init: node %" PRIu64 ": %s\nRun the command again.\n", founder->id,
                    leader_reason(reply));
            return false;
        }
    }
    return true;
}

static bool has_all_leaders(const struct node_status *status)
{
    bool has = status->leader != 0 && status->history.id != 0;

    for (unsigned i = 0; i < status->n_groups; i++) {
        has = has && status->groups[i].leader != 0 && status->groups[i].history.id != 0;
    }
    return has;
}

static int await_leaders(struct init *init)
{
    const uint64_t until_ms = now_ms() + ELECTION_WAIT_MS;
    char error[CONNECTION_ERROR_MAX];
    struct node_status status = {0};

    for (unsigned i = 0; i < init->plan.n_founders; i++) {
        while (!node_status_fetch(&init->plan.founders[i].address, init->timeout_ms, &status, error) ||
               !has_all_leaders(&status)) {
            if (now_ms() >= until_ms) {
                fprintf(stderr, "lockstep init: node %" PRIu64 " has no leader: see `lockstep status` and its log\n",
                        init->plan.founders[i].id);
                return EXIT_FAILED;
            }
            pause_ms(POLL_MS);
        }
    }
    init->founded = status;
    return EXIT_OK;
}

/* Prints the nodes of the first range in CLUSTER SLOTS, from which a client learns all others. With `standalone yes`,
 * the nodes refuse that command, and nothing is printed. */
static void print_cluster_addresses(const struct init *init)
{
    char error[CONNECTION_ERROR_MAX], text[ADDRESS_TEXT_MAX];
    json_t *slots = query_run(&init->seeds.at[0], init->timeout_ms, "CLUSTER SLOTS", error);
    const json_t *range = json_array_get(slots, 0);

    for (size_t i = 2; i < json_array_size(range); i++) { /* the nodes follow the first and the last slot */
        struct address address;
        const char *host = "";
        int port = 0;
        (void)json_unpack(json_array_get(range, i), "[si]", &host, &port);
        (void)snprintf(address.host, sizeof address.host, "%s", host);
        address.port = (unsigned)port;
        address_format(text, &address);
        printf("%s%s%s", i == 2 ? "For failover, give clients in cluster mode these addresses:\n  " : ",", text,
               i + 1 == json_array_size(range) ? "\n" : "");
    }
    json_decref(slots);
}

static void report_founded(const struct init *init)
{
    const struct node_status *status = &init->founded;
    char history[HISTORY_TEXT_BYTES];

    history_id_format(status->history.id, history);
    if (init->json) {
        json_print(json_pack("{s:b, s:s, s:s}", "founded", true, "cluster", status->cluster, "history", history));
    } else if (init->n_shards > 0) {
        printf("Founded with %u shard%s.\n", init->n_shards, init->n_shards == 1 ? "" : "s");
        directory_print_url();
        print_cluster_addresses(init);
    } else {
        printf("Founded with %u node%s, history %s. Node %" PRIu64 " leads.\n", init->plan.n_founders,
               init->plan.n_founders == 1 ? "" : "s", history, status->leader);
    }
}

static int report_existing(const struct init *init)
{
    if (init->json) {
        json_print(json_pack("{s:b, s:s}", "founded", false, "cluster", init->cluster));
    } else {
        fprintf(init->if_new ? stdout : stderr, "%sthe cluster exists already: %s. Nothing was changed\n",
                init->if_new ? "" : "lockstep init: ", init->why);
    }
    return init->if_new ? EXIT_OK : EXIT_PARTLY;
}

static int found(void *ctx, const struct seeds *founders)
{
    struct init *init = ctx;
    const uint64_t until_ms = now_ms() + (uint64_t)init->wait_s * 1000;

    init->seeds = *founders;
    for (poll_nodes(init); init->finding == FINDING_WAITS && now_ms() < until_ms; poll_nodes(init)) {
        pause_ms(POLL_MS);
    }
    if (init->finding == FINDING_EXISTS) {
        return EXIT_PARTLY;
    }
    if (init->finding == FINDING_WAITS) {
        fprintf(stderr, "lockstep init: %s\n%s\n", init->why,
                init->n_shards > 0 ? "Run the same command again." : "Nothing was changed.");
        return EXIT_FAILED;
    }
    return permit(init) ? await_leaders(init) : EXIT_FAILED;
}

static int found_from_pool(struct init *init)
{
    const struct seeds hosts = init->seeds;
    struct pool_init pool = {&hosts, init->n_shards, init->wait_s, init->timeout_ms, found, init, {.n = 0}};
    char error[CONNECTION_ERROR_MAX];
    unsigned at;

    terminal_divert(init->json);
    const int code = pool_init_run(&pool);
    terminal_divert(false);
    if (pool.members.n > 0 && node_status_first(&pool.members, init->timeout_ms, &init->founded, &at, error)) {
        memcpy(init->cluster, init->founded.cluster, sizeof init->cluster);
    }
    find(init, FINDING_EXISTS, pool.members.n > 0 ? "it has data" : "these hosts are in its pool");
    return code;
}

bool init_pool_if_new(const struct seeds *hosts, unsigned n_shards)
{
    struct init init = {
        .seeds = *hosts, .wait_s = WAIT_S_DEFAULT, .timeout_ms = TIMEOUT_MS_DEFAULT, .n_shards = n_shards};

    return found_from_pool(&init) != EXIT_FAILED;
}

int command_init(int argc, char **argv)
{
    struct init init = {.wait_s = WAIT_S_DEFAULT, .timeout_ms = TIMEOUT_MS_DEFAULT};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &init.seeds},
                                        {.name = "wait", .u32 = &init.wait_s, .min = 0, .max = 86400},
                                        {.name = "timeout-ms", .u32 = &init.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "shards", .u32 = &init.n_shards, .min = 1, .max = STORE_SHARDS_MAX},
                                        {.name = "if-new", .flag = &init.if_new},
                                        {.name = "json", .flag = &init.json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    const int result = init.n_shards > 0 ? found_from_pool(&init) : found(&init, &init.seeds);
    if (result == EXIT_OK) {
        report_founded(&init);
    }
    return result == EXIT_PARTLY ? report_existing(&init) : result;
}
