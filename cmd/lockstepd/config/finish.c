/* Checks that the options fit together, and fills in those that follow from others. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/files/scratch_file.h"
#include "cmd/lockstepd/config/internal.h"
#include "cmd/lockstepd/config/pool.h"
#include "cmd/topology/place.h"
#include "net/tls/keys.h"

#define REFUSE(error, ...) error_format(error, CONFIG_ERROR_MAX, __VA_ARGS__)

static bool given(const struct config *config, const char *name)
{
    const struct config_option *option = config_option_find(name);
    assert(option != NULL);
    return config_is_given(config, option);
}

/* Checks the member lines. Sets `*own` to this node's line, or to NULL if there are no member lines. */
static bool finish_members(const struct config *config, const struct config_member **own, char *error)
{
    *own = NULL;
    for (unsigned i = 0; i < config->n_members; i++) {
        const struct config_member *a = &config->members[i];
        *own = a->id == config->id ? a : *own;
        if ((a->region[0] == '\0') != (config->members[0].region[0] == '\0')) {
            return REFUSE(error, "members %" PRIu64 " and %" PRIu64 ": give all members a region, or none",
                          config->members[0].id, a->id);
        }
        if (a->port == a->peer_port) {
            return REFUSE(error, "member %" PRIu64 " has the same port for clients and nodes", a->id);
        }
        for (unsigned j = 0; j < i; j++) {
            const struct config_member *b = &config->members[j];
            if (a->id == b->id) {
                return REFUSE(error, "member id %" PRIu64 " is given twice", a->id);
            }
            if (config_members_clash(a, b)) {
                return REFUSE(error, "members %" PRIu64 " and %" PRIu64 " share an address and a port", b->id, a->id);
            }
        }
    }
    if (config->n_members > 0 && *own == NULL) {
        return REFUSE(error, "id %" PRIu64 " is not the ID of any member", config->id);
    }
    if (config->n_members > 1 && !given(config, "id")) {
        return REFUSE(error, "id is missing: say which of the members this node is");
    }
    return true;
}

static bool finish_join(const struct config *config, char *error)
{
    if (config->join != NULL && config->n_members > 0) {
        return REFUSE(error, "join and member exclude each other: a joining node learns the members from the cluster");
    }
    if (config->join != NULL && config->spare == NULL && !given(config, "id")) {
        return REFUSE(error, "id is missing: a joining node needs an id that no node has ever had");
    }
    return true;
}

/* Parse the option `spare`. If this node has no member line, the spare's address serves as one. */
static bool finish_spare(struct config *config, const struct config_member **own, char *error)
{
    struct config_member *m = &config->spare_address;
    char line[256];

    if (config->spare == NULL) {
        return true;
    }
    (void)snprintf(line, sizeof line, "1 %s", config->spare);
    if (!config_parse_member(line, m, error) || strcmp(m->host, "0.0.0.0") == 0 || strcmp(m->host, "::") == 0) {
        return REFUSE(error,
                      "bad spare \"%s\": write the address at which the others reach this node, as "
                      "HOST:PORT[:PEERPORT] [REGION], for example 10.0.0.4:7379. HOST may have %zu bytes",
                      config->spare, sizeof m->host - 1);
    }
    if (*own == NULL) {
        *own = m;
        return true; /* without `join`, the data directory must name the cluster; spare_knows_cluster checks that */
    }
    return (strcmp(m->host, (*own)->host) == 0 && m->port == (*own)->port && m->peer_port == (*own)->peer_port &&
            strcmp(m->region, (*own)->region) == 0) ||
           REFUSE(error, "spare differs from the line of member %" PRIu64 ": give the same address and region",
                  config->id);
}

static bool finish_shard_of(const struct config *config, char *error)
{
    if (config->shard_of != NULL && config->join != NULL) {
        return REFUSE(error, "join and shard-of exclude each other: to add a node to a shard, join one of its members");
    }
    return true;
}

