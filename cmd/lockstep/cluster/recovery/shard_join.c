#include "cmd/lockstep/cluster/recovery/shard_join.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/recovery/lost_shard.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"

#define TIMEOUT_MS 5000u
#define PROBE_MS 1000u
#define POLL_MS 200u
#define ANSWER_BYTES 2048u
#define ERROR_BYTES 1024u

struct joining {
    struct shard_recover_options *options;
    struct address node; /* the address given with --join */
    struct node_status status;
    struct new_cluster shard;
    char answer[ANSWER_BYTES]; /* the reply to LOCKSTEP JOIN */
    char error[ERROR_BYTES];
};

static bool knows_members(const struct node_status *status)
{
    bool knows = status->n_members > 0 && status->shard[0] != '\0';

    for (unsigned g = 0; g < status->n_groups; g++) {
        knows = knows && status->groups[g].n_members > 0;
    }
    return knows;
}

/* True if the node votes in any group. With regions, a node is a permanent learner in the groups of other regions. */
static bool votes_in_a_group(const struct node_status *status, uint64_t id)
{
    bool votes = false;

    for (unsigned g = 0; g < status->n_groups; g++) {
        for (unsigned i = 0; i < status->groups[g].n_members; i++) {
            votes = votes || (status->groups[g].members[i].id == id && status->groups[g].members[i].voter);
        }
    }
    return votes;
}

/* The node may still be starting, or loading its snapshot. */
static bool await_members(struct joining *j)
{
    const uint64_t until_ms = now_ms() + (uint64_t)j->options->wait_s * 1000;

    for (bool has_told = false;; has_told = true) {
        if (node_status_fetch(&j->node, TIMEOUT_MS, &j->status, j->error)) {
            if (knows_members(&j->status)) {
                return true;
            }
            (void)snprintf(j->error, sizeof j->error,
                           "%.200s does not know its shard yet, or its cluster has no shards", j->options->join);
        }
        if (now_ms() >= until_ms) {
            return false;
        }
        if (!has_told) {
            fprintf(stderr, "%s: trying again for %u s\n", j->error, j->options->wait_s);
        }
        pause_ms(POLL_MS);
    }
}

/* True if the member has joined already, and runs. One that has just started may not have a link yet. */
static bool is_running(const struct joining *j, const struct node_member *member)
{
    static struct node_status status; /* too large for the stack */
    char error[ERROR_BYTES];

    return member->is_linked || (node_status_fetch(&member->address, PROBE_MS, &status, error) &&
                                 status.id == member->id && strcmp(status.cluster, j->status.cluster) == 0);
}

/* Returns why no directory may be written for this member, or NULL. A voter must not begin again with an empty log, and
 * two nodes must not have the same id. */
static const char *find_refusal(const struct joining *j, const struct node_member *member)
{
    if (member == NULL) {
        return "is not a member: `lockstep member list` shows them";
    }
    if (member->voter || votes_in_a_group(&j->status, member->id)) {
        return "is a voter, so no recovery waits for it. If it has lost its disk, replace it";
    }
    return is_running(j, member) ? "has joined already, and is running: check --id. `lockstep member list` shows the "
                                   "members"
                                 : NULL;
}

/* Copies the list of members. */
static bool take_members(struct joining *j)
{
    const struct shard_recover_options *o = j->options;
    const struct node_member *own = NULL;

    for (unsigned i = 0; i < j->status.n_members && i < REPLICA_SERVERS_MAX; i++) {
        const struct node_member *m = &j->status.members[i];
        own = m->id == o->id ? m : own;
        j->shard.nodes[i].id = m->id;
        j->shard.nodes[i].client = m->address;
        j->shard.n_nodes++;
    }
    j->shard.id = o->id;
    if (strcmp(j->status.shard, o->name) != 0) {
        (void)snprintf(j->error, sizeof j->error,
                       "%.200s is a node of the shard %s: --join must name the recovered node of %.40s", o->join,
                       j->status.shard, o->name);
        return false;
    }
    const char *refusal = find_refusal(j, own);
    if (refusal != NULL) {
        (void)snprintf(j->error, sizeof j->error, "node %" PRIu64 ".%s %s", o->id, o->name, refusal);
    }
    return refusal == NULL;
}

static bool ask_to_join(struct joining *j)
{
    struct connection *connection = connection_open(&j->node, TIMEOUT_MS, true, j->error);
    struct reply_cursor cursor;
    struct reply_item item;

    if (connection == NULL) {
        return false;
    }
    bool ok = connection_ask(connection, 2, (const char *[]){"LOCKSTEP", "JOIN"}, &cursor) &&
              reply_read(&cursor, &item) && item.type == '$' && item.text != NULL && item.len < sizeof j->answer;
    if (ok) {
        (void)snprintf(j->answer, sizeof j->answer, "%.*s", (int)item.len, item.text);
    }
    connection_close(connection);
    (void)snprintf(j->error, sizeof j->error, "%.200s gives no answer to LOCKSTEP JOIN: try again", j->options->join);
    return ok && strstr(j->answer, j->status.cluster) != NULL && new_cluster_uuid(&j->shard, j->status.cluster);
}

int shard_join(struct shard_recover_options *o)
{
    static struct joining j; /* too large for the stack */

    if (o->from != NULL || o->empty || o->nodes != NULL || o->dry_run || o->to.path == NULL || o->id == 0) {
        fputs("lockstep shard: recover --join needs --to and --id, and takes none of --from, --empty, --nodes and "
              "--dry-run (lockstep shard --help)\n",
              stderr);
        return EXIT_USAGE;
    }
    j.options = o;
    if (!option_address("--join", o->join, &j.node)) {
        return EXIT_USAGE;
    }
    if (!target_dir_prepare(&o->to, j.error) || !await_members(&j) || !take_members(&j) || !ask_to_join(&j) ||
        !new_cluster_write_joiner(&j.shard, j.answer, &o->to, j.error)) {
        fprintf(stderr, "lockstep shard: %s\n", j.error);
        return EXIT_FAILED;
    }
    if (o->json) {
        json_print(json_pack("{s:s, s:b}", "shard", o->name, "written", true));
    } else {
        printf("Start node %" PRIu64 ".%s with its usual options. It gets the data from the shard's leader.\n", o->id,
               o->name);
    }
    return EXIT_OK;
}
