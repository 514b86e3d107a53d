/* Warnings of groups that don't survive the loss of one node, host or zone, although the cluster has others. */
#include "cmd/lockstepd/console/finder.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/topology/domains.h"

static void warn_of_one_voter(struct finder *f, const struct state_group *group, const struct state_node *voter)
{
    struct warning *w = add(f, WARNING_NORMAL, "one-voter", 0);

    title(w, "Writes%s have only one voter: node %s.", of_group(f->facts, group).text, voter->name.text);
    explain(w, "They are acknowledged with one copy, and stop when that node fails.%s",
            group->name[0] != '\0' ? " Only the nodes of a group's home region vote, unless it is to survive a region. "
                                     "To name availability zones, use the option availability-zone, not regions."
                                   : "");
    if (group->name[0] != '\0') {
        step(w, "Give its region three nodes, or let other regions vote. See how:", NULL, "lockstep region status %s",
             f->addresses);
    } else {
        step(w, "Give two more nodes a vote.", NULL, "lockstep member %s promote NODE", f->addresses);
    }
}

static bool votes_in(const struct cluster_state *facts, const struct state_group *group, const char *region)
{
    bool votes = false;

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        votes = votes || (group->votes[i] && strcmp(facts->nodes[i].region, region) == 0);
    }
    return votes;
}

/* True if `place` is in another host or zone than `crowded`. All loopback addresses count as one host. */
static bool is_elsewhere(const struct place *place, const struct place *crowded, enum domain domain)
{
    const char *name = domains_name(place, domain), *other = domains_name(crowded, domain);

    return name[0] != '\0' && strcmp(name, other) != 0 && !(address_is_loopback(name) && address_is_loopback(other));
}

/* True if a node of any shard is on another host, or in another zone, of a region in which the group has voters. */
static bool has_others(const struct cluster_state *facts, const struct state_group *group, const struct place *crowded,
                       enum domain domain)
{
    bool has = false;

    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        has = has || (is_elsewhere(&node->place, crowded, domain) && votes_in(facts, group, node->region));
    }
    for (const struct state_shard *shard = facts->shards; shard < facts->shards + facts->n_shards; shard++) {
        for (unsigned i = 0; i < shard->listed->n_members && !has; i++) {
            has = shard->places[i] != NULL && is_elsewhere(shard->places[i], crowded, domain) &&
                  votes_in(facts, group, shard->listed->members[i].region);
        }
    }
    return has;
}

/* Returns true if it has warned. */
static bool check_domain(struct finder *f, const struct state_group *group, const struct place *voters, unsigned n,
                         enum domain domain)
{
    const struct domain_loss loss = domains_worst_loss(voters, n, domain);
    const char *kind = domain == DOMAIN_HOST ? "host" : "zone";

    if (loss.is_survived || !has_others(f->facts, group, loss.place, domain)) {
        return false;
    }
    struct warning *w = add(f, WARNING_NORMAL, domain == DOMAIN_HOST ? "host-majority" : "zone-majority", 0);
    title(w, "Writes%s stop when the %s %s fails.", of_group(f->facts, group).text, kind,
          domains_name(loss.place, domain));
    explain(w, "It has %u of the %u voters. To survive the loss of any %s, the voters need three %ss.", loss.voters, n,
            kind, kind);
    if (f->facts->launcher == LAUNCHER_KUBERNETES) {
        step(w, "Spread the pods with antiAffinity and zoneSpread, as docs/guides/kubernetes.md says.", NULL, NULL);
    } else {
        step(w, "Start a spare elsewhere, and let it replace one of these voters.", NULL,
             "lockstep member %s replace NODE", f->addresses);
    }
    return true;
}

void finder_check_domains(struct finder *f, const struct state_group *group)
{
    const struct cluster_state *facts = f->facts;
    const struct state_node *last = NULL;
    struct place voters[STATE_NODES_MAX];
    unsigned n = 0;

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        if (group->votes[i]) {
            last = &facts->nodes[i];
            voters[n++] = last->place;
        }
    }
    /* A replacement changes the voters one by one, and the copy of a region that is cut off may be outdated. */
    if (n == 0 || group->is_retired || facts->replaced_id != 0 || (group->is_copy && group->leader == 0)) {
        return;
    }
    if (n == 1 && facts->n_nodes >= 3) {
        warn_of_one_voter(f, group, last);
    } else if (domains_worst_loss(voters, n, DOMAIN_NODE).is_survived &&
               !check_domain(f, group, voters, n, DOMAIN_HOST)) {
        (void)check_domain(f, group, voters, n, DOMAIN_ZONE);
    }
}