static bool is_free_port(const struct config *config, unsigned port)
{
    return port != config->port && port != config->tls_port && port != config->peer_port &&
           port != config->health_port && port != config->sentinel_port;
}

static bool finish_redirect_port(const struct config *config, char *error)
{
    const unsigned port = config->redirect_port;

    return port == 0 || is_free_port(config, port) ||
           REFUSE(error, "redirect-port %u is another port of this node, too: choose another", port);
}

static bool finish_memcached(const struct config *config, char *error)
{
    const unsigned port = config->memcached_port;

    if (port != 0 && config->memcached_database >= config->databases) {
        return REFUSE(error, "memcached-database %u is not below databases: choose another, or raise that option",
                      config->memcached_database);
    }
    if (port != 0 && port == config_redirect_port(config)) {
        return REFUSE(error, "memcached-port %u is this node's redirect-port, too: change one of them", port);
    }
    return port == 0 || is_free_port(config, port) ||
           REFUSE(error, "memcached-port %u is another port of this node, too: choose another", port);
}

static bool finish_ports(struct config *config, const struct config_member *own, char *error)
{
    if (!given(config, "port")) {
        const unsigned port = own != NULL ? own->port : config->port;
        config->port = port != config->tls_port ? port : 0;
    }
    if (config_client_port(config) == 0) {
        return REFUSE(error, "port is 0 and there is no tls-port: clients need one of them");
    }
    if (config->peer_port == 0) {
        config->peer_port = own != NULL ? own->peer_port : config_client_port(config) + CONFIG_PEER_PORT_DISTANCE;
    }
    if (config->peer_port > CONFIG_PORT_MAX) {
        return REFUSE(error, "port + %u is above %u: give peer-port", CONFIG_PEER_PORT_DISTANCE, CONFIG_PORT_MAX);
    }
    if (config->port == config->peer_port) {
        return REFUSE(error, "port and peer-port are both %u: they must differ", config->port);
    }
    if (config->tls_port != 0 && (config->tls_port == config->port || config->tls_port == config->peer_port)) {
        return REFUSE(error, "tls-port %u is port or peer-port, too: choose another", config->tls_port);
    }
    if (!given(config, "sentinel-tls")) {
        config->sentinel_tls = config->port == 0 || (own != NULL && own->port == config->tls_port);
    }
    return true;
}

static bool finish_health(const struct config *config, char *error)
{
    return config->health_port == 0 ||
           (config->health_port != config->port && config->health_port != config->peer_port &&
            config->health_port != config->tls_port) ||
           REFUSE(error, "health-port %u is the port for clients or other nodes: choose another", config->health_port);
}

static bool finish_sentinel(const struct config *config, char *error)
{
    const unsigned port = config->sentinel_port;

    for (const char *c = config->sentinel_name; *c != '\0'; c++) {
        if (*c <= ' ' || *c > '~' || *c == ',') {
            return REFUSE(error, "sentinel-master-name may hold only printable ASCII, without blanks and commas");
        }
    }
    if (port != 0 && config->sentinel_tls && config->tls_port == 0) {
        return REFUSE(error,
                      "sentinel-tls yes needs tls-port: clients use TLS for both Sentinel and data, or for none");
    }
    return port == 0 ||
           (port != config->port && port != config->tls_port && port != config->peer_port &&
            port != config->health_port) ||
           REFUSE(error, "sentinel-port %u is another port of this node, too: choose another, such as 26379", port);
}

static bool finish_services(const struct config *config, char *error)
{
    return finish_health(config, error) && finish_sentinel(config, error) && finish_redirect_port(config, error) &&
           finish_memcached(config, error);
}

