#include "cmd/lockstepd/join/protection.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/session/permissions.h"
#include "store/arg.h"
#include "store/settings.h"

#define RECORD_PREFIX "protection-of-node-"
/* This bit is used together with those of enum profile_safeguard. */
#define NEEDS_CREDENTIAL 0x8000u

struct protection {
    uint32_t bits;
    char password[PASSWORD_HASH_BYTES]; /* the node's own `requirepass`, or "" if it has none or inherits it */
};

/* True if the ACL stores the user `default`. No node's `requirepass` has an effect then. */
static bool stores_default_user(const struct gate *gate)
{
    return permissions_revision(gate->permissions, gate->permissions->users.standard) != 0;
}

static bool is_in_first_shard(const struct gate *gate)
{
    return !shard_uuid_is_further(group_uuid(gate->first_group));
}

/* This node's safeguards, as far as they have an effect. */
static struct protection find_own(const struct gate *gate)
{
    const struct permissions *permissions = gate->permissions;
    const struct acl_user *standard = permissions->users.standard;
    const bool is_open = standard->no_password && standard->enabled &&
                         permissions_permit(permissions, standard, "lockstep", "member") &&
                         !certificates_are_compulsory(gate->config);
    const bool shares_password = !stores_default_user(gate) && !permissions->users.own_default;
    struct protection own = {.bits = profile_safeguards(gate->config) | NEEDS_CREDENTIAL};

    own.bits &= ~(is_open ? NEEDS_CREDENTIAL | SAFEGUARD_SHARED_USERS : 0u);
    own.bits &= ~(standard->no_password ? 0u : SAFEGUARD_LOCAL_ONLY);
    own.bits &= ~(gate->config->sentinel_port != 0 ? 0u : SAFEGUARD_SENTINEL);
    own.bits &= ~(shares_password ? 0u : SAFEGUARD_PASSWORD);
    if (shares_password && !permissions->inherits) {
        memcpy(own.password, gate->config->password, sizeof own.password);
    }
    return own;
}

/* Fills `all` with the protection of this node and then of the other members, and returns the count. A member without a
 * record has no protection. */
static unsigned find_all(const struct gate *gate, struct protection all[REPLICA_SERVERS_MAX + 1])
{
    char name[RECORD_BYTES], text[RECORD_BYTES], *rest;
    struct replica_info info;
    unsigned n = 0;

    all[n++] = find_own(gate);
    replica_info(group_replica(gate->first_group), &info);
    for (const struct replica_server *s = info.servers; s < info.servers + info.n_servers; s++) {
        if (s->id != info.id) {
            (void)snprintf(name, sizeof name, RECORD_PREFIX "%" PRIu64, s->id);
            (void)records_read(gate->first_group, name, text);
            all[n] = (struct protection){.bits = (uint32_t)strtoul(text, &rest, 10)};
            if (strlen(rest) == sizeof all->password - 1) {
                memcpy(all[n].password, rest, sizeof all->password);
            }
            n++;
        }
    }
    return n;
}

static unsigned count_bit(const struct protection *all, unsigned n, uint32_t bit)
{
    unsigned count = 0;

    for (unsigned i = 0; i < n; i++) {
        count += (all[i].bits & bit) != 0;
    }
    return count;
}

static unsigned count_password(const struct protection *all, unsigned n, const char *password)
{
    unsigned count = 0;

    for (unsigned i = 0; i < n && password[0] != '\0'; i++) {
        count += strcmp(all[i].password, password) == 0;
    }
    return count;
}

/* Finds the password that most members have configured. In a tie, or while members only inherit it, the old one
 * stays. */
static void find_password(const struct gate *gate, const struct protection *all, unsigned n,
                          char password[RECORD_BYTES])
{
    (void)records_read(gate->first_group, RECORD_PASSWORD, password);
    for (unsigned i = 0; i < n; i++) {
        if (count_password(all, n, all[i].password) > count_password(all, n, password)) {
            memcpy(password, all[i].password, sizeof all->password);
        }
    }
    if (stores_default_user(gate) || (is_in_first_shard(gate) && count_bit(all, n, SAFEGUARD_PASSWORD) == 0)) {
        password[0] = '\0';
    }
}

