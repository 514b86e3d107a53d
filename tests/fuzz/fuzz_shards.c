/* The hello between shards, and their frames of gossip and calls. The input is a series of events at a node of a
 * further shard: a byte that says what happens and to which other node, two bytes of length, and a frame. The modules
 * must see each link go up and down in turn, and the directory must stay one that other nodes would accept.
 *
 * This file stands for the node, its group and its links. */
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/control/prefixes/conversion.h"
#include "cmd/lockstepd/control/prefixes/prefix_copy.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/links/shard_hello.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/shards/shards_private.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum event { EVENT_FRAME, EVENT_LINK, EVENT_TICK, EVENT_CALL };
#define OTHERS 4u

[[gnu::nonstring]] static const uint8_t first_uuid[16] = "the first shard.";
static uint8_t own_uuid[16];
static struct config config = {.id = 1, .port = 7379};
static struct store *store;
static uint64_t now_us;
static struct shard_node others[OTHERS];
static bool is_wanted[OTHERS], is_up[OTHERS];
static int linked_sum[STORE_SHARDS_MAX][OTHERS];
static unsigned open_calls;

static void check(bool condition)
{
    if (!condition) {
        abort();
    }
}

/* --- The node ----------------------------------------------------------------------------------------------------- */

static uint64_t now_cb(struct env *env)
{
    (void)env;
    return now_us;
}

static uint64_t random_cb(struct env *env)
{
    (void)env;
    return 0;
}

/* The stand-ins ignore their arguments. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* NOLINTBEGIN(misc-unused-parameters) */

struct env *group_env(struct group *group)
{
    static const struct env_ops ops = {.now_us = now_cb, .random = random_cb};
    static struct env env = {.ops = &ops};

    return &env;
}

/* clang-format off */
struct config *node_config(struct node *node) { return &config; }
struct group *node_first_group(struct node *node) { return NULL; }
struct group *node_group(struct node *node, unsigned i) { return NULL; }
struct group *node_group_of_key(struct node *node, struct iovec key) { return NULL; }
const char *node_region(const struct node *node) { return ""; }
unsigned node_groups(const struct node *node) { return 1; }
bool addition_find(struct node *node, struct addition *addition) { return false; }
bool cluster_options_are_in(struct group *first, struct group *group) { return true; }
bool successor_comes_after(struct node *node, const uint8_t early[16], const uint8_t late[16]) { return false; }
bool group_is_current(struct group *group) { return true; }
void node_log(struct node *node, int level, const char *format, ...) {}
unsigned members_get(struct node *node, struct replica_info *info, struct member members[REPLICA_SERVERS_MAX]) { return 0; }
struct store *group_store(struct group *group) { return store; }
struct replica *group_replica(struct group *group) { return NULL; }
struct executor *group_executor(struct group *group) { return NULL; }
const uint8_t *group_uuid(const struct group *group) { return own_uuid; }
const char *group_name(const struct group *group) { return ""; }
uint64_t replica_term(const struct replica *replica) { return 2; }
uint64_t replica_leader(const struct replica *replica) { return 1; }
bool replica_is_leader(const struct replica *replica) { return true; }
bool replica_lacks_dataset(const struct replica *replica) { return false; }
bool group_is_retired(const struct group *group) { return false; }
bool replica_is_loading(const struct replica *replica) { return false; }
bool replica_read_local(struct replica *replica, uint64_t *received) { *received = 0; return true; }
uint64_t replica_cluster_time(struct replica *replica) { return 0; }
bool replica_reads_refused(struct replica *replica) { return false; }
uint64_t replica_applied(const struct replica *replica) { return 0; }
uint64_t replica_fresh_us(struct replica *replica) { return 0; }
uint32_t replica_feature_level(const struct replica *replica) { return LEVEL_SHARDS; }
bool replica_feature_level_may_be(const struct replica *replica, uint32_t level) { return level <= LEVEL_SHARDS; }
uint32_t replica_election_timeout_ms(const struct replica *replica) { return 30; }
void replica_info(struct replica *replica, struct replica_info *info) { *info = (struct replica_info){.term = 2}; }
void replica_set_host_leaders(struct replica *replica, unsigned shard, uint64_t id, unsigned n) {}
enum replica_status replica_snapshot_take(struct replica *replica, struct replica_snapshot_request *request) { return REPLICA_BUSY; }
void replica_snapshot_cancel(struct replica *replica, struct replica_snapshot_request *request) {}
uint64_t group_term(const struct group *group) { return 2; }
void executor_schedule(struct executor *executor) {}
void executor_schedule_at(struct executor *executor, uint64_t at_us) {}
bool executor_uses_store(const struct executor *executor) { return false; }
bool executor_change_prefixes(struct executor *executor, const struct iovec *argv, unsigned argc, executor_prefix_cb *done, void *ctx) { return false; }
bool executor_call(struct executor *executor, const struct iovec *argv, unsigned argc, executor_prefix_cb *done, void *ctx) { return false; }
void exec_session_init(struct executor *executor, struct exec_session *session) {}
void exec_session_detach(struct executor *executor, struct exec_session *session) {}
void executor_submit(struct executor *executor, struct exec_session *session, struct exec_request *request, const struct store_command *command, const struct iovec *argv, unsigned argc) { abort(); }
uint64_t shard_transport_bytes(struct node *node, const struct shard_node *to) { return 0; }
unsigned shard_transport_failures(struct node *node, const struct shard_node *to) { return 0; }
/* clang-format on */

