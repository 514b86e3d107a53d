#include "cmd/lockstepd/join/publish.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/join/protection.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/node/join/removed_certs.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/shards/calls.h"
#include "store/settings.h"

/* The records of this many of the newest ids are kept, so that `lockstep member allow` can be repeated. */
#define RECENT_IDS 64u

static bool is_in_first_shard(const struct gate *gate)
{
    return !shard_uuid_is_further(group_uuid(gate->first_group));
}

/* Records the cluster's name; no record means the default. Followers do so only if there is no record, as the leader
 * may have joined without a name. */
static void publish_name(const struct gate *gate, bool leads)
{
    const char *name = profile_cluster_name(gate->config);
    char known[RECORD_BYTES];

    if (name[0] != '\0' && (leads || !records_read(gate->first_group, RECORD_CLUSTER_NAME, known))) {
        const bool is_default = strcmp(name, config_option_find("cluster-name")->fallback) == 0;
        records_write(gate->first_group, RECORD_CLUSTER_NAME, is_default ? "" : name);
    }
}

static void write_shared(const struct gate *gate, const char *name, const char *text)
{
    const struct iovec argv[] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("always"), arg_of(name), arg_of("text"),
                                 arg_of(text)};

    if (is_in_first_shard(gate)) {
        records_write(gate->first_group, name, text);
    } else if (shards_are_on(node_shards(gate->node))) {
        (void)shard_call(node_shards(gate->node), 0, argv, sizeof argv / sizeof argv[0], NULL, NULL);
    }
}

/* Writes pending changes of removed TLS keys to the shared record, and clears those that it already shows. */
static void publish_keys(const struct gate *gate)
{
    char name[RECORD_BYTES], shared[sizeof REMOVED_CERTS_SHARED + RECORD_BYTES], text[RECORD_BYTES];
    struct store_setting setting;

    for (unsigned i = 0; store_setting_at(group_store(gate->first_group), i, &setting); i++) {
        if (setting.value.iov_len == 0 || !arg_begins_with(setting.name, arg_of(REMOVED_CERTS_PENDING)) ||
            !arg_text(setting.name, name, sizeof name) || !arg_text(setting.value, text, sizeof text)) {
            continue;
        }
        (void)snprintf(shared, sizeof shared, REMOVED_CERTS_SHARED "%s", name + strlen(REMOVED_CERTS_PENDING));
        if (records_is(gate->first_group, shared, text)) {
            records_write(gate->first_group, name, "");
        } else {
            write_shared(gate, shared, text);
        }
    }
}

static bool is_of_former_member(const struct replica_info *info, const char *name, const char *prefix)
{
    const uint64_t id = text_starts_with(name, prefix) ? strtoull(name + strlen(prefix), NULL, 10) : 0;
    bool is_former = id != 0 && id + RECENT_IDS < info->next_id;

    for (unsigned i = 0; is_former && i < info->n_servers; i++) {
        is_former = info->servers[i].id != id;
    }
    return is_former;
}

static void remove_obsolete(struct group *first)
{
    char name[RECORD_BYTES], text[STORE_SETTING_VALUE_MAX + 1], node[RECORD_BYTES];
    struct store_setting setting;
    struct replica_info info;

    replica_info(group_replica(first), &info);
    for (unsigned i = 0; store_setting_at(group_store(first), i, &setting); i++) {
        if (!arg_text(setting.name, name, sizeof name) || !arg_text(setting.value, text, sizeof text)) {
            continue;
        }
        if ((text[0] == '\0' && arg_begins_with(setting.name, arg_of(REMOVED_CERTS_PENDING))) ||
            is_of_former_member(&info, name, "protection-of-node-") ||
            is_of_former_member(&info, name, "data-bound-of-node-") ||
            is_of_former_member(&info, name, "options-of-node-") ||
            is_of_former_member(&info, name, PLACE_RECORD_PREFIX) ||
            is_of_former_member(&info, name, "tier-bound-of-node-") ||
            is_of_former_member(&info, name, "most-groups-of-node-") ||
            is_of_former_member(&info, name, "no-swap-at-node-") ||
            (is_of_former_member(&info, name, "key-of-node-") && !removed_certs_find(first, text, node))) {
            records_remove(first, name, text);
        }
    }
}

void publish_tick(struct gate *gate)
{
    struct replica *replica = group_replica(gate->first_group);
    const bool leads = replica_is_leader(replica);

    if (replica_is_loading(replica) || replica_is_removed(replica)) {
        return;
    }
    removed_certs_tick(gate->first_group, gate->config);
    if (is_in_first_shard(gate)) {
        publish_name(gate, leads);
    }
    protection_publish(gate);
    place_publish(gate->first_group, gate->config);
    if (leads) {
        publish_keys(gate);
        remove_obsolete(gate->first_group);
    }
}