/* Requires this node's safeguards, and those that at least half of the members have. A rarer safeguard may be that of a
 * dead node, whose record can't change. */
void protection_find(const struct gate *gate, struct join_requirements *terms, char password[RECORD_BYTES])
{
    struct protection all[REPLICA_SERVERS_MAX + 1];
    const unsigned n = find_all(gate, all);
    uint32_t bits = all[0].bits & ~(uint32_t)SAFEGUARD_PASSWORD;
    char passed[RECORD_BYTES];

    for (uint32_t bit = 1; bit <= NEEDS_CREDENTIAL; bit *= 2) {
        bits |= bit != SAFEGUARD_PASSWORD && 2 * count_bit(all, n, bit) >= n ? bit : 0u;
    }
    find_password(gate, all, n, password);
    if (password[0] == '\0' && gate->permissions->users.own_default && !stores_default_user(gate)) {
        memcpy(password, gate->config->password, sizeof gate->config->password);
    }
    if (password[0] != '\0') {
        bits =
            (bits | NEEDS_CREDENTIAL | SAFEGUARD_PASSWORD | SAFEGUARD_SHARED_USERS) & ~(uint32_t)SAFEGUARD_LOCAL_ONLY;
    }
    terms->needs_credential = (bits & NEEDS_CREDENTIAL) != 0;
    terms->safeguards = bits & ~NEEDS_CREDENTIAL;
    terms->password = stores_default_user(gate) ? NULL : password;
    terms->passes_password = records_read(gate->first_group, RECORD_PASSWORD, passed);
}

bool protection_is_unpublished(const struct gate *gate)
{
    struct protection all[REPLICA_SERVERS_MAX + 1];
    char password[RECORD_BYTES];

    if (gate->permissions->uses_file || !is_in_first_shard(gate) || !cluster_options_are_shared(gate->first_group) ||
        records_read(gate->first_group, RECORD_PASSWORD, password)) {
        return false;
    }
    find_password(gate, all, find_all(gate, all), password);
    return password[0] != '\0';
}

static void drop_former_members(struct group *first)
{
    struct store_setting setting;
    struct replica_info info;
    char name[RECORD_BYTES];

    replica_info(group_replica(first), &info);
    for (unsigned i = 0; store_setting_at(group_store(first), i, &setting); i++) {
        if (!arg_begins_with(setting.name, arg_of(RECORD_PREFIX)) || !arg_text(setting.name, name, sizeof name)) {
            continue;
        }
        const uint64_t id = strtoull(name + strlen(RECORD_PREFIX), NULL, 10);
        bool is_member = false;
        for (unsigned k = 0; k < info.n_servers; k++) {
            is_member = is_member || info.servers[k].id == id;
        }
        if (!is_member) {
            records_write(first, name, "");
        }
    }
}

void protection_publish(const struct gate *gate)
{
    struct protection all[REPLICA_SERVERS_MAX + 1];
    char name[RECORD_BYTES], text[RECORD_BYTES];

    if (gate->permissions->uses_file || gate->permissions->users_unknown) {
        return;
    }
    const unsigned n = find_all(gate, all);
    (void)snprintf(name, sizeof name, RECORD_PREFIX "%" PRIu64, gate->config->id);
    (void)snprintf(text, sizeof text, "%" PRIu32 "%s", all[0].bits, all[0].password);
    records_write(gate->first_group, name, all[0].bits != 0 ? text : "");
    if (!replica_is_leader(group_replica(gate->first_group))) {
        return;
    }
    drop_former_members(gate->first_group);
    if (is_in_first_shard(gate)) {
        find_password(gate, all, n, text);
        records_write(gate->first_group, RECORD_PASSWORD, text);
    }
}
