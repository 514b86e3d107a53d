#include "cmd/lockstep/cluster/pool_init.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_follow.h"
#include "cmd/lockstep/cluster/shard_print.h"
#include "cmd/lockstep/command.h"
#include "cmd/topology/planners/fleet.h"
#include "cmd/topology/pool_message.h"
#include "cmd/topology/report/object.h"
#include "net/scan/frame.h"

#define PEER_PORT_DISTANCE 10000u
#define HOST_NODES_MAX 256u
#define REGION_MEMBERS 3u
#define POLL_MS 200u
/* This is longer than the cluster waits for a new shard. */
#define SHARD_WAIT_S 150u
#define MEMBERS_WAIT_MS 10000u
#define WHY_BYTES 700u

struct pool_nodes {
    struct pool_notice notices[SEEDS_MAX * HOST_NODES_MAX];
    unsigned n;
    struct fleet fleet;
};

/* --- Asking the nodes --------------------------------------------------------------------------------------------- */

static bool read_notice(struct connection *connection, struct pool_notice *notice)
{
    char bytes[FRAME_HEADER_BYTES + FRAME_ONE_BYTES_MAX], payload[sizeof *notice];
    struct iovec found = {payload, sizeof payload};
    enum frame_status status = FRAME_AGAIN;
    const char *data;
    size_t len = 0, more;

    while (status == FRAME_AGAIN && connection_read_bytes(connection, &data, &more) && more <= sizeof bytes - len) {
        memcpy(bytes + len, data, more);
        len += more;
        status = frame_read_one(bytes, len, &(enum frame_kind){0}, &found);
    }
    return status == FRAME_OK && pool_notice_decode(payload, found.iov_len, notice);
}

struct exchange {
    struct address peer;
    struct pool_order order;
    struct pool_notice notice;
};

static bool exchange(const struct pool_init *init, struct exchange *x, char why[WHY_BYTES])
{
    _Alignas(FRAME_ALIGN) char frame[FRAME_HEADER_BYTES + sizeof x->order];
    char error[CONNECTION_ERROR_MAX];
    const struct tls_settings tls = connection_tls_settings();
    struct connection *connection =
        connection_open_foreign(&x->peer, connection_uses_tls() ? &tls : NULL, init->timeout_ms, error);

    if (connection == NULL) {
        return error_format(why, WHY_BYTES, "the peer port %s:%u does not answer, so its node may have data: %s",
                            x->peer.host, x->peer.port, error);
    }
    memcpy(x->order.magic, POOL_ORDER_MAGIC, sizeof x->order.magic);
    frame_write(frame, FRAME_HELLO, &(struct iovec){&x->order, sizeof x->order}, 1, sizeof x->order);
    connection_limit(connection, init->timeout_ms, CONNECTION_ANSWER_BYTES);
    const bool ok = connection_write(connection, frame, sizeof frame) && read_notice(connection, &x->notice);
    connection_close(connection);
    return (ok && x->notice.place.pool_nodes >= 1 && x->notice.place.pool_nodes <= HOST_NODES_MAX) ||
           error_format(why, WHY_BYTES,
                        "%s:%u does not answer as a node of a pool: check its option pool. With TLS, "
                        "lockstep needs a node's certificate",
                        x->peer.host, x->peer.port);
}

static bool list_nodes(const struct pool_init *init, struct pool_nodes *c, char why[WHY_BYTES])
{
    c->n = 0;
    for (const struct address *host = init->hosts->at; host < init->hosts->at + init->hosts->n; host++) {
        for (unsigned k = 0, n = 1; k < n; k++) {
            struct exchange x = {.peer = *host};
            x.peer.port += PEER_PORT_DISTANCE + k;
            if (!exchange(init, &x, why)) {
                return false;
            }
            n = k == 0 ? x.notice.place.pool_nodes : n;
            c->notices[c->n++] = x.notice;
        }
    }
    return true;
}

static bool await_nodes(const struct pool_init *init, struct pool_nodes *c, char why[WHY_BYTES])
{
    const uint64_t until_ms = now_ms() + (uint64_t)init->wait_s * 1000;

    while (!list_nodes(init, c, why)) {
        if (now_ms() >= until_ms) {
            return false;
        }
        pause_ms(POLL_MS);
    }
    return true;
}

static struct address address_of(const struct pool_notice *notice, unsigned port)
{
    struct address address = {.port = port};

    (void)snprintf(address.host, sizeof address.host, "%s", notice->address.host);
    return address;
}

static void add_seed(struct seeds *seeds, const struct pool_notice *notice)
{
    if (seeds->n < SEEDS_MAX) {
        seeds->at[seeds->n++] = address_of(notice, notice->address.port);
    }
}

/* --- The first shard ---------------------------------------------------------------------------------------------- */

