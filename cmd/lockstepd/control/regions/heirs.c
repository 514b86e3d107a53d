#include "cmd/lockstepd/control/regions/heirs.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/arg.h"
#include "store/settings.h"

#define WORD_BYTES 24u

static struct iovec word_of(char word[WORD_BYTES], const char *before, uint32_t origin)
{
    (void)snprintf(word, WORD_BYTES, "%s%" PRIu32, before, origin);
    return arg_of(word);
}

/* What a merge group has taken over comes first: the first group may have been restored or recovered from an older
 * state, which lacks the setting. */
bool heir_find(struct node *node, uint32_t origin, uint32_t *heir)
{
    struct store_merge_info info;
    char name[WORD_BYTES];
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
    (void)word_of(name, "heir-of-", origin);
    const bool is_decided = store_setting_number(group_store(node_first_group(node)), name, &number);
    *heir = (uint32_t)number;
    return is_decided;
}

void heir_propose(struct node *node, uint32_t origin, uint32_t heir)
{
    char name[WORD_BYTES], value[WORD_BYTES];
    const struct iovec argv[] = {arg_of(STORE_SETTINGS_COMMAND), arg_of("absent"), word_of(name, "heir-of-", origin),
                                 arg_of("number"), word_of(value, "", heir)};

    (void)executor_command(group_executor(node_first_group(node)), argv, 5, EXECUTOR_FOLLOW);
}

static void take_over(struct node *node, struct group *group)
{
    struct store_merge_info info;
    char origin_word[WORD_BYTES], heir_word[WORD_BYTES];
    uint32_t heir;

    store_merge_info(group_store(group), &info);
    for (unsigned i = 0; i < info.n_origins; i++) {
        const struct store_merge_origin *o = &info.origins[i];
        if (o->is_retired && !o->has_heir && heir_find(node, o->origin, &heir)) {
            const struct iovec argv[] = {arg_of(STORE_MERGE_COMMAND), arg_of("heir"),
                                         word_of(origin_word, "", o->origin), word_of(heir_word, "", heir)};
            (void)executor_command(group_executor(group), argv, 4, EXECUTOR_DROP); /* or else at the next tick */
        }
    }
}

void heirs_tick(struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (group_merges(group) && !group_is_retired(group) && replica_is_leader(group_replica(group))) {
            take_over(node, group);
        }
    }
}
