#include "cmd/lockstep/cluster/recovery/lost_shard.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/levels.h"
#include "cmd/files/shard_succession.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/topology/report/object.h"
#include "store/arg.h"
#include "store/settings.h"
#include "store/succession.h"

#define TIMEOUT_MS 5000u
/* Peer links detect a dead host within 10 s, so this is a little longer. */
#define SILENCE_MS 12000u
#define POLL_MS 200u

/* --- The list ----------------------------------------------------------------------------------------------------- */

static bool add_member(struct new_cluster *members, const char *text)
{
    char id[21], host[SHARD_HOST_MAX + 1], port[6], peer_port[6], region[REGION_NAME_MAX + 1] = "", node[256];

    if (sscanf(text, "%20[0-9],%127[^,],%5[0-9],%5[0-9],%*[0-9],%16s", id, host, port, peer_port, region) < 4) {
        return false;
    }
    (void)snprintf(node, sizeof node, strchr(host, ':') != NULL ? "%s=[%s]:%s:%s%s%s" : "%s=%s:%s:%s%s%s", id, host,
                   port, peer_port, region[0] != '\0' ? "/" : "", region);
    return new_cluster_nodes(members, node);
}

bool listed_shard_parse(struct iovec row, struct listed_shard *shard, struct new_cluster *members)
{
    char text[STORE_SETTING_VALUE_MAX], *rest = NULL;
    int used = 0;

    (void)snprintf(text, sizeof text, "%.*s", (int)row.iov_len, (const char *)row.iov_base);
    bool ok = sscanf(text, "%32[0-9a-f] %32s %19" SCNu64 " %1d%n", shard->uuid, shard->name, &shard->since,
                     &shard->is_draining, &used) == 4 &&
              strlen(shard->uuid) == 32;
    for (char *one = strtok_r(text + used, " ", &rest); ok && members != NULL && one != NULL;
         one = strtok_r(NULL, " ", &rest)) {
        ok = add_member(members, one);
    }
    return ok;
}

/* True if this node should become the witness, whose groups the recovered shard gets. The newest shard list wins, and
 * then the most groups, since only some nodes have a group that is being added. */
static bool is_better_witness(struct lost_shard *lost, const struct address *node, const char *list)
{
    static struct node_status status; /* too large for the stack */
    const uint64_t version = strtoull(list, NULL, 10), known = lost->list != NULL ? strtoull(lost->list, NULL, 10) : 0;

    if (version < known || !node_status_fetch(node, TIMEOUT_MS, &status, lost->error) ||
        (lost->list != NULL && version == known && status.n_groups < lost->status.n_groups)) {
        return false;
    }
    lost->status = status;
    return true;
}

/* Keeps the node's list, unless that is older. Returns the node's feature level, or 0 with `error` set if the node gave
 * no list. */
static uint64_t ask_list(struct lost_shard *lost, const struct address *node)
{
    struct shard_asker asker = {.seeds = {.at = {*node}, .n = 1}, .timeout_ms = TIMEOUT_MS};
    json_t *reply = shard_ask(&asker, (const char *[]){"LIST"}, 1);
    const char *list = json_string_value(json_array_get(reply, 0)),
               *level = json_string_value(json_array_get(reply, 1));
    const uint64_t found = list != NULL && level != NULL ? strtoull(level, NULL, 10) : 0;

    if (reply == NULL && answer_of(asker.error).kind == ANSWER_UNCONFIRMED) {
        (void)FAIL(lost->error,
                   "the shard of %s:%u has restarted, and no other one has confirmed it. If these are its "
                   "newest nodes, run `lockstep shard confirm` with this --addr, then this command again",
                   node->host, node->port);
    } else if (reply == NULL && answer_of(asker.error).kind == ANSWER_NO_LEADER) {
        (void)FAIL(lost->error,
                   "%s:%u has just restarted, or its shard has no leader: run this command again in a "
                   "moment, or name a node of another shard",
                   node->host, node->port);
    } else if (found == 0) {
        (void)FAIL(lost->error,
                   "%s. --addr must name a node of another shard, of version 0.4 or later. For a "
                   "cluster with one shard, see `lockstep recover --help`",
                   reply == NULL ? leader_reason(asker.error) : "the reply makes no sense");
    } else if (is_better_witness(lost, node, list)) {
        char *copy = strdup(list);
        if (copy != NULL) {
            free(lost->list);
            lost->list = copy;
            lost->witness = *node;
        }
    }
    json_decref(reply);
    return found;
}

