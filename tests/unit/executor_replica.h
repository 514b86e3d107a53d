/* A fake replica for tests of the executor. It does what `fake` says. */
#ifndef LOCKSTEP_TESTS_UNIT_EXECUTOR_REPLICA_H
#define LOCKSTEP_TESTS_UNIT_EXECUTOR_REPLICA_H

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/executor.h"
#include "consensus/replica.h"
#include "consensus/replica/write_times.h"
#include "tests/unit/fake_stall.h"

#define PROPOSALS_MAX 32u
#define READS_MAX 16u
#define TIMEOUT_MS 300u

static struct {
    uint64_t leader, term, applied, received, fresh_us;
    uint32_t feature_level;        /* 0: the newest */
    uint32_t feature_level_newest; /* 0: as feature_level */
    bool knows_no_level;           /* its log is empty */
    unsigned n_servers;            /* their ids begin with 1 */
    bool loading;
    uint64_t pulled;  /* the entry that was asked for last */
    bool local;       /* reads are local */
    bool refused;     /* reads are, all of them */
    bool removed;     /* this node was */
    void *unfinished; /* the entry that is being applied; NULL: none */
    bool unlinked;    /* the link to the leader is down */
    bool unready;     /* this node leads, and has not applied earlier terms */
    bool disk_full;
    enum replica_status propose;
    struct {
        void *data;
        size_t len;
        struct proposal *proposal;
    } log[PROPOSALS_MAX];
    unsigned first, n;                     /* in flight: [first, n) */
    struct replica_read *reads[READS_MAX]; /* not confirmed, oldest first */
    unsigned n_reads;
} fake;

bool replica_is_removed(const struct replica *replica)
{
    (void)replica;
    return fake.removed;
}

uint64_t replica_declined_index(const struct replica *replica)
{
    (void)replica;
    return 0;
}

bool replica_lacks_dataset(const struct replica *replica)
{
    (void)replica;
    return false;
}

bool replica_reads_refused(struct replica *replica)
{
    (void)replica;
    return fake.refused;
}
uint64_t replica_leader(const struct replica *replica)
{
    (void)replica;
    return fake.leader;
}
bool replica_is_linked(const struct replica *replica, uint64_t peer)
{
    (void)replica;
    (void)peer;
    return !fake.unlinked;
}
uint64_t replica_term(const struct replica *replica)
{
    (void)replica;
    return fake.term;
}
bool replica_is_leader(const struct replica *replica)
{
    (void)replica;
    return fake.leader == 1 && !fake.unready;
}
bool replica_accepts_growth(const struct replica *replica)
{
    (void)replica;
    return !fake.disk_full;
}
uint64_t replica_commit_us_min(const struct replica *replica)
{
    (void)replica;
    return 0;
}
bool replica_apply_is_due(const struct replica *replica)
{
    (void)replica;
    return false;
}
uint64_t replica_stored(const struct replica *replica)
{
    (void)replica;
    return fake.received;
}
struct replica_write_times replica_write_times(const struct replica *replica)
{
    (void)replica;
    return (struct replica_write_times){0};
}
uint64_t replica_committed(const struct replica *replica)
{
    (void)replica;
    return fake.applied;
}
uint64_t replica_applied(const struct replica *replica)
{
    (void)replica;
    return fake.applied;
}
void replica_apply_finished(struct replica *replica)
{
    (void)replica;
    assert(fake.unfinished != NULL);
    free(fake.unfinished);
    fake.unfinished = NULL;
    fake.applied++;
}
uint32_t replica_feature_level(const struct replica *replica)
{
    (void)replica;
    return fake.feature_level != 0 ? fake.feature_level : STORE_LEVEL_MAX;
}
uint32_t replica_feature_level_newest(const struct replica *replica)
{
    return fake.feature_level_newest != 0 ? fake.feature_level_newest : replica_feature_level(replica);
}
bool replica_feature_level_may_be(const struct replica *replica, uint32_t level)
{
    return fake.knows_no_level || level <= replica_feature_level_newest(replica);
}
void replica_info(struct replica *replica, struct replica_info *info)
{
    (void)replica;
    *info = (struct replica_info){.id = 1, .n_servers = fake.n_servers};
    for (unsigned i = 0; i < fake.n_servers; i++) {
        info->servers[i].id = i + 1;
        info->servers[i].voter = i < 3;
    }
}
bool replica_is_loading(const struct replica *replica)
{
    (void)replica;
    return fake.loading;
}
uint64_t replica_cluster_time(struct replica *replica)
{
    (void)replica;
    return 1000000;
}
uint64_t replica_time_left_from(struct replica *replica)
{
    return replica_cluster_time(replica);
}
enum replica_status replica_propose(struct replica *replica, void *data, size_t len, struct proposal *proposal)
{
    (void)replica;
    if (fake.propose == REPLICA_OK) {
        assert(fake.n < PROPOSALS_MAX);
        fake.log[fake.n].data = data;
        fake.log[fake.n].len = len;
        fake.log[fake.n++].proposal = proposal;
    }
    return fake.propose;
}
enum replica_status replica_read_start(struct replica *replica, struct replica_read *read)
{
    (void)replica;
    if (fake.leader != 1) {
        return REPLICA_NOT_LEADER;
    }
    if (fake.refused) {
        return REPLICA_DISPUTED;
    }
    assert(fake.n_reads < READS_MAX);
    fake.reads[fake.n_reads++] = read;
    return REPLICA_OK;
}
bool replica_read_local(struct replica *replica, uint64_t *received)
{
    (void)replica;
    *received = fake.received;
    return fake.local;
}
void replica_pull(struct replica *replica, uint64_t index)
{
    (void)replica;
    fake.pulled = index;
}
uint64_t replica_fresh_us(struct replica *replica)
{
    (void)replica;
    return fake.fresh_us;
}

/* --- What happens in the cluster --- */

/* The oldest entry in flight is committed and applied. */
__attribute__((unused)) static void fake_commit(struct executor *ex)
{
    assert(fake.first < fake.n);
    const unsigned i = fake.first++;
    fake.applied++;
    fake.received = fake.applied;
    if (!executor_apply(ex, fake.applied, fake.log[i].data, fake.log[i].len, fake.log[i].proposal)) {
        fake.unfinished = fake.log[i].data;
        fake.applied--;
        return;
    }
    free(fake.log[i].data);
}

/* The oldest read is confirmed, or not. */
__attribute__((unused)) static void fake_confirm(enum replica_status status)
{
    struct replica_read *read = fake.reads[0];
    assert(fake.n_reads > 0);
    memmove(&fake.reads[0], &fake.reads[1], --fake.n_reads * sizeof fake.reads[0]);
    read->cb(read, status);
}

/* As consensus/replica/replica.c does it: first the outcomes that are lost, then the news. */
__attribute__((unused)) static void fake_lose_leadership(struct executor *ex, uint64_t leader, uint64_t term)
{
    fake.leader = leader;
    fake.term = term;
    while (fake.first < fake.n) {
        struct proposal *p = fake.log[fake.first].proposal;
        void *data = fake.log[fake.first++].data;
        p->unknown(p);
        free(data);
    }
    while (fake.n_reads > 0) {
        fake_confirm(REPLICA_NOT_LEADER);
    }
    executor_changed(ex);
}

#endif