static void add_node(struct fleet *p, const struct pool_notice *notice)
{
    struct fleet_node node = {.host = fleet_host(p, &notice->place), .port = notice->address.port, .owner = notice};

    memcpy(node.region, notice->address.region, sizeof node.region);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        if (((const struct pool_notice *)p->nodes[i].owner)->process == notice->process) {
            return; /* its host is named twice */
        }
    }
    if (node.host < FLEET_HOSTS_MAX) {
        p->nodes[p->n_nodes++] = node;
    }
}

/* Sorts by region (the first one first), host and port, so that the order of the hosts on the command line does not
 * affect which nodes are chosen. */
static int compare_notices(const void *one, const void *other, void *first_region)
{
    const struct pool_address *a = &((const struct pool_notice *)one)->address;
    const struct pool_address *b = &((const struct pool_notice *)other)->address;
    const int by_region = (strcmp(a->region, first_region) != 0) - (strcmp(b->region, first_region) != 0);
    const int by_host = strverscmp(a->host, b->host);

    return by_region != 0 ? by_region : by_host != 0 ? by_host : a->port - b->port;
}

/* Each region gets up to three members, and the first host's region is the first one. */
static void choose_regions(const struct fleet *p, struct fleet_shard *shape)
{
    unsigned hosts[SEEDS_MAX] = {0}, n_regions = 0;
    const char *regions[SEEDS_MAX];

    for (const struct fleet_node *node = p->nodes; node < p->nodes + p->n_nodes; node++) {
        unsigned i = 0;
        while (i < n_regions && strcmp(regions[i], node->region) != 0) {
            i++;
        }
        if (i < SEEDS_MAX) {
            regions[i] = node->region;
            n_regions += i == n_regions;
            hosts[i] += node == p->nodes || node[-1].host != node->host;
        }
    }
    for (unsigned i = 0; i < n_regions; i++) {
        const unsigned most = n_regions * REGION_MEMBERS <= REPLICA_SERVERS_MAX ? REGION_MEMBERS : 1;
        const unsigned n = n_regions == 1 || hosts[i] >= most ? most : hosts[i];
        for (unsigned k = 0; k < n && shape->n < REPLICA_SERVERS_MAX; k++) {
            memcpy(shape->members[shape->n++].region, regions[i], FLEET_REGION_BYTES);
        }
    }
    for (; shape->n < REGION_MEMBERS; shape->n++) {
        shape->members[shape->n] = shape->members[0];
    }
}

/* Plans all shards, so that a pool that is too small shows before anything is changed. */
static bool plan(const struct pool_init *init, struct pool_nodes *c, char why[WHY_BYTES])
{
    struct fleet_shard shape = {0};
    struct pool_address first = c->notices[0].address;

    qsort_r(c->notices, c->n, sizeof *c->notices, compare_notices, first.region);
    for (unsigned i = 0; i < c->n; i++) {
        if ((c->notices[i].address.region[0] == '\0') != (c->notices[0].address.region[0] == '\0')) {
            return error_format(why, WHY_BYTES, "give all hosts a region in their option pool, or none");
        }
        add_node(&c->fleet, &c->notices[i]);
    }
    choose_regions(&c->fleet, &shape);
    for (unsigned i = 0; i < init->n_shards; i++) {
        c->fleet.shards[i] = shape;
        if (fleet_form(&c->fleet, &c->fleet.shards[i]) != NULL) {
            return error_format(why, WHY_BYTES,
                                "these hosts have nodes for %u shards: each needs %u nodes on different hosts. Name "
                                "more hosts, or give them more nodes",
                                i, shape.n);
        }
    }
    return true;
}

static bool give_orders(struct pool_init *init, const struct pool_nodes *c, struct pool_order *order,
                        char why[WHY_BYTES])
{
    const struct fleet_shard *first = &c->fleet.shards[0];

    for (unsigned i = 0; i < first->n; i++) {
        if (!pool_members_add(order->members, &((const struct pool_notice *)first->members[i].owner)->address)) {
            return error_format(why, WHY_BYTES, "the hosts' addresses are too long for a shard of %u", first->n);
        }
    }
    for (unsigned i = 0; i < first->n; i++) {
        const struct pool_notice *node = first->members[i].owner;
        struct exchange x = {.peer = address_of(node, node->address.peer_port), .order = *order};
        x.order.kind = POOL_FOUND;
        x.order.id = i + 1;
        x.order.process = node->process;
        add_seed(&init->members, node);
        if (node->state == POOL_WAITS && !exchange(init, &x, why)) {
            return false;
        }
    }
    return true;
}

/* True if no concurrent `lockstep init` has chosen nodes of these hosts. Each command claims its nodes before it
 * checks, so of two commands that share a host, one sees the other. */
static bool is_only_init(const struct pool_init *init, struct pool_nodes *c, char why[WHY_BYTES])
{
    if (!await_nodes(init, c, why)) {
        return false;
    }
    for (const struct pool_notice *node = c->notices; node < c->notices + c->n; node++) {
        bool is_chosen = false;
        for (const struct address *a = init->members.at; a < init->members.at + init->members.n; a++) {
            is_chosen = is_chosen || (a->port == node->address.port && strcmp(a->host, node->address.host) == 0);
        }
        if (!is_chosen && node->state != POOL_WAITS) {
            return error_format(why, WHY_BYTES,
                                "another `lockstep init` has chosen %s:%u. If that one has failed, too, its nodes "
                                "return to the pool after ten minutes",
                                node->address.host, node->address.port);
        }
    }
    return true;
}

