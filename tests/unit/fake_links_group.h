/* The group behind the links of test_links.c. These definitions stand in for those of the libraries. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_LINKS_GROUP_H
#define LOCKSTEP_TESTS_UNIT_FAKE_LINKS_GROUP_H

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/join/joining_node.h"
#include "cmd/lockstepd/node/join/removed_certs.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/links/handover.h"
#include "cmd/lockstepd/node/links/hello.h"
#include "cmd/lockstepd/node/links/links.h"
#include "cmd/lockstepd/node/links/waiter_message.h"
#include "cmd/lockstepd/observe/node_metrics.h"
#include "consensus/members/founding.h"
#include "consensus/messages/message.h"

static const uint8_t uuid[16] = {0xab, 1, 2, 3};
static unsigned n_servers; /* 0: the replica loads its snapshot */
static struct known_nodes *known;
static unsigned level;
static unsigned received;  /* frames that reached the replica */
static uint64_t supporter; /* the node whose feature level the replica was told last, 0: none */
static struct history_id history;
static uint64_t told_removed_by; /* the member that the replica was told of last, 0: none */
static enum { IN_USE, RETIRED, RETIRED_FOR_GOOD } state;
static uint64_t leader;
static struct config config;

static uint64_t random_of(struct env *env)
{
    (void)env;
    return 5;
}
bool removed_certs_refuse(struct group *first, const struct config *c, const struct tls *tls)
{
    (void)first, (void)c, (void)tls;
    return false;
}
bool joining_node_refuses(struct group *first, const struct hello *hello)
{
    (void)first, (void)hello;
    return false;
}
bool group_is_retired(const struct group *group)
{
    (void)group;
    return state != IN_USE;
}
void group_retire(struct group *group)
{
    (void)group;
    state = RETIRED;
}
void group_retire_for_good(struct group *group)
{
    (void)group;
    state = RETIRED_FOR_GOOD;
}
uint64_t replica_leader(const struct replica *replica)
{
    (void)replica;
    return leader;
}
uint64_t replica_term(const struct replica *replica)
{
    (void)replica;
    return 7;
}
static unsigned transfers;
enum replica_status replica_transfer_by_operator(struct replica *replica, uint64_t id)
{
    (void)replica, (void)id;
    transfers++;
    return REPLICA_OK;
}
void replica_peer_renewed(struct replica *replica, uint64_t peer)
{
    (void)replica, (void)peer;
}
bool group_is_joined(const struct group *group)
{
    (void)group;
    return false;
}
struct env *group_env(struct group *group)
{
    static const struct env_ops ops = {.random = random_of};
    static struct env env = {.ops = &ops};
    (void)group;
    return &env;
}
struct replica *group_replica(struct group *group)
{
    (void)group;
    return NULL;
}
struct executor *group_executor(struct group *group)
{
    (void)group;
    return NULL;
}
const char *group_name(const struct group *group)
{
    (void)group;
    return "";
}

const uint8_t *group_uuid(const struct group *group)
{
    (void)group;
    return uuid;
}
struct known_nodes *group_known_nodes(struct group *group)
{
    (void)group;
    return known;
}
void replica_info(struct replica *replica, struct replica_info *info)
{
    (void)replica;
    *info = (struct replica_info){
        .id = 1, .n_servers = n_servers, .next_id = 5, .configuration_committed = true, .feature_level_max = level};
    for (unsigned i = 0; i < n_servers; i++) {
        info->servers[i].id = i + 1;
    }
}
uint64_t replica_incarnation(const struct replica *replica)
{
    (void)replica;
    return 0x11;
}
uint32_t replica_copy(const struct replica *replica)
{
    (void)replica;
    return 2;
}
uint32_t replica_feature_level(const struct replica *replica)
{
    (void)replica;
    return level;
}
void replica_peer_supports(struct replica *replica, uint64_t peer, uint32_t feature_level)
{
    (void)replica, (void)feature_level;
    supporter = peer;
}
bool group_receive(struct group *group, uint64_t from, uint64_t connection, const void *frame, size_t len)
{
    (void)group, (void)from, (void)connection, (void)frame, (void)len;
    received++;
    return true;
}
bool group_is_busy(const struct group *group)
{
    (void)group;
    return false;
}
bool replica_frame_skipped(struct replica *replica, uint64_t peer, struct iovec head, size_t len)
{
    (void)replica, (void)peer, (void)head, (void)len;
    return false;
}
void replica_frame_arriving(struct replica *replica, uint64_t peer)
{
    (void)replica, (void)peer;
}
void replica_peer_state(struct replica *replica, uint64_t peer, bool connected)
{
    (void)replica, (void)peer, (void)connected;
}
bool replica_is_removed(const struct replica *replica)
{
    (void)replica;
    return false;
}
bool replica_is_repairing(const struct replica *replica)
{
    (void)replica;
    return false;
}

unsigned replica_repair_servers(const struct replica *replica, const struct replica_server **servers)
{
    (void)replica;
    *servers = NULL;
    return 0;
}

bool replica_was_always_alone(const struct replica *replica, const char *address)
{
    (void)replica, (void)address;
    return n_servers == 1;
}
bool replica_is_empty(const struct replica *replica)
{
    (void)replica;
    return history.id == 0;
}
const struct history_id *group_history_id(const struct group *group)
{
    (void)group;
    return &history;
}
void replica_report_removal(struct replica *replica, uint64_t by)
{
    (void)replica;
    told_removed_by = by;
}
void executor_frame_arriving(struct executor *executor, uint64_t peer)
{
    (void)executor, (void)peer;
}
void executor_peer_state(struct executor *executor, uint64_t peer, bool connected)
{
    (void)executor, (void)peer, (void)connected;
}

#endif
