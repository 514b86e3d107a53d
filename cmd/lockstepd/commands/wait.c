/* WAIT numreplicas timeout. A majority already stores every write that was answered. So WAIT has to wait only if the
 * client asks for more replicas. The leader then watches the progress of the followers. Another node can't see that,
 * and replies with the number that the majority guarantees.  WAITAOF numlocal numreplicas timeout is the same, since a
 * node counts as having an entry only once it is on disk. It may also wait for the disk of this node, which need not be
 * one of the majority.  A non-cluster client of a sharded cluster may have written to any shard. It is told what the
 * majority of the smallest shard guarantees, and that this node's disk has nothing. */
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/session.h"

/* The log of one group that the session has used. */
struct waited_log {
    struct group *group;
    uint64_t index;       /* the log index that replicas should have */
    uint64_t revision;    /* the newest revision that the session has seen */
    uint64_t local_index; /* an entry at or after `revision`; 0: this node has not applied one yet */
};

struct replicas_wait {
    struct wait wait; /* must be first */
    uint64_t wanted;  /* the number of replicas that the client asks for */
    bool tells_local, wants_local;
    unsigned n;
    struct waited_log logs[]; /* one for each group */
};

/* Returns how many replicas, besides the leader, are known to have the log up to `log->index`. */
static uint64_t replicas_of(const struct waited_log *log, bool *leads)
{
    struct replica_info info;
    uint64_t voters = 0, seen = 0;

    replica_info(group_replica(log->group), &info);
    *leads = info.role == REPLICA_LEADER;
    for (unsigned i = 0; i < info.n_servers; i++) {
        const bool self = info.servers[i].id == info.id;
        voters += info.servers[i].voter ? 1 : 0;
        seen += *leads && !self && info.peers[i].match >= log->index ? 1 : 0;
    }
    const uint64_t guaranteed = voters / 2;
    return seen > guaranteed ? seen : guaranteed;
}

/* Returns the lowest replica count of all logs. Sets `*may_grow` if this node leads a group with fewer than
 * `wanted`. */
static uint64_t replicas_at(const struct waited_log *logs, unsigned n, uint64_t wanted, bool *may_grow)
{
    uint64_t fewest = UINT64_MAX;

    *may_grow = false;
    for (unsigned i = 0; i < n; i++) {
        bool leads;
        const uint64_t replicas = replicas_of(&logs[i], &leads);
        fewest = replicas < fewest ? replicas : fewest;
        *may_grow = *may_grow || (leads && replicas < wanted);
    }
    return fewest;
}

static bool are_on_local_disk(struct waited_log *logs, unsigned n)
{
    bool all = true;

    for (struct waited_log *log = logs; log < logs + n; log++) {
        struct replica_info info;
        replica_info(group_replica(log->group), &info);
        if (log->local_index == 0 && store_revision(group_store(log->group)) >= log->revision) {
            log->local_index = info.applied;
        }
        all = all && (log->revision == 0 || (log->local_index > 0 && info.stored >= log->local_index));
    }
    return all;
}

static struct waited_log log_now(const struct session_part *part)
{
    struct waited_log log = {.group = part->group, .revision = part->exec.revision};
    struct replica_info info;

    replica_info(group_replica(log.group), &info);
    log.index = info.commit;
    return log;
}

/* Lists the logs of the groups that the session has used, or else that of the first group. Returns their number. */
static unsigned logs_get(const struct session *s, struct waited_log *logs)
{
    const struct session_part *part = &s->first;
    unsigned n = 0;

    do {
        if (part->exec.revision > 0 && !merge_group_is_foreign(s->owner->node, part->group)) {
            logs[n++] = log_now(part);
        }
        part = part->next;
    } while (part != NULL);
    if (n == 0) {
        logs[n++] = log_now(&s->first);
    }
    return n;
}

static void begin_cb(struct wait *wait)
{
    struct replicas_wait *w = (struct replicas_wait *)wait;

    w->n = logs_get(wait->session, w->logs);
}

static void write_reply(struct resp_buffer *out, bool tells_local, bool is_local, uint64_t replicas)
{
    if (tells_local) {
        resp_write_array(out, 2);
        resp_write_integer(out, is_local);
    }
    resp_write_integer(out, (int64_t)replicas);
}

