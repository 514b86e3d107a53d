#include "cmd/lockstepd/node/join/join.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/sync_request.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/systemd.h"
#include "cmd/lockstepd/util/uuid.h"
#include "consensus/members/region.h"
#include "store/arg.h"
#include "store/merge.h"
#include "store/settings.h"

static const char file_name[] = "joined";

size_t join_format(const struct config *config, const struct config_group *groups, unsigned n, char text[JOIN_TEXT_MAX])
{
    const bool regions = groups[0].name[0] != '\0';
    char hex[33];

    uuid_format(groups[0].uuid, hex);
    size_t len = (size_t)snprintf(text, JOIN_TEXT_MAX,
                                  "lockstep-join %u\ncluster %s\nelection-timeout-ms %u\nheartbeat-ms %u\n"
                                  "clock-rate-error-ppm %u\n",
                                  regions ? 2u : 1u, hex, config->election_timeout_ms, config->heartbeat_ms,
                                  config->clock_rate_error_ppm);
    for (unsigned i = 0; i < n && regions; i++) {
        uuid_format(groups[i].uuid, hex);
        len += (size_t)snprintf(text + len, JOIN_TEXT_MAX - len, "group %s %s\n", groups[i].name, hex);
    }
    return len + (size_t)snprintf(text + len, JOIN_TEXT_MAX - len, "end\n");
}

/* Parses "group NAME UUID" for each group of a cluster with regions. Returns the text that follows. */
static const char *parse_groups(const char *text, struct config_group groups[CONFIG_GROUPS_MAX], unsigned *n)
{
    char hex[33];
    int used = 0;

    while (*n < CONFIG_GROUPS_MAX &&
           sscanf(text, "group %16[a-z0-9+-] %32[0-9a-f]\n%n", groups[*n].name, hex, &used) == 2 && used > 0 &&
           region_group_name_is_valid(groups[*n].name) && uuid_parse(hex, groups[*n].uuid)) {
        text += used;
        used = 0;
        ++*n;
    }
    return text;
}

bool join_parse(const char *text, struct config *config)
{
    struct config_group groups[CONFIG_GROUPS_MAX] = {{.name = ""}};
    unsigned version, election, heartbeat, rate, n = 0;
    char hex[33];
    int used = 0;

    if (sscanf(text,
               "lockstep-join %1u\ncluster %32[0-9a-f]\nelection-timeout-ms %u\nheartbeat-ms %u\n"
               "clock-rate-error-ppm %u\n%n",
               &version, hex, &election, &heartbeat, &rate, &used) != 5 ||
        used == 0 || version < 1 || version > 2) {
        return false;
    }
    const char *rest = text + used;
    if (version == 2) {
        rest = parse_groups(rest, groups, &n);
    } else {
        n = uuid_parse(hex, groups[0].uuid) ? 1 : 0;
    }
    if (n == 0 || strncmp(rest, "end", 3) != 0) {
        return false;
    }
    memcpy(config->joined, groups, sizeof groups);
    config->n_joined = n;
    config->election_timeout_ms = election;
    config->heartbeat_ms = heartbeat;
    config->clock_rate_error_ppm = rate;
    return true;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

/* True for an error, or a whole bulk string. */
static bool is_complete(const char *reply, size_t len)
{
    const char *body = strchr(reply, '\n');

    return body != NULL && (reply[0] != '$' || len >= (size_t)(body + 1 - reply) + strtoul(reply + 1, NULL, 10) + 2);
}

/* Send a request to the client port that `q` names, with or without TLS. `text` gets the string that is the reply. On
 * failure, returns false and sets `error`; the caller may retry. */
static bool ask(const struct config *config, struct sync_request q, const char *request, struct iovec text, char *error)
{
    char reply[2 * STORE_SETTING_VALUE_MAX];

    q.keys = certificates_for_nodes(config->certificates);
    q.keys = q.keys != NULL ? q.keys : certificates_for_clients(config->certificates);
    q.plain_too = true;
    q.request = arg_of(request);
    q.is_complete = is_complete;
    if (sync_request_send(&q, reply, sizeof reply, error) == 0) {
        return false;
    }
    const char *body = strchr(reply, '\n');
    const size_t len = strtoul(reply + 1, NULL, 10);
    if (reply[0] != '$' || body == NULL || len >= text.iov_len) {
        sync_request_fail(&q, reply, error);
        return false;
    }
    (void)snprintf(text.iov_base, len + 1, "%s", body + 1);
    return true;
}

static bool ask_member(const struct config *config, struct sync_request q, char text[JOIN_TEXT_MAX], char *error)
{
    return ask(config, q, "*2\r\n$8\r\nLOCKSTEP\r\n$4\r\nJOIN\r\n", (struct iovec){text, JOIN_TEXT_MAX}, error);
}

bool join_ask_settings(const struct config *config, char *text, size_t capacity, char *error)
{
    const bool joins = config->join != NULL;
    const struct sync_request q = {.option = "join", .address = joins ? config->join : config->shard_of};
    const char *request = joins ? "LOCKSTEP JOIN NODE\r\n" : "LOCKSTEP JOIN SHARD\r\n";

    return ask(config, q, request, (struct iovec){text, capacity}, error);
}

bool join_ask_peer_port(const struct config *config, unsigned *port, char *error)
{
    char text[JOIN_TEXT_MAX];

    if (!ask_member(config, (struct sync_request){.option = "join", .address = config->join}, text, error)) {
        return false;
    }
    const char *end = strstr(text, "\nend\n");
    if (end == NULL || sscanf(end, "\nend\npeer-port %5u", port) != 1) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "join: %.200s runs a version without spares: upgrade it", config->join);
        return false;
    }
    return true;
}

