/* LOCKSTEP FROZEN: the shares of bounded counters that retired origins hold, and who gets them
 * (control/regions/share_recipient.h).
 *
 *   LIST                  a line "ORIGIN REGION UNITS STATE" for each origin that holds units. REGION is "-" if it is
 *                         not known. STATE is `frozen`, or `thawing` once it is decided who gets them
 *   GIVE origin region    both reply -TRYAGAIN until this node's copy has the decision
 *   WRITE-OFF origin */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/control/regions/share_recipient.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/session.h"
#include "store/shares.h"

#define LINE_BYTES 80u

/* --- LIST --------------------------------------------------------------------------------------------------------- */

/* Finds an origin's region in the record of its group's end or successor. After a restore there is no such record. */
static void find_region(struct node *node, struct group *own, uint32_t origin, char region[CONFIG_REGION_MAX + 1])
{
    uint8_t uuid[16];
    uint64_t source = 0;

    memcpy(uuid, group_uuid(own), sizeof uuid);
    for (unsigned i = 0; i < sizeof origin; i++) {
        uuid[sizeof uuid - 1 - i] = (uint8_t)(origin >> 8 * i);
    }
    (void)snprintf(region, CONFIG_REGION_MAX + 1, "-");
    successor_follow(node_first_group(node), uuid, region, &source);
}

static void listed_cb(struct wait *wait, struct reply_view *reply)
{
    struct node *node = wait->session->owner->node;
    struct reply_element origin, units;
    char region[CONFIG_REGION_MAX + 1], line[LINE_BYTES];
    uint32_t heir;

    if (reply->first.kind != REPLY_ARRAY) {
        wait_pass_on(wait, reply);
        return;
    }
    const struct call call = wait_call(wait);
    resp_write_array(call.out, reply->first.n / 2);
    for (size_t i = 0; i < reply->first.n / 2; i++) {
        reply_next(&reply->rest, &origin);
        reply_next(&reply->rest, &units);
        find_region(node, wait->session->at->group, (uint32_t)origin.integer, region);
        (void)snprintf(line, sizeof line, "%" PRId64 " %s %" PRId64 " %s", origin.integer, region, units.integer,
                       share_recipient_find(node, (uint32_t)origin.integer, &heir) ? "thawing" : "frozen");
        resp_write_bulk(call.out, line, strlen(line));
    }
    wait_end(wait);
}

static void list_cb(struct wait *wait)
{
    struct group *own = merge_group_own(wait->session->owner->node);
    struct session_part *part = own != NULL ? parts_get(wait->session, own) : NULL;
    const struct iovec word = arg_of(STORE_FROZEN_COMMAND);

    if (part == NULL) {
        wait_fail(wait, own == NULL ? ERROR_NO_MERGE_GROUP : ERROR_NO_MEMORY);
        return;
    }
    wait->session->at = part;
    wait_ask(wait, &(struct wait_request){.reader = listed_cb, .argv = &word, .argc = 1, .is_linearizable = true});
}

static void list(struct call *call)
{
    struct wait *wait = wait_new_for(call, sizeof *wait);

    if (wait != NULL) {
        wait->run = list_cb;
        wait->command = "lockstep";
        wait->subcommand = "frozen";
        session_wait(call->session, wait);
    }
}

/* --- Decisions ---------------------------------------------------------------------------------------------------- */

static bool is_retired(struct group *own, uint64_t origin)
{
    struct store_merge_info info;
    bool found = false;

    store_merge_info(group_store(own), &info);
    for (unsigned i = 0; i < info.n_origins; i++) {
        found = found || (info.origins[i].origin == origin && info.origins[i].is_retired);
    }
    return found;
}

/* Returns the origin of the region's running merge group, or 0 if it has none. */
static uint32_t origin_of_region(struct node *node, struct iovec region)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        const char *name = group_name(group);
        if (group_merges(group) && !group_is_retired(group) && strlen(name) == region.iov_len + 1 &&
            memcmp(name, region.iov_base, region.iov_len) == 0) {
            return store_merge_origin_of(group_uuid(group));
        }
    }
    return 0;
}

/* Gives the shares to `region`, or writes them off if `region` is NULL. */
static void decide(struct call *call, const struct iovec *region)
{
    struct node *node = call->session->owner->node;
    struct group *own = merge_group_own(node);
    const uint32_t wanted = region != NULL ? origin_of_region(node, *region) : 0;
    uint64_t origin;
    uint32_t heir;

    if (own == NULL) {
        call_error(call, ERROR_NO_MERGE_GROUP);
    } else if (!arg_digits(call->argv[3], &origin) || !is_retired(own, origin)) {
        call_error(call, "ERR that is no retired origin: LOCKSTEP FROZEN LIST shows those that hold units");
    } else if (region != NULL && wanted == 0) {
        call_error(call, "ERR the heir must be a region with a merge group: `lockstep region status` shows them");
    } else if (!share_recipient_find(node, (uint32_t)origin, &heir)) {
        share_recipient_propose(node, (uint32_t)origin, wanted);
        call_error(call, ERROR_HEIR_PENDING);
    } else if (heir != wanted) {
        call_error(call, "ERR it has been decided otherwise who gets these shares, and that is final");
    } else {
        call_ok(call);
    }
}

void run_lockstep_frozen(struct call *call)
{
    if (call->argc == 3 && arg_is(call->argv[2], "list")) {
        list(call);
    } else if (call->argc == 5 && arg_is(call->argv[2], "give")) {
        decide(call, &call->argv[4]);
    } else if (call->argc == 4 && arg_is(call->argv[2], "write-off")) {
        decide(call, NULL);
    } else {
        call_error(call, "ERR LOCKSTEP FROZEN LIST | GIVE origin region | WRITE-OFF origin");
    }
}
