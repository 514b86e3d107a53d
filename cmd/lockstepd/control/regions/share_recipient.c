#include "cmd/lockstepd/control/regions/share_recipient.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/arg.h"
#include "store/settings.h"

#define ARG_BYTES 24u

static struct iovec format_origin(char word[ARG_BYTES], const char *before, uint32_t origin)
{
    (void)snprintf(word, ARG_BYTES, "%s%" PRIu32, before, origin);
    return arg_of(word);
}

/* A recipient that a merge group has recorded takes precedence over the first group's setting: that group may have been
 * restored or recovered from an older state, which lacks the setting. */
bool share_recipient_find(struct node *node, uint32_t origin, uint32_t *heir)
{
    struct store_merge_info info;
    char name[ARG_BYTES];
    uint64_t number = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        store_merge_info(group_store(node_group(node, i)), &info);
        for (unsigned k = 0; k < info.n_origins; k++) {
            if (info.origins[k].origin == origin && info.origins[k].has_heir) {
                *heir = info.origins[k].heir;
                return true;
            }
        }
    }
    (void)format_origin(name, "heir-of-", origin);
    const bool is_decided = store_setting_number(group_store(node_first_group(node)), name, &number);
    *heir = (uint32_t)number;
    return is_decided;
}

void share_recipient_propose(struct node *node, uint32_t origin, uint32_t heir)
{
    char name[ARG_BYTES];

    (void)format_origin(name, "heir-of-", origin);
    (void)executor_set_number(group_executor(node_first_group(node)), "absent", name, heir, EXECUTOR_FOLLOW);
}

static void take_over(struct node *node, struct group *group)
{
    struct store_merge_info info;
    char origin_word[ARG_BYTES], heir_word[ARG_BYTES];
    uint32_t heir;

    store_merge_info(group_store(group), &info);
    for (unsigned i = 0; i < info.n_origins; i++) {
        const struct store_merge_origin *o = &info.origins[i];
        if (o->is_retired && !o->has_heir && share_recipient_find(node, o->origin, &heir)) {
            const struct iovec argv[] = {arg_of(STORE_MERGE_COMMAND), arg_of("heir"),
                                         format_origin(origin_word, "", o->origin), format_origin(heir_word, "", heir)};
            (void)executor_command(group_executor(group), argv, 4, EXECUTOR_DROP); /* the next tick retries */
        }
    }
}

void share_recipient_tick(struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (group_merges(group) && !group_is_retired(group) && replica_is_leader(group_replica(group))) {
            take_over(node, group);
        }
    }
}
