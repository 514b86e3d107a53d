/* lockstep.settings: changes settings of the whole cluster (store/settings.h). All checks come before the first change:
 * a command that is refused has changed nothing. */
#include "base/levels.h"
#include "store/commands/call.h"
#include "store/commands/settings/settings_space.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/prepared.h"
#include "store/settings.h"

#define FIRST 2u         /* the index of the first name in argv */
#define ARGS_PER_ITEM 3u /* name, type, value */
/* Below this feature level, the new values must fit beside the old ones. */
#define REPLACES_FROM 3u

enum when { WHEN_ALWAYS, WHEN_ABSENT, WHEN_REMOVE, WHEN_BOUND };

static bool read_setting(const struct iovec *words, struct store_setting *setting)
{
    *setting = (struct store_setting){.name = words[0], .value = words[2]};
    if (arg_is(words[1], "number")) {
        setting->type = STORE_SETTING_NUMBER;
    } else if (arg_is(words[1], "text")) {
        setting->type = STORE_SETTING_TEXT;
    }
    return setting_is_valid(setting);
}

static bool is_wanted(const struct store_call *call, const struct store_setting *setting, enum when when)
{
    struct store_setting known;
    const bool exists = settings_find(&call->store->settings, setting->name, &known);
    int64_t old, new;
    if (when == WHEN_BOUND && exists) {
        return store_prepared(call->store) == NULL ||
               (arg_integer(known.value, &old) && arg_integer(setting->value, &new) && new > old);
    }
    return when == WHEN_REMOVE ? exists && arg_equal(known.value, setting->value) : when == WHEN_ALWAYS || !exists;
}

/* Replies the error if not all of the settings can be stored. Sets `*wanted` to how many are to be changed. */
static bool check(struct store_call *call, enum when when, unsigned *wanted)
{
    struct store_setting setting, known;
    struct settings_space space = {.freed = 0};
    *wanted = 0;
    for (unsigned i = FIRST; i < call->argc; i += ARGS_PER_ITEM) {
        if (!read_setting(call->argv + i, &setting)) {
            reply_error(call, "ERR not a valid setting");
            return false;
        }
        if (is_wanted(call, &setting, when)) {
            settings_space_add(&space, &setting);
            if (call->level >= REPLACES_FROM && settings_find(&call->store->settings, setting.name, &known)) {
                settings_space_remove(&space, &known, call->argv + FIRST, i - FIRST, ARGS_PER_ITEM);
            }
            ++*wanted;
        }
    }
    if (when != WHEN_REMOVE && !settings_space_is_enough(&space, &call->store->settings, 0)) {
        reply_error(call, "ERR the settings of the cluster take too much room");
        return false;
    }
    return true;
}

void cmd_settings(struct store_call *call)
{
    const bool removes = call->level >= LEVEL_SETTINGS_WHEN && arg_is(call->argv[1], "remove");
    const bool is_bound = call->level >= LEVEL_SETTINGS_WHEN && arg_is(call->argv[1], "bound");
    const enum when when = removes                           ? WHEN_REMOVE
                           : is_bound                        ? WHEN_BOUND
                           : arg_is(call->argv[1], "absent") ? WHEN_ABSENT
                                                             : WHEN_ALWAYS;
    struct store_setting setting;
    unsigned wanted;
    if ((when == WHEN_ALWAYS && !arg_is(call->argv[1], "always")) || (call->argc - FIRST) % ARGS_PER_ITEM != 0) {
        reply_syntax_error(call);
        return;
    }
    if (!check(call, when, &wanted)) {
        return;
    }
    const uint64_t revision = wanted > 0 ? mutation_table(call->store, STORE_EVENT_SETTINGS) : 0;
    for (unsigned i = FIRST; i < call->argc; i += ARGS_PER_ITEM) {
        if (!read_setting(call->argv + i, &setting) || !is_wanted(call, &setting, when)) {
            continue;
        }
        if (removes) {
            settings_remove(&call->store->settings, setting.name);
        } else {
            setting.revision = revision;
            settings_put(&call->store->settings, &setting);
        }
    }
    reply_ok(call);
}
