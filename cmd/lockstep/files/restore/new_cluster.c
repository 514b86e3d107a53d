/* Fills the folder of each group with a snapshot and `state`. The first one also gets the file `joined`, with timeouts
 * and uuids. There is no log: the node creates one that begins after the snapshot (docs/internals/FORMATS.md, section
 * Restored directory). */
#include "cmd/lockstep/files/restore/new_cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/levels.h"
#include "base/text.h"
#include "cmd/files/restored_dir.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/options.h"

#define PEER_PORT_DISTANCE 10000u
#define JOINED_BYTES (256 + NEW_CLUSTER_GROUPS_MAX * 64)

/* Removes "/REGION" from the end of a node, and returns the region. On failure, prints why and returns NULL. */
static const char *region_take(char *text)
{
    char *slash = strrchr(text, '/');

    if (slash == NULL) {
        return "";
    }
    *slash = '\0';
    if (!region_name_is_valid(slash + 1)) {
        fprintf(stderr, "lockstep: --nodes: the name of a region is 1 to %u lower-case letters, digits and '-'\n",
                REGION_NAME_MAX);
        return NULL;
    }
    return slash + 1;
}

/* Removes ":PEERPORT" from the end of HOST:PORT:PEERPORT, and stores it in `*port`, which is otherwise unchanged. On
 * failure, prints why and returns false. */
static bool peer_port_take(char *address, uint32_t *port)
{
    const char *host_end = address[0] == '[' ? strstr(address, "]:") : address; /* IPv6 addresses have colons */
    const char *first = host_end != NULL ? strchr(host_end, ':') : NULL;
    char *last = strrchr(address, ':');

    if (first == NULL || first == last) {
        return true;
    }
    *last = '\0';
    return option_u32("the peer port in --nodes", last + 1, 1, 65535, port);
}

static bool node_add(struct new_cluster *c, char *text)
{
    const char *region = region_take(text);
    char *equals = strchr(text, '=');
    struct address address;
    uint32_t peer_port = 0;
    uint64_t id;
    if (region == NULL) {
        return false;
    }
    if (equals == NULL || c->n_nodes == REPLICA_SERVERS_MAX) {
        fprintf(
            stderr,
            "lockstep: --nodes wants 1 to %u nodes, written ID=HOST:PORT[:PEERPORT][/REGION] and separated by commas\n",
            REPLICA_SERVERS_MAX);
        return false;
    }
    *equals = '\0';
    if (!peer_port_take(equals + 1, &peer_port) || !option_u64("the id in --nodes", text, 1, INT64_MAX, &id) ||
        !option_address("--nodes", equals + 1, &address)) {
        return false;
    }
    peer_port = peer_port != 0 ? peer_port : address.port + PEER_PORT_DISTANCE;
    if (peer_port > 65535) {
        fprintf(stderr, "lockstep: --nodes: port %u + 10000 is above 65535: write HOST:PORT:PEERPORT\n", address.port);
        return false;
    }
    const bool v6 = strchr(address.host, ':') != NULL;
    const int n = snprintf(c->nodes[c->n_nodes].address, sizeof c->nodes[0].address,
                           v6 ? "[%s]:%u,[%s]:%u%s%s" : "%s:%u,%s:%u%s%s", address.host, peer_port, address.host,
                           address.port, region[0] != '\0' ? " " : "", region);
    c->nodes[c->n_nodes].client = address;
    c->nodes[c->n_nodes].peer_port = peer_port;
    c->nodes[c->n_nodes++].id = id;
    if (n >= (int)sizeof c->nodes[0].address) {
        fprintf(stderr, "lockstep: --nodes: the host name is too long\n");
    }
    return n < (int)sizeof c->nodes[0].address;
}

/* Fills in the members of a group. The nodes in its home region vote, which without regions are all. With
 * `votes_alone`, only this node votes. */
