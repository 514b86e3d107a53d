/* lockstep.script changes the texts of scripts and libraries (store/script/texts.h). Clients send EVAL, SCRIPT and
 * FUNCTION, whose effects on the texts are logged as this command. This file also has the handler in the command table
 * for EVAL and the like, which are never in the log. */
#include <string.h>

#include "base/levels.h"
#include "store/commands/call.h"
#include "store/entry/format.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/tenants.h"

/* Stores a script or library. Unless `replaces`, keeps an existing one whose origin is at least as high. */
static void put(struct store_call *call, struct script_text *text, bool replaces)
{
    struct script_texts *texts = &call->store->scripts;
    struct script_text known;
    const bool found = script_texts_find(texts, text->name, &known);
    if (found && !replaces && known.origin >= text->origin) {
        reply_ok(call);
        return;
    }
    const bool full = texts->bytes + script_text_bytes(text) > SCRIPT_TEXTS_BYTES_MAX;
    const bool is_admitted = text->origin == SCRIPT_LOADED && call->argc == 4; /* it comes with its owner, or 0 */
    if (full && (call->level < LEVEL_BOUNDS || !script_texts_evict_for(texts, text, is_admitted))) {
        reply_error(call, SCRIPT_TEXTS_FULL);
        return;
    }
    text->revision = mutation_table(call->store, STORE_EVENT_SCRIPTS);
    script_texts_put(texts, text);
    reply_ok(call);
}

static void put_script(struct store_call *call, enum script_origin origin, uint64_t owner)
{
    char sha[SCRIPT_SHA_BYTES];
    struct script_text text = {
        .name = {.iov_base = sha, .iov_len = sizeof sha}, .text = call->argv[2], .origin = origin, .owner = owner};
    script_sha(text.text, sha);
    put(call, &text, false);
}

/* Renews a script's revision. Mutates even if it is absent: a speculation must log this, but has no old scripts. */
static void renew(struct store_call *call)
{
    struct script_text text;
    const uint64_t revision = mutation_table(call->store, STORE_EVENT_SCRIPTS);
    if (script_texts_find(&call->store->scripts, call->argv[2], &text) && text.origin == SCRIPT_EVALUATED) {
        text.revision = revision;
        script_texts_put(&call->store->scripts, &text);
    }
    reply_ok(call);
}

/* Builds the name under which a library is stored: a colon, and then argv[2]. */
static bool library_name(struct store_call *call, char name[SCRIPT_LIBRARY_NAME_MAX + 1], struct script_text *text)
{
    const size_t len = call->argv[2].iov_len;
    if (len == 0 || len > SCRIPT_LIBRARY_NAME_MAX) {
        reply_error(call, "ERR the name of a library has 1 to %u characters", SCRIPT_LIBRARY_NAME_MAX);
        return false;
    }
    name[0] = ':';
    memcpy(name + 1, call->argv[2].iov_base, len);
    text->name = (struct iovec){.iov_base = name, .iov_len = len + 1};
    return true;
}

static void put_library(struct store_call *call)
{
    char name[SCRIPT_LIBRARY_NAME_MAX + 1];
    struct script_text text = {.text = call->argv[3], .origin = SCRIPT_LIBRARY};
    if (library_name(call, name, &text)) {
        put(call, &text, true);
    }
}

static void forget_library(struct store_call *call)
{
    char name[SCRIPT_LIBRARY_NAME_MAX + 1];
    struct script_text text;
    if (library_name(call, name, &text)) {
        (void)mutation_table(call->store, STORE_EVENT_SCRIPTS);
        script_texts_remove(&call->store->scripts, text.name);
        reply_ok(call);
    }
}

static void flush(struct store_call *call, bool libraries)
{
    (void)mutation_table(call->store, STORE_EVENT_SCRIPTS);
    script_texts_flush(&call->store->scripts, libraries);
    if (!libraries) {
        call->store->scripts.flushed_ms = call->store->time_ms;
    }
    reply_ok(call);
}

void cmd_script_text(struct store_call *call)
{
    const struct iovec how = call->argv[1];
    if (call->argc == 2 && (arg_is(how, "flush") || arg_is(how, "forget"))) {
        flush(call, arg_is(how, "forget"));
    } else if (call->argc == 3 && (arg_is(how, "eval") || arg_is(how, "load"))) {
        put_script(call, arg_is(how, "eval") ? SCRIPT_EVALUATED : SCRIPT_LOADED, 0);
    } else if (call->argc == 4 && arg_is(how, "load") && call->argv[3].iov_len == SCRIPT_OWNER_BYTES &&
               call->level >= LEVEL_TENANTS) {
        put_script(call, SCRIPT_LOADED, entry_load64(call->argv[3].iov_base));
    } else if (call->argc == 3 && arg_is(how, "used") && call->level >= LEVEL_SCRIPT_USE) {
        renew(call);
    } else if (call->argc == 4 && arg_is(how, "library")) {
        put_library(call);
    } else if (call->argc == 3 && arg_is(how, "forget")) {
        forget_library(call);
    } else {
        reply_syntax_error(call);
    }
}

/* Refuses EVAL and the like. The leader runs them as speculations, and logs only their effects (store/script.h). */
void cmd_script(struct store_call *call)
{
    reply_error(call, "ERR a script can't be executed from the log");
}
