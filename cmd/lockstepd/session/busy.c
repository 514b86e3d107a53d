#include "cmd/lockstepd/session/busy.h"

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"

static bool is_refused(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc, enum exec_script running)
{
    if (!entry->stored) {
        return s->in_multi && (entry->row->traits & TRAIT_EXEC) != 0;
    }
    const struct store_command *sub = store_subcommand_find(entry->row, argv, argc);
    if (sub != NULL && (sub->flags & COMMAND_ALLOW_BUSY) != 0) { /* SCRIPT KILL, FUNCTION KILL and FUNCTION STATS */
        return running == EXEC_FUNCTION ? !store_command_has(entry->row, TRAIT_FUNCTIONS)
                                        : entry->row->id != COMMAND_ID_SCRIPT;
    }
    return exec_is_write(store_command_as_read(entry->row, argv, argc)) || (entry->row->traits & TRAIT_PING) != 0;
}

const char *busy_refusal(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                         unsigned argc)
{
    if (!busy_is_on(s->owner->config) || s->replies.n_pending > 0) { /* the script may be the client's own */
        return NULL;
    }
    const enum exec_script running = executor_long_script(s->at->executor, s->owner->config->busy_reply_ms);
    if (running == EXEC_NO_SCRIPT || !is_refused(s, entry, argv, argc, running)) {
        return NULL;
    }
    return running == EXEC_FUNCTION ? ERROR_BUSY_FUNCTION : ERROR_BUSY_SCRIPT;
}
