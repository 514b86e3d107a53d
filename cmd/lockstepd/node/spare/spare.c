#include "cmd/lockstepd/node/spare/spare.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "cmd/files/datadir.h"
#include "cmd/files/durable.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/joining_node.h"
#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/join/join.h"
#include "cmd/lockstepd/node/sync_request.h"
#include "cmd/lockstepd/node/spare/offer.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/node/spare/responder.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/systemd.h"
#include "consensus/env/data_dir.h"
#include "consensus/repair/damage.h"
#include "net/scan/frame.h"

#define ROUND_MS 500u
#define LASTING_ROUNDS 10u
#define ADDRESS_BYTES 160u

static const char id_file[] = "spare-id", spare_file[] = "spare";

struct waiting {
    struct config *config;
    struct pool_node *pool; /* NULL if the node is a spare of one shard */
    struct pool_order order;
    unsigned n_problems; /* consecutive rounds in which the shard named in `order` has reported a problem */
    struct offer offer;
    char members[OFFER_MEMBERS_BYTES]; /* the members named in the newest answer */
    bool has_group;                    /* offer.group is known */
    bool has_leader;                   /* an answer in this round has named a leader */
    uint64_t id;
    char leader[ADDRESS_BYTES]; /* the member that assigned `id` */
    char problem[CONFIG_ERROR_MAX], logged[CONFIG_ERROR_MAX + 64];
};

static void format_address(const char *host, unsigned port, char text[ADDRESS_BYTES])
{
    (void)snprintf(text, ADDRESS_BYTES, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
}

/* --- One offer ---------------------------------------------------------------------------------------------------- */

/* Parses a reply, and fills in `answer` if it returns FRAME_OK. A refusal becomes an answer with a problem. */
static enum frame_status read_answer(const char *bytes, size_t len, struct offer_answer *answer)
{
    char text[sizeof *answer];
    enum frame_kind kind = FRAME_DATA;
    struct iovec payload = {text, sizeof text};
    const enum frame_status status = frame_read_one(bytes, len, &kind, &payload);

    if (status == FRAME_OK && kind == FRAME_REFUSAL) {
        *answer = (struct offer_answer){0};
        (void)snprintf(answer->problem, sizeof answer->problem, "refused, as by all versions before 0.4.0: %.*s",
                       (int)payload.iov_len, text);
    } else if (status == FRAME_OK && (kind != FRAME_HELLO || !offer_answer_decode(text, payload.iov_len, answer))) {
        return FRAME_FOREIGN;
    }
    return status;
}

static bool is_complete(const char *reply, size_t len)
{
    struct offer_answer answer;

    return read_answer(reply, len, &answer) != FRAME_AGAIN;
}

static bool ask(struct waiting *w, const char *address, struct offer_answer *answer, char *error)
{
    _Alignas(FRAME_ALIGN) char frame[FRAME_HEADER_BYTES + sizeof w->offer];
    char reply[FRAME_HEADER_BYTES + sizeof *answer + 1];
    const struct sync_request q = {.option = "spare",
                                   .address = address,
                                   .keys = certificates_for_nodes(w->config->certificates),
                                   .plain_too = w->config->peer_auth == TLS_AUTH_OPTIONAL,
                                   .request = {frame, sizeof frame},
                                   .is_complete = is_complete};

    frame_write(frame, FRAME_HELLO, &(struct iovec){&w->offer, sizeof w->offer}, 1, sizeof w->offer);
    const size_t len = sync_request_send(&q, reply, sizeof reply, error);
    if (len > 0 && read_answer(reply, len, answer) != FRAME_OK) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s is not the peer port of a Lockstep node", address);
        return false;
    }
    return len > 0;
}

static void offer_to(struct waiting *w, const struct config_member *member)
{
    char address[ADDRESS_BYTES], error[CONFIG_ERROR_MAX];
    struct offer_answer answer;

    if (w->id != 0 || config_members_clash(member, &w->config->spare_address)) {
        return;
    }
    format_address(member->host, member->peer_port, address);
    if (!ask(w, address, &answer, error)) {
        if (!w->has_leader && w->problem[0] == '\0') {
            memcpy(w->problem, error, sizeof error);
        }
        return;
    }
    const bool has_leader = answer.members[0] != '\0';
    if (has_leader && w->has_group && memcmp(answer.group, w->offer.group, sizeof answer.group) != 0) {
        return; /* the address has passed to another cluster */
    }
    if (!w->has_leader || (has_leader && answer.problem[0] != '\0')) {
        memcpy(w->problem, answer.problem, sizeof answer.problem);
    }
    if (has_leader) {
        w->has_leader = w->has_group = true;
        w->id = answer.id;
        memcpy(w->offer.group, answer.group, sizeof answer.group);
        memcpy(w->members, answer.members, sizeof answer.members);
        format_address(member->host, member->port, w->leader);
    }
}

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

