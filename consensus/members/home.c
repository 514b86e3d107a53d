/* The home of the group: where its clients write. One configuration entry changes the setting. Then the leader brings
 * the voters into line with it (moves.c). */
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "consensus/members/change.h"
#include "consensus/replica/internal.h"

static bool has_server_in(const struct replica *r, const char *region)
{
    for (unsigned i = 0; i < r->members.n; i++) {
        if (strcmp(region_of(r->members.servers[i].address), region) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the reason why the group can't have this placement, or NULL if it can. */
static const char *objection(const struct replica *r, const struct placement *p)
{
    if (p->home[0] == '\0') {
        return p->survives_region || p->reads_everywhere ? "choose a home region first" : NULL;
    }
    if (replica_feature_level(r) < LEVEL_PLACEMENT) {
        return "the cluster's feature level knows no regions: run `lockstep upgrade` first";
    }
    if (!has_server_in(r, p->home)) {
        return "no node is in that region: add nodes there first";
    }
    return !p->survives_region || replica_moves_can_survive_region(r, p)
               ? NULL
               : "to survive the loss of a region, a group needs nodes in three regions";
}

enum replica_status replica_set_home(struct replica *r, const char *home, bool survives_region, bool reads_everywhere,
                                     const char **why)
{
    struct configuration_settings settings = replica_own_settings(r);
    struct placement placement = {.survives_region = survives_region, .reads_everywhere = reads_everywhere};

    *why = "";
    if (r->dead || !replica_is_leader(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (home[0] != '\0' && !region_name_is_valid(home)) {
        *why = "a region's name is 1 to 16 bytes of a-z, 0-9 and -, and begins with a letter";
        return REPLICA_CONFIG;
    }
    (void)snprintf(placement.home, sizeof placement.home, "%s", home);
    *why = objection(r, &placement);
    if (*why != NULL) {
        return REPLICA_CONFIG;
    }
    *why = "";
    if (placement_equals(&placement, &settings.placement)) {
        return REPLICA_OK;
    }
    settings.placement = placement;
    const enum replica_status status = replica_change_submit(r, r->members.servers, r->members.n, &settings, why);
    if (status == REPLICA_OK) {
        replica_print(r, 2, "the home region is \"%s\" now; the group survives the loss of one %s", placement.home,
                      survives_region ? "region" : "node");
    }
    return status;
}