/* Asks the nodes of all other shards for their shard list, since any may know of a change that the others have missed.
 * The first shard's nodes are the most authoritative, and are asked last. */
static bool ask_all(struct lost_shard *lost, const char *name)
{
    for (unsigned number = STORE_SHARDS_MAX; number-- > 0;) {
        struct new_cluster members = {.n_nodes = 0};
        struct listed_shard shard;
        uint64_t level = 0;
        if (!listed_shard_parse(shard_succession_line(lost->list, 1 + number), &shard, &members) ||
            strcmp(shard.name, name) == 0) {
            continue;
        }
        for (unsigned i = 0; i < members.n_nodes; i++) {
            const uint64_t said = ask_list(lost, &members.nodes[i].client);
            level = said > level ? said : level;
        }
        if (level != 0 && level < LEVEL_RECOVERY) {
            return FAIL(lost->error, "shard %s is not at feature level 9: first send LOCKSTEP UPGRADE to its leader",
                        shard.name);
        }
    }
    return true;
}

static bool find_row(struct lost_shard *lost, const char *name)
{
    for (lost->number = 0; lost->number < STORE_SHARDS_MAX; lost->number++) {
        const struct iovec row = shard_succession_line(lost->list, 1 + lost->number);
        if (listed_shard_parse(row, &lost->row, NULL) && strcmp(lost->row.name, name) == 0) {
            return (listed_shard_parse(row, &lost->row, &lost->members) &&
                    listed_shard_parse(shard_succession_line(lost->list, 1), &lost->first, NULL) &&
                    shard_head_together(shard_succession_line(lost->list, 0), &lost->together)) ||
                   FAIL(lost->error, "the list of shards makes no sense");
        }
    }
    return FAIL(lost->error, "there is no shard \"%.40s\": lockstep shard status shows them", name);
}

/* --- Is it lost? -------------------------------------------------------------------------------------------------- */

static void find_running(struct lost_shard *lost)
{
    static struct node_status status; /* too large for the stack */
    char error[CONNECTION_ERROR_MAX];

    for (unsigned i = 0; i < lost->members.n_nodes && lost->running == 0; i++) {
        if (node_status_fetch(&lost->members.nodes[i].client, TIMEOUT_MS, &status, error) &&
            (strcmp(status.cluster, lost->row.uuid) == 0 || strcmp(status.shard, lost->row.name) == 0)) {
            lost->running = status.id;
        }
    }
}

static bool is_led(const json_t *shard)
{
    const json_t *groups = json_object_get(shard, "groups");
    bool is = object_number(shard, "leader") != 0;

    for (size_t i = 0; i < json_array_size(groups); i++) {
        is = is || object_number(json_array_get(groups, i), "leader") != 0;
    }
    return is;
}

static bool await_silence(struct lost_shard *lost)
{
    struct shard_asker asker = {.seeds = {.at = {lost->witness}, .n = 1}};

    for (const uint64_t until_ms = now_ms() + SILENCE_MS;; pause_ms(POLL_MS)) {
        json_decref(lost->shards);
        if ((lost->shards = shard_ask_status(&asker)) == NULL) {
            return FAIL(lost->error, "%s", leader_reason(asker.error));
        }
        if (!is_led(shard_find(lost->shards, lost->row.name))) {
            return true;
        }
        if (lost->running != 0 || now_ms() >= until_ms) {
            return FAIL(lost->error, "shard %s is not lost: it has a leader. %s", lost->row.name,
                        lost->status.n_groups > 0
                            ? "For a lost region, run `lockstep region recover`"
                            : "If its nodes run with old or empty data directories, stop them first");
        }
    }
}