static bool parse_address(const char *text, struct config_member *member)
{
    char line[OFFER_MEMBERS_BYTES + 2], error[CONFIG_ERROR_MAX];

    (void)snprintf(line, sizeof line, "1 %s", text);
    return config_parse_member(line, member, error);
}

/* Offer to the nodes that the options name. They decide which cluster this is, since a recovery changes the uuid. */
static void offer_to_seeds(struct waiting *w)
{
    char text[256], error[CONFIG_ERROR_MAX];
    struct config_member seed;
    unsigned peer_port;

    w->has_group = false;
    for (unsigned i = 0; i < w->config->n_members && !w->has_leader; i++) {
        offer_to(w, &w->config->members[i]);
    }
    if (w->config->join == NULL) {
        return;
    }
    if (join_ask_peer_port(w->config, &peer_port, error)) {
        (void)snprintf(text, sizeof text, "%s:%u", w->config->join, peer_port);
        if (parse_address(text, &seed)) {
            offer_to(w, &seed);
        }
    } else if (w->problem[0] == '\0') {
        memcpy(w->problem, error, sizeof error);
    }
}

static void offer_to_members(struct waiting *w)
{
    char lines[OFFER_MEMBERS_BYTES], *rest = NULL;
    struct config_member member;

    memcpy(lines, w->members, sizeof lines);
    for (const char *line = strtok_r(lines, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        if (parse_address(line, &member)) {
            offer_to(w, &member);
        }
    }
}

/* Asks the pool for an order. A node of the pool is a spare only of the shard that its order names, and keeps that
 * order while no leader answers. */
static void follow_pool(struct waiting *w)
{
    const bool has_problem = w->has_leader && strcmp(w->problem, OFFER_IS_CHECKED) != 0;
    w->n_problems = has_problem && w->problem[0] != '\0' ? w->n_problems + 1 : 0;
    const struct pool_order order = pool_node_ask(w->pool, w->n_problems >= LASTING_ROUNDS ? w->problem : "");

    if (order.kind != POOL_REFER || w->order.kind != POOL_JOIN) {
        w->has_group = w->has_group && strcmp(order.members, w->order.members) == 0;
        w->order = order;
    }
    (void)snprintf(w->members, sizeof w->members, "%s", w->order.kind == POOL_JOIN ? w->order.members : "");
}

static void offer_to_all(struct waiting *w)
{
    if (w->pool != NULL) {
        follow_pool(w);
    }
    w->id = 0;
    w->has_leader = false;
    w->problem[0] = '\0';
    offer_to_members(w);
    if (!w->has_leader && w->pool == NULL) {
        offer_to_seeds(w);
        if (w->has_leader) {
            offer_to_members(w);
        }
    }
}

static void log_pool_state(struct waiting *w)
{
    const bool is_usable = w->order.kind == POOL_WAIT && w->order.text[0] == '\0';
    char text[sizeof w->logged];

    (void)snprintf(text, sizeof text, "waiting in the pool%s%s%s",
                   w->order.kind == POOL_REFER ? " for `lockstep init`, or for the cluster's leader" : "",
                   w->order.text[0] != '\0' ? ": " : "", w->order.text);
    if (strcmp(text, w->logged) != 0) {
        log_write(w->config->log, is_usable || w->order.kind == POOL_REFER ? LOG_LEVEL_INFO : LOG_LEVEL_WARNING, 0,
                  text);
        memcpy(w->logged, text, sizeof text);
    }
}

static void log_state(struct waiting *w)
{
    const bool is_usable = w->has_leader && w->problem[0] == '\0';
    char text[sizeof w->logged];

    (void)snprintf(text, sizeof text, "%s%s",
                   is_usable ? "waiting as a spare: not a member yet" : "this spare can't be used now: ",
                   w->has_leader || w->problem[0] != '\0' ? w->problem : "its options name no other node");
    if (strcmp(text, w->logged) != 0 && strcmp(w->problem, OFFER_IS_CHECKED) != 0) {
        log_write(w->config->log, is_usable ? LOG_LEVEL_INFO : LOG_LEVEL_WARNING, 0, text);
        memcpy(w->logged, text, sizeof text);
    }
}

static volatile sig_atomic_t hung_up;

/* This handler is needed because the first process of a container ignores signals for which it has none. */
static void signal_cb(int number)
{
    if (number != SIGHUP) {
        _exit(0);
    }
    hung_up = 1;
}

static void pause_between_rounds(const struct waiting *w)
{
    const struct config *config = w->config;

    uv_sleep(strcmp(w->problem, OFFER_IS_CHECKED) == 0 ? ROUND_MS / 5 : ROUND_MS);
    if (hung_up) {
        hung_up = 0;
        systemd_reloading();
        (void)log_reopen(config->log);
        certificates_reload(config->certificates);
        systemd_reloaded();
    }
    certificates_tick(config->certificates, uv_hrtime() / 1000000);
}

/* Stores the order to found a shard, and removes the files that an earlier attempt to join one may have left. */
static bool begin_founding(struct config *config, const struct node_dir *dir, const struct pool_order *order)
{
    const char *folder = node_dir_group(dir, 0);

    log_write(config->log, LOG_LEVEL_INFO, 0, "this node of the pool founds a shard");
    return (!small_file_exists(folder, "joined") || small_file_remove(folder, "joined")) &&
           small_file_remove(config->dir, id_file) && pool_founding_store(config->dir, order) &&
           small_file_remove(config->dir, spare_file);
}

bool spare_store_id(const struct config *config)
{
    char text[32];

    (void)snprintf(text, sizeof text, "%" PRIu64 "\n", config->id);
    return small_file_write(config->dir, id_file, text);
}

/* Offers this node until it gets an id. The file `spare` is removed last: after a crash before that, the leader assigns
 * the same id again. Returns false and sets errno on failure. */
static bool wait_for_id(struct config *config, struct node_dir *dir, struct pool_node *pool)
{
    struct waiting w = {.config = config,
                        .pool = pool,
                        .offer = {.magic = OFFER_MAGIC, .after_s = pool != NULL ? UINT32_MAX : config->spare_after_s}};
    const struct sigaction action = {.sa_handler = signal_cb, .sa_flags = SA_RESTART};
    char stored[OFFER_MEMBERS_BYTES] = "", text[64];

    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
    log_set_node(config->log, 0);
    address_format(&config->spare_address, w.offer.address);
    offer_set_process(&w.offer, profile_process());
    (void)small_file_read(config->dir, spare_file, w.members, sizeof w.members);
    for (;; pause_between_rounds(&w)) {
        offer_to_all(&w);
        if (w.order.kind == POOL_FOUND) {
            return begin_founding(config, dir, &w.order);
        }
        /* A refused spare must not remember the cluster: it may be the wrong one. */
        if ((w.problem[0] == '\0' || w.id != 0) && strcmp(stored, w.members) != 0) {
            if (!small_file_write(config->dir, spare_file, w.members)) {
                return false;
            }
            memcpy(stored, w.members, sizeof stored);
        }
        if (w.id != 0 && join_at(config, dir, w.leader, w.problem)) {
            break;
        }
        (pool != NULL && w.order.kind != POOL_JOIN ? log_pool_state : log_state)(&w);
    }
    joining_node_admit();
    (void)snprintf(text, sizeof text, "this spare joins the cluster as node %" PRIu64, w.id);
    log_write(config->log, LOG_LEVEL_INFO, 0, text);
    config->id = w.id;
    return spare_store_id(config) && small_file_remove(config->dir, spare_file);
}

/* A directory that `lockstep restore` has made has the id only in its groups. */
static bool adopt_id(struct config *config, const struct node_dir *dir, char *error)
{
    char why[DATADIR_ERROR_MAX];
    struct datadir d;

    config->id = 0;
    if (datadir_open_locked(&d, node_dir_group(dir, 0), why)) {
        config->id = d.state.id;
        datadir_close(&d);
    }
    log_set_node(config->log, config->id);
    return (config->id != 0 && spare_store_id(config)) ||
           error_format(error, CONFIG_ERROR_MAX,
                        "can't find or store this node's id: write it into %.400s/%s, or empty the directory",
                        config->dir, id_file);
}

static bool take_id(struct config *config, const struct node_dir *dir, char *error)
{
    char text[32] = "", *end;

    if (config->pool != NULL && pool_founding_exists(config->dir)) {
        const bool ok = pool_founding_apply(config);
        log_set_node(config->log, config->id);
        return ok ||
               error_format(error, CONFIG_ERROR_MAX,
                            "%.400s/pool-founding is damaged, or this node's address has changed: empty the directory",
                            config->dir);
    }
    if (!small_file_read(config->dir, id_file, text, sizeof text) && errno == ENOENT) {
        return config->pool == NULL || adopt_id(config, dir, error);
    }
    const uint64_t id = strtoull(text, &end, 10);
    if (id == 0 || id > INT64_MAX || strcmp(end, "\n") != 0) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "%.400s/%s is damaged or unreadable: it must hold a line with this node's id, which `lockstep "
                       "member list` shows",
                       config->dir, id_file);
        return false;
    }
    config->id = id;
    config->n_members = 0;
    free(config->shard_of);
    config->shard_of = NULL;
    log_set_node(config->log, id);
    return true;
}

