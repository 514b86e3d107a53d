/* lockstep.users: changes users of the cluster, which are settings (store/settings.h). All checks come before the first
 * change: a command that is refused has changed nothing. */
#include <string.h>

#include "store/commands/call.h"
#include "store/commands/settings/settings_space.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"

#define FIRST 1u         /* the index of the first name in argv */
#define ARGS_PER_ITEM 3u /* name, revision, rules */
#define PREFIX_BYTES (sizeof STORE_USER_PREFIX - 1)
/* Bytes of STORE_SETTINGS_BYTES_MAX that are reserved for options, however many users there are. */
#define OTHERS_BYTES (64u * 1024)

/* Converts a user's arguments to a setting. `name` is the buffer for the setting's name. */
static bool read_user(const struct iovec *words, char name[STORE_SETTING_NAME_MAX], struct store_setting *setting)
{
    if (words[0].iov_len > STORE_USER_NAME_MAX) {
        return false;
    }
    memcpy(name, STORE_USER_PREFIX, PREFIX_BYTES);
    if (words[0].iov_len > 0) {
        memcpy(name + PREFIX_BYTES, words[0].iov_base, words[0].iov_len);
    }
    *setting = (struct store_setting){
        .name = {name, PREFIX_BYTES + words[0].iov_len}, .value = words[2], .type = STORE_SETTING_TEXT};
    return setting_is_valid(setting);
}

/* Returns NULL, or the reason why not all of the users can be changed. */
static const char *check(const struct store_call *call)
{
    const struct settings *settings = &call->store->settings;
    struct settings_space room = {.freed = 0};
    char name[STORE_SETTING_NAME_MAX];
    struct store_setting setting, known;
    int64_t revision;
    for (unsigned i = FIRST; i < call->argc; i += ARGS_PER_ITEM) {
        if (!read_user(call->argv + i, name, &setting) || !arg_integer(call->argv[i + 1], &revision)) {
            return "ERR the name or the rules of the user are too long";
        }
        const bool found = settings_find(settings, setting.name, &known);
        if ((found ? known.revision : 0) != (uint64_t)revision) {
            return STORE_USER_CHANGED;
        }
        if (found) {
            settings_space_remove(&room, &known, call->argv + FIRST, i - FIRST, ARGS_PER_ITEM);
        }
        if (setting.value.iov_len > 0) { /* the user is not removed */
            settings_space_add(&room, &setting);
        }
    }
    return settings_space_is_enough(&room, settings, OTHERS_BYTES) ? NULL
                                                                   : "ERR the users of the cluster take too much room";
}

void cmd_users(struct store_call *call)
{
    char name[STORE_SETTING_NAME_MAX];
    struct store_setting setting;
    if ((call->argc - FIRST) % ARGS_PER_ITEM != 0) {
        reply_syntax_error(call);
        return;
    }
    const char *error = check(call);
    if (error != NULL) {
        reply_error(call, "%s", error);
        return;
    }
    const uint64_t revision = mutation_table(call->store, STORE_EVENT_SETTINGS);
    for (unsigned i = FIRST; i < call->argc; i += ARGS_PER_ITEM) {
        if (!read_user(call->argv + i, name, &setting)) {
            continue;
        }
        setting.revision = revision;
        if (setting.value.iov_len > 0) {
            settings_put(&call->store->settings, &setting);
        } else {
            settings_remove(&call->store->settings, setting.name);
        }
    }
    reply_ok(call);
}
