/* What makes lockstepd_planted: LOCKSTEP_PLANT_NAME selects the bug that the process has, so that the fault tests can
 * show that they catch it. Without the variable it has none. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/plant.h"
#include "store/plant.h"

static const struct {
    const char *name;
    enum plant plant;
} plants[] = {
    {"none", PLANT_NONE},
    {"ack-before-sync", PLANT_ACK_BEFORE_SYNC},
    {"skip-barrier", PLANT_SKIP_BARRIER},
    {"vote-twice", PLANT_VOTE_TWICE},
    {"apply-twice", PLANT_APPLY_TWICE},
    {"apply-twice-at-first", PLANT_APPLY_TWICE_AT_FIRST},
    {"stale-read", PLANT_STALE_READ},
    {"stale-lease", PLANT_STALE_LEASE},
    {"expose-early", PLANT_EXPOSE_EARLY},
    {"lost-expiry", PLANT_LOST_EXPIRY},
    {"lost-disk", PLANT_LOST_DISK},
    {"learner-counts", PLANT_LEARNER_COUNTS},
    {"cross-order", PLANT_CROSS_ORDER},
    {"change-unconfirmed", PLANT_CHANGE_UNCONFIRMED},
    {"feed-restored", PLANT_FEED_RESTORED},
    {"feed-gap", PLANT_FEED_GAP},
    {"read-given-slot", PLANT_READ_GIVEN_SLOT},
    {"open-aborted", PLANT_MOVE_OPEN_ABORTED},
    {"give-unready", PLANT_MOVE_GIVE_UNREADY},
    {"horizon-shared", PLANT_HORIZON_SHARED},
    {"vote-floor-ignored", PLANT_VOTE_FLOOR_IGNORED},
};

static const struct {
    const char *name;
    enum store_plant plant;
} store_plants[] = {
    {"first-balance", STORE_PLANT_LEDGER_FIRST_BALANCE}, {"receipt-early", STORE_PLANT_IDMP_EXPIRES_EARLY},
    {"fence-of-anybody", STORE_PLANT_FENCE_OF_ANYBODY},  {"receipts-left", STORE_PLANT_MOVE_LEAVES_IDMP},
    {"spend-total", STORE_PLANT_MERGE_SPEND_TOTAL},      {"no-marker", STORE_PLANT_MERGE_NO_MARKER},
    {"merge-one-winner", STORE_PLANT_MERGE_ONE_WINNER},
};

int lockstep_plant = PLANT_NONE;
int store_plant = STORE_PLANT_NONE;

static bool plant_find(const char *name)
{
    for (size_t i = 0; i < sizeof plants / sizeof plants[0]; i++) {
        if (strcmp(name, plants[i].name) == 0) {
            lockstep_plant = (int)plants[i].plant;
            return true;
        }
    }
    for (size_t i = 0; i < sizeof store_plants / sizeof store_plants[0]; i++) {
        if (strcmp(name, store_plants[i].name) == 0) {
            store_plant = (int)store_plants[i].plant;
            return true;
        }
    }
    return false;
}

__attribute__((constructor)) static void plant_select(void)
{
    const char *name = getenv("LOCKSTEP_PLANT_NAME");
    if (name == NULL) {
        return;
    }
    if (!plant_find(name)) {
        fprintf(stderr, "LOCKSTEP_PLANT_NAME: no planted bug '%s'\n", name);
        exit(64);
    }
    fprintf(stderr, "# planted bug: %s\n", name);
}