static int found(struct pool_init *init, struct pool_nodes *c)
{
    struct exchange x = {.order.kind = POOL_REFER};
    char why[WHY_BYTES];

    if (!plan(init, c, why)) {
        fprintf(stderr, "lockstep init: %s\nNothing was changed.\n", why);
        return EXIT_FAILED;
    }
    if (!give_orders(init, c, &x.order, why) || !is_only_init(init, c, why)) {
        fprintf(stderr, "lockstep init: %s\nRun the same command again.\n", why);
        return EXIT_FAILED;
    }
    const int code = init->found(init->ctx, &init->members);
    for (unsigned i = 0; code == EXIT_OK && i < init->hosts->n; i++) { /* their seeds may name no founder */
        x.peer = init->hosts->at[i];
        x.peer.port += PEER_PORT_DISTANCE;
        (void)exchange(init, &x, why);
    }
    return code;
}

/* --- Further shards ----------------------------------------------------------------------------------------------- */

static bool is_in_use(const struct pool_init *init, const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    char error[CONNECTION_ERROR_MAX];
    json_t *info = query_info(&init->members.at[0], init->timeout_ms, error);
    bool is = info == NULL || object_integer(info, "mem_logical") > 0;

    json_decref(info);
    for (size_t i = 0; i < json_array_size(shards); i++) {
        is = is || object_number(json_array_get(shards, i), "keys") > 0;
    }
    return is;
}

static bool are_members_up(struct shard_asker *asker)
{
    json_t *reply = shard_ask(asker, (const char *[]){"HOSTS"}, 1);
    const json_t *hosts = json_object_get(reply, "hosts");
    bool are = reply != NULL && json_array_size(json_object_get(reply, "silent")) == 0;

    for (size_t i = 0; i < json_array_size(hosts); i++) {
        are = are && object_number(json_array_get(hosts, i), "down") == 0;
    }
    json_decref(reply);
    return are;
}

/* A shard serves as soon as a majority has started. Waits for its other members too, or `lockstep status` would warn of
 * them. If one stays down, that warning is right. */
static void await_members(const struct pool_init *init)
{
    struct shard_asker asker = {.seeds = init->members, .wait_s = 1, .timeout_ms = init->timeout_ms};

    for (const uint64_t end_ms = now_ms() + MEMBERS_WAIT_MS; !are_members_up(&asker) && now_ms() < end_ms;) {
        pause_ms(POLL_MS);
    }
}

static int take_shards(struct pool_init *init, bool existed)
{
    struct shard_asker asker = {.seeds = init->members, .wait_s = SHARD_WAIT_S};
    json_t *status = shard_ask_status(&asker), *reply = NULL;
    const size_t n_listed = json_array_size(json_object_get(status, "shards"));
    int code = status == NULL ? shard_fail(&asker) : existed && is_in_use(init, status) ? EXIT_PARTLY : EXIT_OK;
    char name[24];

    for (unsigned k = 2, n = n_listed > 0 ? (unsigned)n_listed : 1; code == EXIT_OK && n < init->n_shards; k++) {
        (void)snprintf(name, sizeof name, "shard-%u", k);
        if (shard_find(status, name) == NULL) {
            fprintf(stderr, "founding shard %u of %u\n", ++n, init->n_shards);
            code =
                (reply = shard_ask(&asker, (const char *[]){"TAKE", name}, 2)) != NULL ? EXIT_OK : shard_fail(&asker);
            json_decref(reply);
        }
    }
    json_decref(status);
    if (code == EXIT_OK && init->n_shards > 1) {
        code = shard_submit_goal(&asker, (const char *[]){"REBALANCE"}, 1, false, NULL);
    }
    if (code == EXIT_OK && init->n_shards > 1) {
        await_members(init);
    }
    return code;
}

int pool_init_run(struct pool_init *init)
{
    struct pool_nodes *c = calloc(1, sizeof *c);
    bool exists = false;
    char why[WHY_BYTES] = "out of memory";

    if (c == NULL || !await_nodes(init, c, why)) {
        fprintf(stderr, "lockstep init: %s\nNothing was changed.\n", why);
        free(c);
        return EXIT_FAILED;
    }
    for (const struct pool_notice *notice = c->notices; notice < c->notices + c->n; notice++) {
        exists = exists || notice->state >= POOL_BELONGS;
        if (notice->state == POOL_SERVES) {
            add_seed(&init->members, notice);
        }
    }
    const int code = !exists ? found(init, c) : init->members.n > 0 ? EXIT_OK : EXIT_PARTLY;
    free(c);
    return code == EXIT_OK ? take_shards(init, exists) : code;
}