static bool cannot_write(const struct config *config, char *error)
{
    (void)snprintf(error, CONFIG_ERROR_MAX, "can't write to %.400s: %s", config->dir, strerror(errno));
    return false;
}

static enum start_error wait_as_spare(struct config *config, struct node_dir *dir, char *error)
{
    struct pool_node storage, *pool = config->pool != NULL ? &storage : NULL;
    enum start_error status = START_PORT;

    if (pool != NULL) {
        pool_node_init(pool, config);
    }
    struct responder *responder = responder_open(config, pool, error);
    if (responder != NULL) {
        systemd_waiting(pool != NULL ? "waiting in the pool" : "waiting as a spare");
        status = wait_for_id(config, dir, pool) || cannot_write(config, error) ? START_OK : START_CONFIG;
        responder_close(responder);
    }
    if (pool != NULL) {
        pool_node_fini(pool);
    }
    return status;
}

static bool has_joined(const char *dir)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    const unsigned n = data_dir_groups(dir, numbers);
    char name[DATA_DIR_NAME_BYTES], folder[PATH_MAX + DATA_DIR_NAME_BYTES];
    bool has = false;

    for (unsigned i = 0; i < n && !has; i++) {
        data_dir_group_name(numbers[i], name);
        (void)snprintf(folder, sizeof folder, "%s/%s", dir, name);
        has = small_file_exists(folder, "joined");
    }
    return has;
}

