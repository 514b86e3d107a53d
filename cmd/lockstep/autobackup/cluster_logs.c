#include "cmd/lockstep/autobackup/cluster_logs.h"

#include "base/levels.h"
#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/topology/report/object.h"

static void miss(struct cluster_logs *s, const char *what, const char *why)
{
    const size_t len = strlen(s->error);

    (void)snprintf(s->error + len, sizeof s->error - len, "%s%s%s", len > 0 ? "; " : "", what, why);
}

static void add_log(struct cluster_logs *s, const struct cluster_view *view, const struct log_name *name)
{
    struct cluster_log log = {.name = *name};
    char title[LOG_TITLE_MAX];

    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        struct node_status status = node->status;
        if (!node->up || !node_status_choose(&status, name->group)) {
            continue;
        }
        if (s->shards != 0 && strcmp(status.shard, name->shard) != 0) {
            continue; /* this node may have restarted on an empty disk, and its log would displace the shard's */
        }
        const struct node_group *group = node_status_group(&status, name->group);
        if (group != NULL && merge_uuid_text_is_tombstone(group->successor.uuid)) {
            return; /* a merge group that has ended */
        }
        if (strcmp(status.role, "leader") == 0 && status.term > log.term) {
            log.leader = node->member.address;
            log.term = status.term;
            log.n_groups = status.n_groups;
            log.gives_digests = status.feature_level_max >= LEVEL_DIGESTS;
            log.history = status.history;
            log.name.history = status.history.id;
            memcpy(log.name.uuid, status.cluster, sizeof log.name.uuid);
        }
    }
    json_t *packed = log_name_pack(&log.name); /* the uuid will be used in a path */
    if (log_name_unpack(packed, &log.name) && s->n < CLUSTER_LOGS_LOGS_MAX) {
        s->logs[s->n++] = log;
    } else {
        miss(s, log_name_title(name, title), " has no leader that answers");
    }
    json_decref(packed);
}

static void add_shard(struct cluster_logs *s, const struct cluster_status_shard *shard)
{
    char groups[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    const unsigned n = cluster_view_groups(&shard->view, groups);
    struct log_name name = {.number = (unsigned)object_number(shard->row, "number") % STORE_SHARDS_MAX};

    (void)snprintf(name.shard, sizeof name.shard, "%s", shard->row != NULL ? shard->view.shard : SHARD_FIRST_NAME);
    s->shards |= shard->row != NULL ? UINT64_C(1) << name.number : 0;
    for (unsigned i = 0; i < n; i++) {
        memcpy(name.group, groups[i], sizeof name.group);
        add_log(s, &shard->view, &name);
    }
}

/* True if the nodes are of a retired or not yet admitted shard, which looks like an unsharded cluster. */
static bool is_outside(const struct cluster_logs *s)
{
    uint8_t uuid[16] = {0};

    log_name_uuid(&s->logs[0].name, uuid);
    return s->n > 0 && s->shards == 0 && shard_uuid_is_further(uuid);
}

/* True if in each group every slot has one owner. False if a shard is down, since its listed slots are only hints. */
static bool has_all_slots(const struct cluster_logs *s, const json_t *list)
{
    bool has = true;

    for (unsigned i = 0; has && list != NULL && i < s->n && s->logs[i].name.number == 0; i++) {
        json_t *own = shard_list_narrow(list, s->logs[i].name.group);
        const json_t *rows = json_object_get(own, "shards");
        has = shard_list_covers_slots(own);
        for (size_t k = 0; k < json_array_size(rows); k++) {
            has = has && !object_is(json_array_get(rows, k), "state", "down");
        }
        json_decref(own);
    }
    return has;
}

static void take_from(struct cluster_logs *s, const struct seeds *seeds)
{
    struct cluster_status cluster_status;
    const bool ok = cluster_status_get(&cluster_status, seeds, s->timeout_ms) && cluster_status.is_complete;
    const bool is_confirmed =
        /* Otherwise unseen logs would seem to have ended. */
        ok && cluster_status_confirm(&cluster_status, s->timeout_ms);

    s->n = 0;
    s->shards = 0;
    (void)snprintf(s->error, sizeof s->error, "%s", ok ? "" : cluster_status.error);
    for (unsigned i = 0; ok && i < cluster_status.n; i++) {
        add_shard(s, &cluster_status.shards[i]);
    }
    if (!is_confirmed && s->error[0] == '\0') {
        miss(s, "", cluster_status.error);
    } else if (is_confirmed && is_outside(s)) {
        miss(s, "--addr", " is of a shard outside the cluster: give nodes of the first shard");
    } else if (is_confirmed && shard_list_has_wrong_owners(cluster_status.list)) {
        miss(s, "", "some slots have no owner, or two: see lockstep shard status");
    }
    s->has_all_slots = is_confirmed && s->error[0] == '\0' && has_all_slots(s, cluster_status.list);
    s->n = is_outside(s) ? 0 : s->n;
    cluster_status_free(&cluster_status);
}

bool cluster_logs_poll(struct cluster_logs *s)
{
    cluster_logs_disconnect(s);
    take_from(s, &s->seeds);
    if (s->n == 0 && s->seen.n > 0) {
        take_from(s, &s->seen);
    }
    if (s->n == 0 || s->error[0] != '\0') {
        return false;
    }
    for (s->seen.n = 0; s->seen.n < SEEDS_MAX && s->seen.n < s->n; s->seen.n++) {
        s->seen.at[s->seen.n] = s->logs[s->seen.n].leader;
    }
    return true;
}

void cluster_logs_disconnect(struct cluster_logs *s)
{
    for (unsigned i = 0; i < s->n; i++) {
        connection_close(s->logs[i].connection);
        s->logs[i].connection = NULL;
    }
}

bool cluster_logs_read_status(struct connection *c, const struct log_name *name, struct node_status *status,
                              char error[CONNECTION_ERROR_MAX])
{
    struct reply_cursor cursor;
    struct reply_item item = {0};

    if (!connection_read(c, &cursor)) {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "%s", connection_error(c));
        return false;
    }
    if (reply_read(&cursor, &item) && reply_is_error(&item)) {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "%.*s", (int)item.len, item.text);
        return false;
    }
    (void)snprintf(error, CONNECTION_ERROR_MAX, "the node has another log now");
    return node_status_parse(item.text, item.len, status, error) && node_status_choose(status, name->group) &&
           strcmp(status->cluster, name->uuid) == 0 && (name->history == 0 || status->history.id == name->history);
}
