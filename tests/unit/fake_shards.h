/* For fake_node.h: the cluster has one shard. So the shards are real, and nothing that only they call is reached. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_SHARDS_H
#define LOCKSTEP_TESTS_UNIT_FAKE_SHARDS_H

#include <stdlib.h>

#include "cmd/lockstepd/executor/remote/calls.h"
#include "cmd/lockstepd/executor/transactions/transactions.h"
#include "cmd/lockstepd/node/shards/transport.h"

static struct shards *fake_shards;

struct shards *node_shards(struct node *node)
{
    (void)node;
    return fake_shards;
}
bool shard_transport_want(struct node *node, const char *own_name, const struct shard_address *peers, unsigned n)
{
    (void)node, (void)own_name, (void)peers, (void)n;
    abort();
}
bool shard_transport_send(struct node *node, const struct shard_node *to, const struct iovec *pieces, unsigned n)
{
    (void)node, (void)to, (void)pieces, (void)n;
    abort();
}
uint64_t shard_transport_bytes(struct node *node, const struct shard_node *to)
{
    (void)node, (void)to;
    abort();
}
unsigned shard_transport_failures(struct node *node, const struct shard_node *to)
{
    (void)node, (void)to;
    abort();
}
unsigned calls_wanted(const struct exec_session *session, const struct store_request *input)
{
    (void)session, (void)input;
    return 0;
}
void calls_relay(struct exec_session *session, unsigned wants)
{
    (void)session, (void)wants;
    abort();
}
bool calls_take_report(struct exec_session *session, struct iovec report)
{
    (void)session, (void)report;
    abort();
}
void calls_take_reply(struct exec_session *session, const struct store_request *input, enum exec_outcome outcome,
                      struct iovec reply)
{
    (void)session, (void)input, (void)outcome, (void)reply;
    abort();
}
bool calls_need_args(const struct exec_session *session, const struct store_command *command, size_t request_bytes,
                     size_t reply_bytes)
{
    (void)session, (void)command, (void)request_bytes, (void)reply_bytes;
    abort();
}
bool exec_session_can_take_back(const struct exec_session *session)
{
    (void)session;
    return false;
}
bool exec_session_take_back(struct exec_session *session, struct exec_taken *taken)
{
    (void)session, (void)taken;
    abort();
}
void exec_taken_fini(struct exec_taken *taken)
{
    (void)taken;
    abort();
}
bool transactions_open(struct executor *executor, const struct transaction_links *links)
{
    (void)executor, (void)links;
    return true;
}
uint64_t transactions_oldest_ms(const struct executor *executor)
{
    (void)executor;
    return 0;
}

void transactions_stop(struct executor *executor)
{
    (void)executor;
}
void transactions_directory_changed(struct executor *executor)
{
    (void)executor;
}
bool transactions_receive(struct executor *executor, unsigned shard, uint64_t node, struct iovec frame)
{
    (void)executor, (void)shard, (void)node, (void)frame;
    abort();
}
void transactions_link_lost(struct executor *executor, unsigned shard, uint64_t node)
{
    (void)executor, (void)shard, (void)node;
    abort();
}
void executor_slow_slots(struct executor *executor, const struct slot_set *slots)
{
    (void)executor, (void)slots;
    abort();
}
void executor_pause_writes(struct executor *executor, uint32_t ms)
{
    (void)executor, (void)ms;
    abort();
}
void executor_check_buffers(struct executor *executor)
{
    (void)executor;
    abort();
}
enum replica_status replica_read_start(struct replica *replica, struct replica_read *read)
{
    (void)replica, (void)read;
    abort();
}
void replica_read_cancel(struct replica *replica, struct replica_read *read)
{
    (void)replica, (void)read;
    abort();
}
bool replica_snapshot_is_taken(const struct replica *replica)
{
    (void)replica;
    abort();
}
void executor_follow_shards(struct executor *executor, uint32_t *load)
{
    (void)executor, (void)load;
}
void executor_on_seen(struct executor *executor, executor_seen_cb *seen, void *ctx)
{
    (void)executor, (void)seen, (void)ctx;
}
void executor_schedule(struct executor *executor)
{
    (void)executor;
}
void executor_schedule_at(struct executor *executor, uint64_t at_us)
{
    (void)executor, (void)at_us;
}
uint64_t executor_applying(const struct executor *executor)
{
    (void)executor;
    return 0;
}
bool executor_is_draining(const struct executor *executor)
{
    (void)executor;
    return false;
}

#endif
