/* The configuration that a replica is opened with: defaults, and bounds. */

#include "consensus/replica/internal.h"
#include "consensus/replica/open.h"

static void set_defaults(struct replica_config *c)
{
    if (c->election_timeout_ms == 0) {
        c->election_timeout_ms = 300;
    }
    if (c->heartbeat_ms == 0) {
        c->heartbeat_ms = c->election_timeout_ms / 10;
    }
    if (c->entry_bytes_max == 0) {
        c->entry_bytes_max = 1024 * 1024;
    }
    if (c->inflight_bytes_max == 0) {
        c->inflight_bytes_max = 16 * 1024 * 1024;
    }
    if (c->tail_bytes_max == 0) {
        c->tail_bytes_max = 8 * 1024 * 1024;
    }
    if (c->segment_bytes == 0) {
        c->segment_bytes = 16 * 1024 * 1024;
    }
    if (c->rho_ppm == 0) {
        c->rho_ppm = 10000;
    }
    if (c->clock_slew_ppm == 0) {
        c->clock_slew_ppm = 10000;
    }
}

static enum replica_status check_home(const struct replica_config *c, const char **error)
{
    if (c->home[0] == '\0' || c->join) {
        return REPLICA_OK;
    }
    if (!region_name_is_valid(c->home)) {
        return replica_open_fail(error, REPLICA_CONFIG,
                                 "the name of a region is 1 to %u bytes of a-z, 0-9 and -, and begins with a letter",
                                 REGION_NAME_MAX);
    }
    return REPLICA_OK;
}

enum replica_status replica_config_check(struct replica_config *c, const char **error)
{
    set_defaults(c);
    if (c->id == 0) {
        return replica_open_fail(error, REPLICA_CONFIG, "the node id must not be 0");
    }
    if (c->election_timeout_ms < 20 || c->election_timeout_ms > 60000) {
        return replica_open_fail(error, REPLICA_CONFIG, "the election timeout must be 20 to 60000 ms");
    }
    if (c->heartbeat_ms == 0 || c->heartbeat_ms > c->election_timeout_ms / 3) {
        return replica_open_fail(error, REPLICA_CONFIG,
                                 "the heartbeat must be 1 ms to a third of the election timeout");
    }
    if (c->rho_ppm > 100000) {
        return replica_open_fail(error, REPLICA_CONFIG, "the bound on clock rate errors must be 1 to 100000 ppm");
    }
    if ((uint64_t)c->entry_bytes_max + c->entry_bytes_extra > REPLICA_ENTRY_BYTES_MAX) {
        return replica_open_fail(error, REPLICA_CONFIG, "the largest entry must have at most %u bytes",
                                 REPLICA_ENTRY_BYTES_MAX);
    }
    if ((c->n_servers == 0 && !c->join) || c->n_servers > REPLICA_SERVERS_MAX) {
        return replica_open_fail(error, REPLICA_CONFIG, "a cluster has 1 to %u members", REPLICA_SERVERS_MAX);
    }
    return check_home(c, error);
}
