#include "cmd/lockstepd/join/spare_fit.h"

#include "cmd/lockstepd/node/place.h"
#include "cmd/topology/domains.h"

/* The spare would take the vote of `old_id`. That is the member to be replaced, unless the member is itself the new
 * node of a replacement. */
static void check_in(struct node *node, struct group *group, const struct place *spare, uint64_t old_id,
                     struct spare_fit *fit)
{
    struct place others[REPLICA_SERVERS_MAX];
    struct replica_info info;
    bool votes = false, was_there = false;
    unsigned n = 0;

    replica_info(group_replica(group), &info);
    for (const struct replica_server *server = info.servers; server < info.servers + info.n_servers; server++) {
        const struct place place = place_of(node_first_group(node), server);
        if (server->id == fit->id || server->id == old_id) {
            votes = votes || server->voter || old_id != fit->id;
            was_there = was_there || strcmp(place.host, spare->host) == 0;
        } else if (server->voter) {
            others[n++] = place;
        }
    }
    if (votes) {
        const unsigned on_host = domains_count(others, n, spare, DOMAIN_HOST);
        fit->crowding += on_host * REPLICA_SERVERS_MAX + domains_count(others, n, spare, DOMAIN_ZONE);
        /* Today, losing the spare's host would leave a bare majority. With the spare as a voter, it would leave
         * none. */
        fit->takes_majority = fit->takes_majority || (!was_there && on_host > 0 && n - on_host == (n + 1) / 2);
    }
}

void spare_fit_check(struct node *node, const struct place *spare, struct spare_fit fits[REPLICA_SERVERS_MAX])
{
    struct replica *first = group_replica(node_first_group(node));
    const struct replacement *last = replacement_newest(first);
    struct replica_info info;

    replica_info(first, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const uint64_t id = info.servers[i].id;
        const bool is_new = last->stage == REPLACEMENT_RUNNING && last->new_id == id;
        fits[i] = (struct spare_fit){.id = id};
        for (unsigned g = 0; g < node_groups(node); g++) {
            check_in(node, node_group(node, g), spare, is_new ? last->old_id : id, &fits[i]);
        }
    }
}