bool config_check_tls(const struct config *config, char *error)
{
    if ((config->tls_cert_file == NULL) != (config->tls_key_file == NULL)) {
        return REFUSE(error, "give both tls-cert-file and tls-key-file, or neither");
    }
    if (config->tls_port != 0 && config->tls_cert_file == NULL) {
        return REFUSE(error, "tls-port needs a certificate: give tls-cert-file and tls-key-file");
    }
    if (config->tls_crl_file != NULL && (config->tls_cert_file == NULL || config->tls_ca_file == NULL)) {
        return REFUSE(error, "tls-crl-file needs certificates: give tls-cert-file, tls-key-file and tls-ca-cert-file");
    }
    if (!tls_protocols_are_good(config->tls_protocols)) {
        return REFUSE(error, "bad tls-protocols \"%.100s\": allowed are TLSv1.2 and TLSv1.3", config->tls_protocols);
    }
    if (config->tls_cert_file == NULL || config->tls_ca_file != NULL) {
        return true;
    }
    if (config->tls_port != 0 && config->tls_auth_clients != TLS_AUTH_NO) {
        return REFUSE(error, "clients must have certificates, but tls-ca-cert-file is missing: give it, or "
                             "tls-auth-clients no");
    }
    return config->peer_auth == TLS_AUTH_NO ||
           REFUSE(error, "nodes check each other's certificates, but tls-ca-cert-file is missing: give it, or "
                         "peer-auth no");
}

static bool finish_heartbeat(struct config *config, char *error)
{
    const uint32_t max = config->election_timeout_ms / 3;
    if (config->heartbeat_ms > max) {
        return REFUSE(error,
                      "heartbeat-ms %" PRIu32 " is above a third of election-timeout-ms %" PRIu32
                      ": allowed is up to %" PRIu32 ", or 0 for a tenth",
                      config->heartbeat_ms, config->election_timeout_ms, max);
    }
    if (config->heartbeat_ms == 0) {
        config->heartbeat_ms = config->election_timeout_ms / 10;
    }
    return true;
}

static bool finish_reads(struct config *config, char *error)
{
    if (!prefix_modes_parse(config->prefix_read_modes, &config->prefix_modes)) {
        return REFUSE(
            error,
            "bad prefix-read-modes \"%.200s\": write PREFIX=MODE, separated by commas or blanks, at most %u, for "
            "example us:=session,feed:=stale 100",
            config->prefix_read_modes, PREFIX_MODES_MAX);
    }
    return read_mode_parse_text(config->read_mode, &config->read_mode_parsed) ||
           REFUSE(error,
                  "read-mode is \"%s\": allowed are linearizable, session, stale, and \"stale MAX-MS\" with 1 to %u "
                  "milliseconds",
                  config->read_mode, READ_MODE_STALE_MS_MAX);
}

/* Refuses `redirect` with `standalone`, or with several regions. Clients that follow -MOVED expect one leader per slot,
 * and a slot may hold keys of several regions. */
static bool finish_redirect(const struct config *config, char *error)
{
    if (config->redirect && config->standalone) {
        return REFUSE(error,
                      "redirect yes is for clients in cluster mode, which standalone yes turns away: choose one");
    }
    for (unsigned i = 1; i < config->n_members && config->redirect; i++) {
        if (strcmp(config->members[i].region, config->members[0].region) != 0) {
            return REFUSE(error, "redirect yes is not possible with several regions, since each has a leader of its "
                                 "own: leave it out, every node takes every command");
        }
    }
    return true;
}

static bool finish_via(const struct config *config, char *error)
{
    return config_via_is_good(config) ||
           REFUSE(error,
                  "bad peer-via \"%.200s\": write ID=HOST:PORT, separated by commas or blanks, for example "
                  "2=127.0.0.1:9000,3=127.0.0.1:9001",
                  config->peer_via);
}