static bool answer_cb(struct wait *wait, bool late)
{
    struct replicas_wait *w = (struct replicas_wait *)wait;
    bool may_grow;
    const uint64_t replicas = replicas_at(w->logs, w->n, w->wanted, &may_grow);
    const bool is_local = w->tells_local && are_on_local_disk(w->logs, w->n);

    if ((may_grow || (w->wants_local && !is_local)) && !late) {
        return false;
    }
    write_reply(wait_call(wait).out, w->tells_local, is_local, replicas);
    return true;
}

/* Returns how many replicas a shard's majority guarantees in its smallest region, since any region may be a group's
 * home. Non-voters can't be recognized in other shards, so an even number of members is rounded down. */
static uint64_t replicas_of_shard(const struct shard *shard)
{
    uint64_t fewest = UINT64_MAX;

    for (unsigned i = 0; shard != NULL && i < shard->n_members; i++) {
        uint64_t others = 0;
        for (unsigned k = 0; k < shard->n_members; k++) {
            others += k != i && strcmp(shard->members[k].region, shard->members[i].region) == 0;
        }
        fewest = others / 2 < fewest ? others / 2 : fewest;
    }
    return fewest;
}

static uint64_t replicas_of_all_shards(const struct session *s)
{
    uint64_t fewest = UINT64_MAX;
    struct replica_info info;

    for (unsigned group = 0; group < node_groups(s->owner->node); group++) {
        uint64_t voters = 0;
        replica_info(group_replica(node_group(s->owner->node, group)), &info);
        for (unsigned i = 0; i < info.n_servers; i++) {
            voters += info.servers[i].voter ? 1 : 0;
        }
        fewest = voters / 2 < fewest ? voters / 2 : fewest;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const uint64_t replicas = replicas_of_shard(shards_get(s->owner->shards, number));
        fewest = replicas < fewest ? replicas : fewest;
    }
    return fewest;
}

/* The timeout is the last argument. */
static void wait_for(struct call *call, int64_t replicas, bool tells_local, bool wants_local)
{
    struct session *s = call->session;
    int64_t timeout_ms;

    if (!arg_integer(call->argv[call->argc - 1], &timeout_ms)) {
        call_error(call, "ERR timeout is not an integer or out of range");
    } else if (timeout_ms < 0) {
        call_error(call, "ERR timeout is negative");
    } else if (session_forwards(s)) {
        write_reply(call->out, tells_local, false, replicas_of_all_shards(s));
    } else if (call->in_exec) {
        struct waited_log log = log_now(s->at);
        bool may_grow;
        write_reply(call->out, tells_local, tells_local && are_on_local_disk(&log, 1),
                    replicas_at(&log, 1, 0, &may_grow));
    } else {
        struct replicas_wait *w = wait_new_for(call, sizeof *w + node_groups(s->owner->node) * sizeof w->logs[0]);
        if (w == NULL) {
            return;
        }
        w->wanted = replicas > 0 ? (uint64_t)replicas : 0;
        w->tells_local = tells_local;
        w->wants_local = wants_local;
        w->wait.begin = begin_cb;
        w->wait.answer = answer_cb;
        w->wait.is_blocking = true;
        w->wait.endless = timeout_ms == 0;
        w->wait.deadline_ms = timeout_ms > 0 ? uv_now(s->owner->loop) + (uint64_t)timeout_ms : WAIT_NO_DEADLINE;
        session_wait(s, &w->wait);
    }
}

void run_wait(struct call *call)
{
    int64_t replicas;

    if (arg_integer(call->argv[1], &replicas)) {
        wait_for(call, replicas, false, false);
    } else {
        call_not_integer(call);
    }
}

void run_waitaof(struct call *call)
{
    int64_t local, replicas;

    if (!arg_integer(call->argv[1], &local)) {
        call_not_integer(call);
    } else if (local < 0 || local > 1) {
        call_error(call, "ERR value is out of range, value must between 0 and 1");
    } else if (!arg_integer(call->argv[2], &replicas) || replicas < 0) {
        call_error(call, "ERR value is out of range, must be positive");
    } else {
        wait_for(call, replicas, true, local == 1);
    }
}