/* --- The file ----------------------------------------------------------------------------------------------------- */

/* True if the directory's groups match the cluster's. A directory that was begun for another cluster keeps that
 * cluster's groups, with which this node would assign keys to the wrong groups. */
static bool has_groups(const struct config *config, const struct node_dir *dir, char *error)
{
    bool same = config->n_joined <= node_dir_groups(dir);
    uint8_t uuid[16];
    unsigned copy;

    for (unsigned i = 0; i < config->n_joined && same; i++) {
        const bool was_named = config->joined[i].name[0] == '\0' &&
                               small_file_exists(node_dir_group(dir, i), file_name); /* named after this node joined */
        same = was_named || strcmp(config->joined[i].name, node_dir_name(dir, i)) == 0;
    }
    for (unsigned i = config->n_joined; i < node_dir_groups(dir) && same; i++) {
        same = uuid_file_read(node_dir_group(dir, i), uuid, &copy); /* the group was added since */
    }
    if (!same) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "join: %.400s was begun for a cluster with other groups: start with an empty directory",
                       config->dir);
    }
    return same;
}

/* Merge groups that have ended are not in the directory any more. */
static void forget_ended(struct config *config, const struct node_dir *dir)
{
    unsigned n = 0;

    for (unsigned i = 0; i < config->n_joined; i++) {
        const char *name = config->joined[i].name;
        if (!store_is_merge_group(name) || (n < node_dir_groups(dir) && strcmp(name, node_dir_name(dir, n)) == 0)) {
            config->joined[n++] = config->joined[i];
        }
    }
    config->n_joined = n;
}

/* Store the member's answer. Name the groups first, because the join counts as done once the answer is stored. */
static bool store(const struct config *config, struct node_dir *dir, const char *text, char *error)
{
    const char *names[CONFIG_GROUPS_MAX];
    const bool regions = config->joined[0].name[0] != '\0';

    for (unsigned i = 0; i < config->n_joined; i++) {
        names[i] = config->joined[i].name;
    }
    const bool named = node_dir_name_groups(dir, names, regions ? config->n_joined : 0) == START_OK;
    if (named && !has_groups(config, dir, error)) {
        return false;
    }
    if (!named || !small_file_write(node_dir_group(dir, 0), file_name, text)) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "join: can't write %.400s/%s: %s", node_dir_group(dir, 0), file_name,
                       strerror(errno));
        return false;
    }
    return true;
}

