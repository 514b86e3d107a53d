/* Creates the indexes of a running server in the cluster. No command dumps a definition, so it comes from FT.INFO. */
#include <stdlib.h>

#include "cmd/lockstep/redis/servers/index_info.h"
#include "cmd/lockstep/redis/servers/live.h"
#include "store/arg.h"
#include "store/search_shared.h"

#define LEFT_OUT "some indexes were left out: create them with FT.CREATE"

static struct iovec text_of(const struct reply_item *item)
{
    return (struct iovec){(void *)(uintptr_t)item->text, item->len};
}

static void leave_out(struct import *import, struct iovec name, struct iovec why)
{
    import_report(import, 0, name, "left out the index: %.*s", (int)(why.iov_len < 300 ? why.iov_len : 300),
                  (const char *)why.iov_base);
    import->incomplete = import->incomplete != NULL ? import->incomplete : LEFT_OUT;
}

/* An index of that name is replaced. It may also be this one, if the command was sent twice. */
static bool create(struct import *import, const struct index_command *command)
{
    const struct iovec drop[] = {arg_of("FT.DROPINDEX"), command->argv[1]};
    const struct target_request request = {.argv = command->argv, .argc = command->argc};
    struct reply_item reply;
    bool ok = target_call(&import->target, &request, &reply);
    if (ok && arg_is(text_of(&reply), "Index already exists")) {
        struct store_index *valid = store_index_parse(command->argv, command->argc);
        ok =
            valid == NULL || (target_call(&import->target, &(struct target_request){.argv = drop, .argc = 2}, &reply) &&
                              target_call(&import->target, &request, &reply));
        store_index_free(valid);
    }
    if (ok && reply_is_error(&reply)) {
        leave_out(import, command->argv[1], text_of(&reply));
    }
    return ok;
}

static bool copy_index(struct import *import, struct source *source, struct iovec name)
{
    struct index_command *command = malloc(sizeof *command);
    char *text = strndup(name.iov_base, name.iov_len);
    struct reply_cursor info;
    bool ok = true;
    if (command == NULL || text == NULL) {
        ok = import_no_memory(import);
    } else if (!source_ask_array(source, (const char *const[]){"FT.INFO", text, NULL}, &info)) {
        leave_out(import, name, arg_of(source->error));
        source->error[0] = '\0';
    } else if (!index_info_read(command, info)) {
        leave_out(import, name, arg_of("the reply to FT.INFO can't be read"));
    } else {
        ok = create(import, command);
    }
    free(command);
    free(text);
    return ok;
}

/* A refusal of FT._LIST does no harm if the server has no search. */
static void note_refusal(struct source *source)
{
    char refusal[SOURCE_ERROR_MAX];
    memcpy(refusal, source->error, sizeof refusal);
    char *info = source_ask_text(source, "INFO", "modules");
    if (info != NULL && strstr(info, "name=search,") != NULL) {
        import_fail("warning: indexes, if there are any, are not copied (%s)", refusal);
    }
    free(info);
    source->error[0] = '\0';
}

/* All primaries of a Redis Cluster have the same indexes. */
bool live_copy_indexes(struct live *live)
{
    struct source *source = &live->servers[0].source;
    struct names names = {0};
    struct reply_cursor list;
    struct reply_item name;
    bool ok = source_select(source, 0);
    if (ok && !source_ask_array(source, (const char *const[]){"FT._LIST", NULL}, &list)) {
        note_refusal(source);
        return true;
    }
    while (ok && reply_read(&list, &name)) {
        ok = names_add(&names, 0, text_of(&name)) || import_no_memory(live->import);
    }
    for (size_t i = 0; ok && i < names.n; i++) {
        ok = copy_index(live->import, source, names.at[i].text);
    }
    names_clear(&names);
    return ok;
}