bool spare_knows_cluster(const struct config *config, char *error)
{
    if (config->spare == NULL || config->pool != NULL || config->join != NULL || config->n_members > 0 ||
        has_joined(config->dir)) {
        return true;
    }
    (void)snprintf(error, CONFIG_ERROR_MAX, "spare needs join: HOST:PORT of a node of the shard that it is for");
    return false;
}

enum start_error spare_prepare(struct config *config, struct node_dir *dir, char *error)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    const bool is_empty = data_dir_groups(config->dir, numbers) == 0;
    const bool is_pooled = config->pool != NULL;
    const bool has_waited =
        (small_file_exists(config->dir, spare_file) || (is_pooled && pool_founding_exists(config->dir))) &&
        !small_file_exists(node_dir_group(dir, 0), "state");
    const bool waits = config->spare != NULL && (has_waited || (is_empty && (config->join != NULL || is_pooled)));

    if ((is_empty && !small_file_remove(config->dir, id_file)) ||
        (waits && is_pooled && !(spare_begin_waiting(config->dir) && pool_founding_end(config->dir)))) {
        (void)cannot_write(config, error);
        return START_CONFIG;
    }
    const enum start_error status = waits ? wait_as_spare(config, dir, error) : START_OK;
    return status != START_OK || take_id(config, dir, error) ? status : START_CONFIG;
}

/* --- Initial members that come too late --------------------------------------------------------------------------- */

static bool has_data(struct group *group)
{
    const struct replica *replica = group_replica(group);

    return group_is_retired(group) || replica_is_loading(replica) || replica_stored(replica) > 1 ||
           replica_leader(replica) != 0 || replica_is_repairing(replica);
}

bool spare_has_data(struct node *node)
{
    return node_count_groups(node, has_data) > 0;
}

bool spare_is_due(struct node *node)
{
    const bool is_refused = replica_is_removed(group_replica(node_first_group(node))) ||
                            bootstrap_claim(node_bootstrap(node)) == CLAIM_CERTAIN;

    return node_config(node)->spare != NULL && is_refused && !spare_has_data(node);
}

/* The groups' folders are renamed, which is atomic and destroys no data. After a crash midway, the node is refused once
 * more. */
bool spare_become(const struct node_dir *dir, const struct config_member *claimant)
{
    const char *path = node_dir_path(dir);
    char aside[PATH_MAX + 32], address[ADDRESS_BYTES], members[ADDRESS_BYTES + 16] = "\n";

    if (claimant->host[0] != '\0') { /* the client port is a dummy until the claimant answers */
        format_address(claimant->host, claimant->peer_port == 1 ? 2 : 1, address);
        (void)snprintf(members, sizeof members, "%s:%u\n", address, claimant->peer_port);
    }
    for (unsigned i = 0; i < node_dir_groups(dir); i++) {
        (void)snprintf(aside, sizeof aside, "%s/refused-%u", path, i + 1);
        if (!folder_remove(aside) || !durable_rename(node_dir_group(dir, i), aside)) {
            return false;
        }
    }
    return small_file_remove(path, "groups") && small_file_write(path, spare_file, members);
}

bool spare_begin_waiting(const char *dir)
{
    return small_file_write(dir, spare_file, "\n");
}