/* Ask a member, retrying until the timeout, and copy its answer into `config`. */
static bool ask_with_retries(struct config *config, struct sync_request q, unsigned retry_s, char text[JOIN_TEXT_MAX],
                             char *error)
{
    const time_t until = time(NULL) + (time_t)retry_s;
    const struct timespec nap = {0, 300000000};

    for (bool told = false; !ask_member(config, q, text, error); told = true) {
        if (time(NULL) >= until) {
            const size_t len = strlen(error);
            (void)snprintf(error + len, CONFIG_ERROR_MAX - len,
                           ": gave up after %u s; it has to be a member that runs, and its port for clients", retry_s);
            return false;
        }
        if (!told) {
            fprintf(stderr, "lockstepd: %s: trying again for %u s\n", error, retry_s);
            systemd_waiting("waiting for an answer from the cluster");
        }
        (void)nanosleep(&nap, NULL);
    }
    if (!join_parse(text, config)) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "%s: the answer of %.100s is not understood: run the same version on all nodes", q.option,
                       q.address);
        return false;
    }
    return true;
}

/* True if the member lines begin with the cluster's first region, or neither has regions. */
static bool has_first_region(const struct config *config, const char *first, char *error)
{
    const char *regions[REPLICA_SERVERS_MAX] = {""};

    (void)config_regions(config, regions);
    if (strcmp(regions[0], first) != 0) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "shard-of: all shards need the same regions, so %s%s",
                       first[0] != '\0' ? "the member with the lowest id must be in the region "
                                        : "leave out those of the members",
                       first);
    }
    return strcmp(regions[0], first) == 0;
}

/* A shard takes only the names and uuids of the cluster's groups, and keeps its own timing. */
static bool prepare_shard(struct config *config, struct node_dir *dir, unsigned retry_s, char *error)
{
    const char *names[CONFIG_GROUPS_MAX];
    struct config asked = *config;
    char text[JOIN_TEXT_MAX];

    if (!ask_with_retries(&asked, (struct sync_request){.option = "shard-of", .address = config->shard_of}, retry_s,
                          text, error)) {
        return false;
    }
    if (!has_first_region(config, asked.joined[0].name, error)) {
        return false;
    }
    for (unsigned i = 0; i < asked.n_joined; i++) {
        names[i] = asked.joined[i].name;
    }
    if (node_dir_name_groups(dir, names, asked.joined[0].name[0] != '\0' ? asked.n_joined : 0) != START_OK) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "shard-of: can't write to %.400s", config->dir);
        return false;
    }
    for (unsigned i = 0; i < node_dir_groups(dir); i++) {
        for (unsigned k = 0; k < asked.n_joined; k++) {
            if (strcmp(asked.joined[k].name, node_dir_name(dir, i)) == 0) {
                memcpy(config->shard_cluster[i], asked.joined[k].uuid, sizeof config->shard_cluster[i]);
            }
        }
    }
    config->bootstraps_shard = true;
    return true;
}

bool join_at(struct config *config, struct node_dir *dir, const char *address, char *error)
{
    char text[JOIN_TEXT_MAX];

    return ask_with_retries(config, (struct sync_request){.option = "join", .address = address}, 0, text, error) &&
           store(config, dir, text, error);
}

bool join_prepare(struct config *config, struct node_dir *node_dir, unsigned retry_s, char *error)
{
    const char *dir = node_dir_group(node_dir, 0);
    char text[JOIN_TEXT_MAX];

    if (small_file_read(dir, file_name, text, sizeof text)) {
        if (small_file_is_newer(text, "lockstep-join ", 2)) {
            (void)snprintf(error, CONFIG_ERROR_MAX, "a newer version wrote %.400s/%s: start that version", dir,
                           file_name);
            return false;
        }
        if (!join_parse(text, config)) {
            (void)snprintf(error, CONFIG_ERROR_MAX, "%.400s/%s is damaged: remove it and start with --join", dir,
                           file_name);
            return false;
        }
        forget_ended(config, node_dir);
        return has_groups(config, node_dir, error);
    }
    /* A node that has run in this folder belongs to a cluster already. --join must not make it one of another cluster.
     */
    if ((config->join == NULL && config->shard_of == NULL) || small_file_exists(dir, "state")) {
        return true;
    }
    if (config->shard_of != NULL) {
        return prepare_shard(config, node_dir, retry_s, error);
    }
    return ask_with_retries(config, (struct sync_request){.option = "join", .address = config->join}, retry_s, text,
                            error) &&
           store(config, node_dir, text, error);
}
