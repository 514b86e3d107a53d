#include "consensus/members/members.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/replica/core_step.h"

/* Copies libraft's newest configuration. Peers keep their slots, since reads in flight point at them. */
void replica_members_refresh(struct replica *r)
{
    const struct raft_configuration *conf = &core_raft(r)->configuration;
    struct replica_members *m = &r->members;

    assert(conf->n <= REPLICA_SERVERS_MAX);
    m->n = conf->n;
    m->n_voters = 0;
    m->is_voter = false;
    for (unsigned i = 0; i < conf->n; i++) {
        const struct raft_server *s = &conf->servers[i];
        m->servers[i].id = s->id;
        m->servers[i].voter = s->role == RAFT_VOTER;
        (void)snprintf(m->servers[i].address, sizeof m->servers[i].address, "%s", s->address);
        m->n_voters += m->servers[i].voter;
        if (s->id == r->config.id) {
            m->is_voter = m->servers[i].voter;
        }
    }
    replica_peers_refresh(r);
    replica_leases_refresh(r);
    replica_election_refresh(r);
    replica_ship_advance(r);
    if (r->config.servers_changed != NULL && r->started) {
        r->config.servers_changed(r->config.ctx);
    }
}

const struct replica_server *replica_members_find(const struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < r->members.n; i++) {
        if (r->members.servers[i].id == id) {
            return &r->members.servers[i];
        }
    }
    return NULL;
}

const struct replica_server *replica_members_at(const struct replica *r, const char *address)
{
    for (unsigned i = 0; i < r->members.n; i++) {
        if (strcmp(r->members.servers[i].address, address) == 0) {
            return &r->members.servers[i];
        }
    }
    return NULL;
}

void replica_members_used_ids(struct replica *r, uint64_t next_id)
{
    r->members.next_id = next_id > r->members.next_id ? next_id : r->members.next_id;
}

void replica_members_appended(struct replica *r, const struct wal_entry *entry)
{
    struct configuration_settings settings = {0};

    if (replica_settings_decode(entry->data, entry->len, &settings)) {
        replica_members_used_ids(r, settings.next_id);
    }
    replica_settings_appended(r, entry->index, &settings);
}

struct configuration_settings replica_own_settings(const struct replica *r)
{
    struct configuration_settings settings = *replica_settings_newest(r);

    if (settings.election_timeout_ms == 0) { /* this is the first configuration */
        settings.election_timeout_ms = r->config.election_timeout_ms;
        settings.heartbeat_ms = r->config.heartbeat_ms;
    }
    settings.rho_ppm = r->config.rho_ppm;
    settings.feature_level = replica_feature_level_newest(r);
    settings.next_id = r->members.next_id;
    return settings;
}

bool replica_same_rates(const struct replica *r, const struct configuration_settings *s)
{
    return s->rho_ppm == r->config.rho_ppm;
}

bool replica_settings_decode(const void *data, size_t len, struct configuration_settings *settings)
{
    return configuration_check(data, len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, settings);
}

enum replica_status replica_configuration_encode(const struct replica_server *servers, unsigned n,
                                                 const struct configuration_settings *settings, void **data,
                                                 size_t *len)
{
    struct configuration_server list[REPLICA_SERVERS_MAX];

    assert(n <= REPLICA_SERVERS_MAX);
    for (unsigned i = 0; i < n; i++) {
        list[i] = (struct configuration_server){servers[i].id, servers[i].address, servers[i].voter};
    }
    *len = configuration_bytes(list, n, settings);
    if (*len == 0) {
        return REPLICA_CONFIG;
    }
    *data = malloc(*len);
    if (*data == NULL) {
        return REPLICA_NO_MEMORY;
    }
    configuration_encode(list, n, settings, *data);
    return REPLICA_OK;
}