static bool finish_unixsocket(const struct config *config, char *error)
{
    const char *mode = config->unixsocketperm;

    if (mode[strspn(mode, "01234567")] != '\0' || strtoul(mode, NULL, 8) > 0777) {
        return REFUSE(error, "bad unixsocketperm \"%s\": allowed is an octal number from 0 to 777", mode);
    }
    return config->unixsocket == NULL || config->unixsocket[0] == '/' ||
           REFUSE(error, "bad unixsocket \"%s\": give an absolute path", config->unixsocket);
}

static bool finish_audit(const struct config *config, char *error)
{
    return config->audit_users == NULL || config->audit_log != NULL ||
           REFUSE(error, "audit-users needs an audit log: give audit-log");
}

static bool finish_batches(const struct config *config, char *error)
{
    return config->batch_bytes_max <= config->entry_bytes_max ||
           REFUSE(error, "batch-size %" PRIu32 " is above max-entry-size %" PRIu32 ": lower the one or raise the other",
                  config->batch_bytes_max, config->entry_bytes_max);
}

static bool finish_place(const struct config *config, char *error)
{
    return ((config->host_name == NULL || place_label_is_valid(config->host_name)) &&
            (config->zone == NULL || place_label_is_valid(config->zone))) ||
           REFUSE(error, "host-name and availability-zone have " PLACE_LABEL_RULE);
}

static void note(struct config_errors *errors, bool ok, const char *why)
{
    if (!ok) {
        config_errors_add(errors, "%s", why);
    }
}

static bool finish_tier(const struct config *c, char *error)
{
    const char *why = c->tier_dir == NULL
                          ? (c->tier_bytes != 0 || c->tier_spills_all
                                 ? "tier-size and tier-spill-all need tier-dir, a directory on a local SSD"
                                 : NULL)
                      : c->tier_bytes < SCRATCH_FILE_BYTES_MIN
                          ? "tier-dir needs tier-size, the disk space that its scratch file may take: at least 64mb"
                          : NULL;

    if (why != NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s", why);
    }
    return why == NULL;
}

bool config_finish(struct config *config, char *error)
{
    struct config_errors errors = {.config = config, .first = error};
    const struct config_member *own = NULL;
    char why[CONFIG_ERROR_MAX];

    note(&errors,
         config_finish_pool(config, why) && finish_join(config, why) && finish_members(config, &own, why) &&
             finish_spare(config, &own, why) && finish_ports(config, own, why) && finish_services(config, why),
         why);
    note(&errors, finish_shard_of(config, why), why);
    note(&errors, config_check_tls(config, why), why);
    note(&errors, finish_via(config, why), why);
    note(&errors, finish_place(config, why), why);
    note(&errors, finish_heartbeat(config, why), why);
    note(&errors, finish_reads(config, why), why);
    note(&errors, finish_redirect(config, why), why);
    note(&errors, finish_audit(config, why), why);
    note(&errors, finish_unixsocket(config, why), why);
    note(&errors, finish_tier(config, why), why);
    note(&errors, finish_batches(config, why), why);
    return errors.n == 0;
}

/* If the value is refused, the previous one is restored, which has passed the same checks. */
bool config_inherit(struct config *config, const struct config_option *option, const char *value, char *error)
{
    const unsigned number = config_option_number(option);
    const bool was_inherited = config->inherited[number], reads = option->change == CONFIG_INHERITED_AT_START;
    char before[CONFIG_VALUE_BYTES_MAX], ignored[CONFIG_ERROR_MAX];

    assert(config_is_inheritable(option));
    if (config->given[number]) {
        return true;
    }
    (void)config_get(config, option, before, sizeof before);
    const bool fits = config_set(config, option, value != NULL ? value : option->fallback, error) &&
                      finish_services(config, error) && finish_redirect(config, error) &&
                      (!reads || (finish_reads(config, error) && finish_batches(config, error)));
    if (!fits && config_set(config, option, before, ignored) && reads) {
        (void)finish_reads(config, ignored);
    }
    config->given[number] = false;
    config->inherited[number] = fits ? value != NULL : was_inherited;
    return fits;
}