bool lost_shard_find(struct lost_shard *lost, const struct seeds *seeds, const char *name)
{
    for (unsigned i = 0; i < seeds->n && lost->list == NULL; i++) {
        (void)ask_list(lost, &seeds->at[i]);
    }
    if (lost->list == NULL || !ask_all(lost, name) || !find_row(lost, name)) {
        return false;
    }
    find_running(lost);
    if (!await_silence(lost)) {
        return false;
    }
    const json_t *shards = json_object_get(lost->shards, "shards");
    lost->down = json_array();
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        if (!is_led(shard) && !object_is(shard, "name", name)) {
            (void)json_array_append(lost->down, json_object_get(shard, "name"));
        }
    }
    return true;
}

/* --- What it had -------------------------------------------------------------------------------------------------- */

void lost_shard_slots(const struct lost_shard *lost, const char *group, struct slot_set *slots)
{
    json_t *status = group[0] != '\0' ? shard_list_narrow(lost->shards, group) : json_incref(lost->shards);

    if (!slot_set_parse(slots, arg_of(object_text(shard_find(status, lost->row.name), "ranges")))) {
        *slots = (struct slot_set){0};
    }
    json_decref(status);
}

/* Each row of the reply has a prefix, its group, and a state. */
static bool put_prefixes(struct reply_cursor *cursor, const char *group, struct store *store)
{
    struct reply_item row, prefix, owner, state;
    bool ok = reply_read(cursor, &row) && row.type == '*';

    while (ok && reply_read(cursor, &row)) {
        if (!reply_read(cursor, &prefix) || !reply_read(cursor, &owner) || !reply_read(cursor, &state) ||
            prefix.text == NULL || owner.text == NULL) {
            return false;
        }
        const struct iovec name = {(void *)(uintptr_t)prefix.text, prefix.len};
        const struct iovec holder = {(void *)(uintptr_t)owner.text, owner.len};
        ok = arg_equal(holder, arg_of(group)) ? name.iov_len == 0 || store_succession_open(store, name)
                                              : store_succession_away(store, name, holder);
    }
    return ok;
}

bool lost_shard_copy_prefixes(struct lost_shard *lost, const char *group, struct store *store)
{
    struct ask ask = {.argc = 3, .argv = (const char *[]){"LOCKSTEP", "PREFIX", "LIST"}, .timeout_ms = 6 * TIMEOUT_MS};
    const bool ok = ask_once(&ask, &lost->witness) && put_prefixes(&ask.reply, group, store);

    ask_fini(&ask);
    return ok || FAIL(lost->error, "the prefixes of %s:%u can't be copied: see `lockstep prefix list`",
                      lost->witness.host, lost->witness.port);
}

bool lost_shard_replace(struct lost_shard *lost, const char *row, uint32_t wait_s)
{
    struct shard_asker asker = {.wait_s = wait_s};

    shard_add_seeds(shard_find(lost->shards, SHARD_FIRST_NAME), &asker.seeds);
    json_t *reply = shard_ask(&asker, (const char *[]){"REPLACE", lost->row.uuid, row}, 3);
    const bool ok = reply != NULL;
    json_decref(reply);
    return ok || FAIL(lost->error, "shard " SHARD_FIRST_NAME " has not admitted the new nodes: %s%s",
                      leader_reason(asker.error),
                      answer_is_transient(asker.error) ? ". If it is lost, too, recover it first" : "");
}

void lost_shard_fini(struct lost_shard *lost)
{
    free(lost->list);
    json_decref(lost->shards);
    json_decref(lost->down);
}
