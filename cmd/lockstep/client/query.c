#include "cmd/lockstep/client/query.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/format.h"

#define QUERY_ARGS_MAX 8
#define ANSWER_BYTES_MAX ((size_t)16 << 20)

static json_t *item_json(const struct reply_item *item)
{
    return item->is_null              ? json_null()
           : reply_is_aggregate(item) ? json_array()
           : item->type == ':'        ? json_integer(item->integer)
                                      : json_bytes(item->text, item->len, &(bool){false});
}

static json_t *reply_json(struct reply_cursor *cursor, char error[CONNECTION_ERROR_MAX])
{
    json_t *open[REPLY_DEPTH_MAX] = {json_array()}, *reply = NULL;
    int64_t left[REPLY_DEPTH_MAX] = {1};
    struct reply_item item;
    unsigned depth = 0;

    (void)snprintf(error, CONNECTION_ERROR_MAX, "the reply makes no sense");
    while (reply == NULL && depth + 1 < REPLY_DEPTH_MAX && reply_read(cursor, &item)) {
        if (reply_is_error(&item)) {
            (void)snprintf(error, CONNECTION_ERROR_MAX, "%.*s", (int)item.len, item.text);
            break;
        }
        json_t *value = item_json(&item);
        if (json_array_append_new(open[depth], value) != 0) {
            break;
        }
        left[depth]--;
        if (json_is_array(value)) {
            open[++depth] = value;
            left[depth] = item.integer;
        }
        while (depth > 0 && left[depth] <= 0) {
            depth--;
        }
        reply = depth == 0 ? json_incref(json_array_get(open[0], 0)) : NULL;
    }
    json_decref(open[0]);
    return reply;
}

json_t *query_run(const struct address *address, unsigned timeout_ms, const char *command,
                  char error[CONNECTION_ERROR_MAX])
{
    const char *words[QUERY_ARGS_MAX];
    size_t lens[QUERY_ARGS_MAX];
    struct ask ask = {.argv = words, .lens = lens, .timeout_ms = timeout_ms, .bytes_max = ANSWER_BYTES_MAX};
    json_t *reply = NULL;

    for (; *command != '\0' && ask.argc < QUERY_ARGS_MAX; ask.argc++) {
        words[ask.argc] = command;
        lens[ask.argc] = strcspn(command, " ");
        command += lens[ask.argc] + strspn(command + lens[ask.argc], " ");
    }
    if (ask_once(&ask, address)) {
        reply = reply_json(&ask.reply, error);
    } else {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "%s", ask.error);
    }
    ask_fini(&ask);
    return reply;
}

json_t *query_value(const char *text, size_t len)
{
    json_t *number = json_loadb(text, len, JSON_DECODE_ANY, NULL);

    if (json_is_number(number)) {
        return number;
    }
    json_decref(number);
    return json_bytes(text, len, &(bool){false});
}

json_t *query_pairs(const char *text, size_t len, char separator)
{
    json_t *object = json_object();

    for (size_t at = 0; at < len;) {
        const char *name = text + at, *next = memchr(name, separator, len - at),
                   *end = next != NULL ? next : text + len;
        const char *equals = memchr(name, '=', (size_t)(end - name));
        if (equals != NULL) {
            (void)json_object_setn_new(object, name, (size_t)(equals - name),
                                       query_value(equals + 1, (size_t)(end - equals - 1)));
        }
        at = (size_t)(end - text) + 1;
    }
    return object;
}

json_t *query_info(const struct address *address, unsigned timeout_ms, char error[CONNECTION_ERROR_MAX])
{
    json_t *reply = query_run(address, timeout_ms, "INFO everything userstats", error);
    const char *line = json_string_value(reply);
    json_t *fields = line != NULL ? json_object() : NULL;

    while (line != NULL && *line != '\0') {
        const size_t len = strcspn(line, "\r\n"), name_len = strcspn(line, ":\r\n");
        if (name_len < len) {
            const char *value = line + name_len + 1;
            const size_t n = len - name_len - 1;
            (void)json_object_setn_new(fields, line, name_len,
                                       value[strcspn(value, "= \r\n")] == '=' ? query_pairs(value, n, ',')
                                                                              : query_value(value, n));
        }
        line += len + strspn(line + len, "\r\n");
    }
    json_decref(reply);
    return fields;
}
