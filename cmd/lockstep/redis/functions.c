/* Libraries of functions in an import. A library is known by its code, which holds its name. */
#include <string.h>

#include "cmd/lockstep/redis/import.h"

bool import_functions_parse(struct iovec payload, struct names *libraries)
{
    struct rdb_reader reader = {0};
    struct rdb_text code;
    uint64_t op;
    bool ok = rdb_payload_open(&reader, payload);
    while (ok && reader.left > 0) {
        if (!rdb_take_number(&reader, 1, &op) || op != RDB_OP_FUNCTION ||
            !rdb_take_text(&reader, RDB_TEXT_BYTES_MAX, &code)) {
            return false;
        }
        ok = names_add(libraries, 0, code.bytes);
        rdb_text_free(&code);
    }
    return ok;
}

/* Returns the name of a library, whose first line is like "#!lua name=mylib". */
static struct iovec name_of(struct iovec code)
{
    char *line = code.iov_base, *end = memchr(line, '\n', code.iov_len);
    end = end != NULL ? end : line + code.iov_len;
    char *name = memchr(line, '=', (size_t)(end - line));
    name = name != NULL ? name + 1 : end;
    while (name < end && strchr("\"'", *name) != NULL) {
        name++;
    }
    size_t len = 0;
    while (name + len < end && strchr(" \t\r\"'", name[len]) == NULL) {
        len++;
    }
    return (struct iovec){.iov_base = name, .iov_len = len};
}

bool import_function_put(struct import *import, struct iovec code, unsigned database, uint64_t at)
{
    const struct iovec argv[] = {request_arg("FUNCTION"), request_arg("LOAD"), request_arg("REPLACE"), code};
    const uint64_t tag = import_remember(import, &(struct rdb_item){.name = name_of(code), .database = database}, at);
    import_pending(import, tag)->is_function = true;
    return tag != 0 && target_add(&import->target,
                                  &(struct target_request){.database = database, .argv = argv, .argc = 4, .tag = tag});
}

bool import_functions_update(struct import *import, const struct names *before, const struct names *now)
{
    bool ok = true;
    for (size_t i = 0; ok && i < before->n; i++) {
        if (!names_has(now, 0, before->at[i].text)) {
            const struct iovec argv[] = {request_arg("FUNCTION"), request_arg("DELETE"), name_of(before->at[i].text)};
            ok = target_add(&import->target, &(struct target_request){.argv = argv, .argc = 3});
            import->functions -= import->functions > 0;
        }
    }
    for (size_t i = 0; ok && i < now->n; i++) {
        ok = names_has(before, 0, now->at[i].text) || import_function_put(import, now->at[i].text, 0, 0);
    }
    return ok && target_finish(&import->target);
}

/* Parses the reply to FUNCTION DUMP. If it is malformed, the missing libraries are reported as differences. */
static void dumped(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    (void)tag;
    if (reply->type == '$' && !reply->is_null) {
        (void)import_functions_parse((struct iovec){(void *)(uintptr_t)reply->text, reply->len}, ctx);
    }
}

bool import_functions_check(struct import *import, const struct names *libraries)
{
    const struct iovec argv[] = {request_arg("FUNCTION"), request_arg("DUMP")};
    struct target *target = &import->target;
    struct names found = {0};
    target->answered = dumped;
    target->ctx = &found;
    const bool ok = libraries->n == 0 ||
                    (target_add(target, &(struct target_request){.argv = argv, .argc = 2}) && target_finish(target));
    for (size_t i = 0; ok && i < libraries->n; i++) {
        if (!names_has(&found, 0, libraries->at[i].text)) {
            import->different++;
            import_report(import, 0, name_of(libraries->at[i].text), "differs: the library of functions");
        }
    }
    names_clear(&found);
    return ok;
}