bool executor_command(struct executor *executor, const struct iovec *argv, unsigned argc,
                      enum executor_if_moved if_moved)
{
    return true;
}

void executor_submit_as(struct exec_session *session, struct exec_request *request, struct exec_user user,
                        enum exec_read_mode mode, const struct store_request *input)
{
    struct store_reply *reply = request->ops->begin(request);
    const struct iovec last = input->argv[input->argc - 1];

    reply->ops->bulk(reply, last.iov_base, last.iov_len);
    request->ops->end(request);
}

bool shard_transport_want(struct node *node, const char *own_name, const struct shard_address *peers, unsigned n)
{
    for (unsigned k = 0; k < OTHERS; k++) {
        is_wanted[k] = false;
        for (unsigned i = 0; i < n; i++) {
            is_wanted[k] = is_wanted[k] || memcmp(&peers[i].node, &others[k], sizeof others[k]) == 0;
        }
        is_up[k] = is_up[k] && is_wanted[k];
    }
    return true;
}

bool shard_transport_send(struct node *node, const struct shard_node *to, const struct iovec *pieces, unsigned n)
{
    return true;
}

/* NOLINTEND(misc-unused-parameters) */

/* --- The checks --------------------------------------------------------------------------------------------------- */

static void linked_cb(void *ctx, struct shard_peer peer, bool connected)
{
    (void)ctx;
    check(peer.shard < STORE_SHARDS_MAX && peer.id < OTHERS);
    check(linked_sum[peer.shard][peer.id] == (connected ? 0 : 1));
    linked_sum[peer.shard][peer.id] = connected ? 1 : 0;
}

static void done_cb(void *ctx, struct reply_reader *reply)
{
    (void)ctx;
    check(open_calls-- > 0);
    if (reply != NULL) {
        reply_skip(reply);
    }
}

static void check_hello(const uint8_t *data, size_t size)
{
    uint8_t bytes[SHARD_HELLO_BYTES];
    struct shard_hello hello, again;

    if (shard_hello_decode(data, size, &hello) == NULL) {
        shard_hello_encode(&hello, bytes);
        check(shard_hello_decode(bytes, sizeof bytes, &again) == NULL);
        check(memcmp(&hello.from, &again.from, sizeof hello.from) == 0);
        check(strcmp(hello.shard_name, again.shard_name) == 0);
    }
}

static void check_list(const struct shards *shards)
{
    static char text[SHARD_LIST_BYTES];
    static struct shard_list again;

    if (shards->directory != NULL && shards->directory->list.version > 0) {
        check(shard_list_parse(&again, (struct iovec){text, shard_list_format(&shards->directory->list, text)}));
    }
}

static void run_event(struct shards *shards, uint8_t what, const uint8_t *data, size_t len)
{
    const unsigned k = what % OTHERS;
    const struct iovec argv[] = {arg_of("get"), arg_of("key")};
    void *frame = malloc(len > 0 ? len : 1); /* aligned, and with nothing behind it */

    check(frame != NULL);
    switch ((enum event)(what / OTHERS % 4)) {
    case EVENT_FRAME:
        (void)shards_receive(shards, &others[k], memcpy(frame, data, len), len);
        break;
    case EVENT_LINK:
        if (is_wanted[k]) {
            is_up[k] = !is_up[k];
            shards_link_state(shards, &others[k], is_up[k]);
        }
        break;
    case EVENT_TICK:
        now_us += 100000;
        shards_tick(shards);
        break;
    case EVENT_CALL:
        open_calls += shard_call(shards, k, argv, 2, done_cb, NULL) ? 1 : 0;
        break;
    }
    free(frame);
    shards_iteration_end(shards);
}

/* Two nodes of the first shard, one of this shard, and one of a third shard. */
static void name_nodes(void)
{
    shard_uuid_make(first_uuid, 1, own_uuid);
    for (unsigned k = 0; k < OTHERS; k++) {
        others[k].id = k % 2 == 0 ? 2 : 1;
        memcpy(others[k].uuid, k < 2 ? first_uuid : own_uuid, sizeof others[k].uuid);
        is_wanted[k] = is_up[k] = false;
    }
    shard_uuid_make(first_uuid, 2, others[3].uuid);
    memset(linked_sum, 0, sizeof linked_sum);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct shards_module module = {.linked = linked_cb};
    struct shards *shards = shards_new(NULL);

    store = store != NULL ? store : store_new(&(struct store_config){0});
    check(shards != NULL && store != NULL);
    check(conversion_attach(shards) && prefix_copy_attach(shards));
    check_hello(data, size);
    name_nodes();
    shards_attach(shards, &module);
    for (size_t at = 0, len; at + 3 <= size; at += 3 + len) {
        len = data[at + 1] | (size_t)data[at + 2] << 8;
        len = len < size - at - 3 ? len : size - at - 3;
        run_event(shards, data[at], data + at + 3, len);
    }
    check_list(shards);
    shards_stop(shards);
    check(open_calls == 0);
    shards_free(shards);
    return 0;
}