static unsigned servers_of(const struct new_cluster *c, const struct placement *placement,
                           struct configuration_server servers[REPLICA_SERVERS_MAX])
{
    for (unsigned i = 0; i < c->n_nodes; i++) {
        const bool votes = c->votes_alone ? c->nodes[i].id == c->id : placement_is_home(placement, c->nodes[i].address);
        servers[i] = (struct configuration_server){c->nodes[i].id, c->nodes[i].address, votes};
    }
    return c->n_nodes;
}

bool new_cluster_nodes(struct new_cluster *c, char *list)
{
    char *rest = NULL;
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    for (char *one = strtok_r(list, ",", &rest); one != NULL; one = strtok_r(NULL, ",", &rest)) {
        if (!node_add(c, one)) {
            return false;
        }
    }
    if (c->n_nodes == 0 ||
        configuration_bytes(servers, servers_of(c, &c->settings.placement, servers), &c->settings) == 0) {
        fprintf(stderr, "lockstep: --nodes: no node, or an id or address stands twice\n");
        return false;
    }
    return true;
}

bool new_cluster_uuid(struct new_cluster *c, const char *text)
{
    if (text == NULL) {
        const bool ok = new_group_uuid(c->uuid);
        c->made_ms = new_group_made_ms(c->uuid);
        return ok;
    }
    if (strlen(text) != 32 || strspn(text, "0123456789abcdef") != 32) {
        fprintf(stderr, "lockstep: --uuid wants 32 hexadecimal digits, as the first `lockstep restore` printed them\n");
        return false;
    }
    for (unsigned i = 0; i < sizeof c->uuid; i++) {
        const char digits[3] = {text[2 * i], text[2 * i + 1], '\0'};
        c->uuid[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    c->made_ms = new_group_made_ms(c->uuid);
    return true;
}

void new_cluster_settings(struct new_cluster *c, const struct dataset *dataset)
{
    const struct snapshot_meta *meta = &dataset->meta;
    c->settings = (struct configuration_settings){
        .election_timeout_ms = 300, .heartbeat_ms = 30, .rho_ppm = 10000, .feature_level = LEVEL_OLDEST};
    if (meta->configuration_len > 0) {
        (void)configuration_check(meta->configuration, meta->configuration_len, REPLICA_SERVERS_MAX,
                                  REPLICA_ADDRESS_MAX, &c->settings);
    }
    configuration_begin(&c->settings, meta->index);
    if (c->election_timeout_ms != 0) {
        c->settings.election_timeout_ms = c->election_timeout_ms;
        c->settings.heartbeat_ms = c->election_timeout_ms / 10; /* as for a cluster without `heartbeat-ms` */
    }
    c->settings.placement = (struct placement){0}; /* the old cluster's regions have none of its nodes */
    c->settings.next_id = 0;                       /* a new cluster: any id may be used */
    for (unsigned i = 0; i < c->n_nodes; i++) {
        c->settings.next_id = c->nodes[i].id >= c->settings.next_id ? c->nodes[i].id + 1 : c->settings.next_id;
    }
}

static bool text_write(const char *dir, const char *name, const char *text, char error[NEW_CLUSTER_ERROR_MAX])
{
    char path[4200];

    snprintf(path, sizeof path, "%.4000s/%s", dir, name);
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const size_t len = strlen(text);
    const bool ok = fd >= 0 && write(fd, text, len) == (ssize_t)len && fsync(fd) == 0;
    if (!ok) {
        snprintf(error, NEW_CLUSTER_ERROR_MAX, "can't write %.500s: %s", path, strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return ok;
}

/* Formats the file `joined` (docs/internals/FORMATS.md, section Joining). */
static void joined_format(const struct new_cluster_group *groups, unsigned n, char joined[JOINED_BYTES])
{
    const struct configuration_settings *settings = &groups[0].settings;
    const bool regions = groups[0].name[0] != '\0';
    char uuid[33];

    hex_format(uuid, groups[0].uuid, sizeof groups[0].uuid);
    int len =
        snprintf(joined, JOINED_BYTES,
                 "lockstep-join %u\ncluster %s\nelection-timeout-ms %u\nheartbeat-ms %u\n"
                 "clock-rate-error-ppm %u\n",
                 regions ? 2u : 1u, uuid, settings->election_timeout_ms, settings->heartbeat_ms, settings->rho_ppm);
    for (unsigned i = 0; i < n && regions; i++) {
        hex_format(uuid, groups[i].uuid, sizeof groups[i].uuid);
        len += snprintf(joined + len, JOINED_BYTES - (size_t)len, "group %s %s\n", groups[i].name, uuid);
    }
    snprintf(joined + len, JOINED_BYTES - (size_t)len, "end\n");
}

/* With regions, the file `groups` lists those that `joined` names: docs/internals/FORMATS.md, section Data directory.
 */
static bool groups_write(const char *joined, const char *dir, char error[NEW_CLUSTER_ERROR_MAX])
{
    char list[64 + NEW_CLUSTER_GROUPS_MAX * 32], name[REGION_NAME_MAX + 1];
    int len = snprintf(list, sizeof list, "lockstep-groups 1\n");
    unsigned n = 0;

    for (const char *line = strstr(joined, "\ngroup ");
         line != NULL && n < NEW_CLUSTER_GROUPS_MAX && sscanf(line, " group %16s", name) == 1;
         line = strstr(line + 1, "\ngroup ")) {
        len += snprintf(list + len, sizeof list - (size_t)len, "%u %s\n", ++n, name);
    }
    snprintf(list + len, sizeof list - (size_t)len, "end\n");
    return n == 0 || text_write(dir, "groups", list, error);
}

static bool members_write(const struct new_cluster *c, const char *dir, char error[NEW_CLUSTER_ERROR_MAX])
{
    char text[RESTORED_FILE_BYTES] = RESTORED_FILE_HEAD;

    for (unsigned i = 0; i < c->n_nodes; i++) {
        const size_t len = strlen(text);
        snprintf(text + len, sizeof text - len, RESTORED_MEMBER_FORMAT, c->nodes[i].id, c->nodes[i].client.host,
                 c->nodes[i].client.port);
    }
    return text_write(dir, RESTORED_FILE, text, error);
}

struct node_files {
    const struct new_cluster *cluster;
    const char *joined;
    struct new_cluster_group *groups; /* NULL if there is no data; only the first group then gets a folder */
    unsigned n;
};

/* Writes a group's snapshot and `state`. Creating the latter syncs the folder, and so the names of all its files. */
static bool group_write(const struct node_files *f, unsigned i, struct env *env, char error[NEW_CLUSTER_ERROR_MAX])
{
    const struct new_cluster *c = f->cluster;
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    struct new_group group = {.id = c->id, .made_ms = c->made_ms, .servers = servers};

    if (f->groups == NULL) {
        memcpy(group.uuid, c->uuid, sizeof group.uuid);
        return new_group_write_state(&group, 0, env, error);
    }
    struct new_cluster_group *g = &f->groups[i];
    memcpy(group.uuid, g->uuid, sizeof group.uuid);
    group.n_servers = servers_of(c, &g->settings.placement, servers);
    group.settings = &g->settings;
    return new_group_write(&group, &g->dataset, env, error);
}

static bool folder_write(const struct node_files *f, unsigned i, const char *dir, char error[NEW_CLUSTER_ERROR_MAX])
{
    char folder[4200], why[FILE_ENV_ERROR_MAX];
    const struct file_env_config config = {.dir = folder, .mode = FILE_ENV_WRITE};

    snprintf(folder, sizeof folder, "%.4000s/group-%u", dir, i + 1);
    struct env *env = file_env_new(&config, why);
    if (env == NULL) {
        snprintf(error, NEW_CLUSTER_ERROR_MAX, "%s", why);
        return false;
    }
    const bool ok = (i > 0 || text_write(folder, "joined", f->joined, error)) && group_write(f, i, env, error);
    file_env_free(env);
    return ok;
}

static bool fill_cb(void *ctx, const char *dir, char error[NEW_CLUSTER_ERROR_MAX])
{
    const struct node_files *f = ctx;
    bool ok = groups_write(f->joined, dir, error) && members_write(f->cluster, dir, error);

    for (unsigned i = 0; i < f->n && ok; i++) {
        ok = folder_write(f, i, dir, error);
    }
    return ok;
}

bool new_cluster_write_joiner(const struct new_cluster *c, const char *joined, struct target_dir *to,
                              char error[NEW_CLUSTER_ERROR_MAX])
{
    return target_dir_write(to, fill_cb, &(struct node_files){.cluster = c, .joined = joined, .n = 1}, error);
}

bool new_cluster_write_groups(const struct new_cluster *c, struct new_cluster_group *groups, unsigned n,
                              struct target_dir *to, char error[NEW_CLUSTER_ERROR_MAX])
{
    char joined[JOINED_BYTES];

    for (unsigned i = 0; i < n; i++) {
        if (!new_group_check(&groups[i].dataset, error)) {
            return false;
        }
    }
    joined_format(groups, n, joined);
    return target_dir_write(to, fill_cb, &(struct node_files){c, joined, groups, n}, error);
}

bool new_cluster_write(const struct new_cluster *c, struct dataset *dataset, struct target_dir *to,
                       char error[NEW_CLUSTER_ERROR_MAX])
{
    struct new_cluster_group group = {.settings = c->settings, .dataset = *dataset};

    memcpy(group.uuid, c->uuid, sizeof group.uuid);
    const bool ok = new_cluster_write_groups(c, &group, 1, to, error);
    *dataset = group.dataset;
    return ok;
}

/* Prints "PEERHOST:PEERPORT,HOST:PORT" as flags of lockstepd. */
static void flags_print(const char *address)
{
    const char *client = strchr(address, ',') + 1, *colon = strrchr(client, ':');
    const int port_len = (int)strcspn(colon + 1, " "); /* the region follows */
    const char *peer = memrchr(address, ':', (size_t)(client - 1 - address));
    const bool v6 = client[0] == '[';
    printf(" --bind %.*s --port %.*s --peer-port %.*s\n", (int)(colon - client) - 2 * v6, client + v6, port_len,
           colon + 1, (int)(client - 1 - (peer + 1)), peer + 1);
}

void new_cluster_advice(const struct new_cluster *c, const char *again, const struct target_dir *to,
                        const char *old_dir)
{
    char old_files[PATH_MAX];

    for (unsigned i = 0; i < c->n_nodes; i++) {
        if (c->nodes[i].id == c->id) {
            printf("Start it with: lockstepd --id %" PRIu64 " --dir %s", c->id, to->path);
            flags_print(c->nodes[i].address);
            printf("If the node has a configuration file, as for TLS, start its service instead, or name that file "
                   "first.\n");
        }
    }
    if (c->n_nodes > 1 && old_dir != NULL) {
        target_dir_locate(to, old_dir, old_files);
        printf("All nodes must begin with the same data. First copy %s to the hosts of the other nodes.\n"
               "Never use the data directories that they have. Then run on each host, with the path of the copy:\n",
               old_files);
    } else if (c->n_nodes > 1) {
        printf("Make the data directories of the other nodes, each on its host:\n");
    }
    for (unsigned i = 0; i < c->n_nodes; i++) {
        if (c->nodes[i].id != c->id) {
            printf("  %s --id %" PRIu64 " --to DATADIR%s\n", again, c->nodes[i].id,
                   to->set_aside ? " --set-aside" : "");
        }
    }
}
