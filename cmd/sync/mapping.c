#include "cmd/sync/mapping.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/sync/text.h"

#define TEMPLATE_BYTES_MAX 1024u
#define TEMPLATE_COLUMNS_MAX 32u
#define SHOWN_BYTES_MAX 100u
#define STATE_OF_OTHERS "lockstep-sync:"

/* A parsed key template: literals[0] columns[0] literals[1] ... columns[n - 1] literals[n]. */
struct pattern {
    const char *literals[TEMPLATE_COLUMNS_MAX + 1], *columns[TEMPLATE_COLUMNS_MAX];
    unsigned n;
    char texts[TEMPLATE_BYTES_MAX + 1];
};

struct mapping {
    struct sync *sync;
    struct sync_map map;
    struct pattern pattern;
    struct resp_buffer key, old_key, json;
    struct change_field *fields;
    unsigned fields_capacity;
};

static void text_add(struct resp_buffer *text, const void *bytes, size_t len)
{
    if (len > 0) {
        resp_buffer_append(text, bytes, len);
    }
    if (text->failed) {
        (void)allocated(NULL);
    }
}

static struct iovec text_bytes(const struct resp_buffer *text)
{
    return (struct iovec){text->data, text->len};
}

static int shown(size_t len)
{
    return (int)(len < SHOWN_BYTES_MAX ? len : SHOWN_BYTES_MAX);
}

/* --- Templates ---------------------------------------------------------------------------------------------------- */

/* Returns what is wrong, or NULL. */
static const char *pattern_parse(struct pattern *t, const char *at)
{
    char *to = t->texts;

    if (at == NULL || strlen(at) > TEMPLATE_BYTES_MAX) {
        return "it must have 1 to 1024 bytes";
    }
    t->n = 0;
    t->literals[0] = to;
    while (*at != '\0') {
        if (*at != '{' && *at != '}') {
            *to++ = *at++;
            continue;
        }
        if (at[1] == at[0]) {
            *to++ = *at;
            at += 2;
            continue;
        }
        const size_t len = strcspn(at + 1, "{}");
        if (*at == '}' || len == 0 || at[1 + len] != '}') {
            return "write a column as {NAME}, and a brace as {{ or }}";
        }
        if (to == t->literals[t->n]) {
            return t->n == 0
                       ? "begin it with a prefix of its own, as in user:{id}, because a new copy removes all keys "
                         "with that prefix"
                       : "put a separator between the columns, or two rows could get the same key";
        }
        if (t->n == TEMPLATE_COLUMNS_MAX) {
            return "it may have at most 32 columns";
        }
        *to++ = '\0';
        t->columns[t->n++] = memcpy(to, at + 1, len);
        to += len;
        *to++ = '\0';
        t->literals[t->n] = to;
        at += len + 2;
    }
    *to = '\0';
    return t->n == 0 ? "name a column, as in user:{id}, or all rows get the same key" : NULL;
}

static bool begins_with(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Checks that the template's prefix covers only its own keys, since CHANGE_CLEAR removes all keys with that prefix. */
static enum sync_status check_prefix(const struct mapping *mapping)
{
    struct sync *sync = mapping->sync;
    const char *prefix = mapping->pattern.literals[0];
    struct pattern other;

    if (begins_with(sync->lease_key, prefix) || begins_with(sync->position_key, prefix) ||
        begins_with(STATE_OF_OTHERS, prefix)) {
        return sync_fail(sync, SYNC_STOP,
                         "the template %s covers the keys in which connectors keep their state: choose another prefix "
                         "than \"%s\", or another --state",
                         mapping->map.key, prefix);
    }
    for (unsigned i = 0; i < sync->settings->n_maps; i++) {
        const struct sync_map *map = &sync->settings->maps[i];
        const bool is_own = map->key == mapping->map.key && map->name == mapping->map.name;
        if (!is_own && pattern_parse(&other, map->key) == NULL &&
            (begins_with(other.literals[0], prefix) || begins_with(prefix, other.literals[0]))) {
            return sync_fail(sync, SYNC_STOP,
                             "the keys of %s and %s overlap: neither prefix may begin with the other, as in user:{id} "
                             "and user-by-mail:{mail}",
                             mapping->map.key, map->key);
        }
    }
    return SYNC_OK;
}

struct mapping *mapping_new(struct sync *sync, const struct sync_map *map)
{
    struct mapping *mapping = allocated(calloc(1, sizeof *mapping));

    mapping->sync = sync;
    mapping->map = *map;
    const char *wrong = pattern_parse(&mapping->pattern, map->key);
    if (wrong != NULL) {
        (void)sync_fail(sync, SYNC_STOP, "the template \"%.200s\" of %s: %s", map->key != NULL ? map->key : "",
                        map->name, wrong);
    }
    if (wrong != NULL || check_prefix(mapping) != SYNC_OK) {
        free(mapping);
        return NULL;
    }
    return mapping;
}

void mapping_free(struct mapping *mapping)
{
    if (mapping != NULL) {
        resp_buffer_fini(&mapping->key);
        resp_buffer_fini(&mapping->old_key);
        resp_buffer_fini(&mapping->json);
        free(mapping->fields);
        free(mapping);
    }
}

const char *mapping_column(const struct mapping *mapping, unsigned i)
{
    return i < mapping->pattern.n ? mapping->pattern.columns[i] : NULL;
}

const char *mapping_prefix(const struct mapping *mapping)
{
    return mapping->pattern.literals[0];
}

void mapping_clear(const struct mapping *mapping, struct batch *batch)
{
    batch_add(batch, &(struct change){.kind = CHANGE_CLEAR, .key = request_arg(mapping_prefix(mapping))});
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

static const struct column *row_find(const struct row *row, struct iovec name)
{
    for (unsigned i = 0; row != NULL && i < row->n; i++) {
        if (text_equal(row->columns[i].name, name)) {
            return &row->columns[i];
        }
    }
    return NULL;
}

static bool has_value(const struct column *column)
{
    return column != NULL && (column->type == COLUMN_TEXT || column->type == COLUMN_JSON);
}

/* Returns the column, or for an unchanged one its value in `before`, if it has one there. PostgreSQL sends NULL for old
 * values outside the replica identity. */
static const struct column *column_resolve(const struct column *column, const struct row *before)
{
    const struct column *old =
        column != NULL && column->type == COLUMN_UNCHANGED ? row_find(before, column->name) : NULL;
    return has_value(old) ? old : column;
}

/* Builds the row's key, which is empty if the row has none. Each column but the last ends at the first separator, so
 * two rows never get one key. Values are not escaped, because applications build the same keys. Invalidation needs no
 * such rule: it may delete a key for several rows. */
static enum sync_status key_build(const struct mapping *mapping, const struct row *row, const struct row *before,
                                  struct resp_buffer *key)
{
    const struct pattern *t = &mapping->pattern;

    key->len = 0;
    text_add(key, t->literals[0], strlen(t->literals[0]));
    for (unsigned i = 0; i < t->n; i++) {
        const struct column *column = column_resolve(row_find(row, request_arg(t->columns[i])), before);
        const char *separator = t->literals[i + 1];
        const size_t start = key->len, len = strlen(separator);
        if (column != NULL && column->type == COLUMN_NULL) {
            key->len = 0;
            break;
        }
        if (!has_value(column)) {
            return sync_fail(mapping->sync, SYNC_STOP,
                             "a row of %s has no key, because its column \"%s\" is missing: let the template %s name "
                             "columns that every change has, such as the primary key",
                             mapping->map.name, t->columns[i], mapping->map.key);
        }
        text_add(key, column->value.iov_base, column->value.iov_len);
        text_add(key, separator, len);
        if (i + 1 < t->n && mapping->sync->settings->form != FORM_INVALIDATE &&
            memmem(key->data + start, key->len - start, separator, len) != key->data + key->len - len) {
            sync_skip(mapping->sync,
                      "a row of %s is not cached: two rows could get one key, because "
                      "the value \"%.*s\" of \"%s\" runs into the "
                      "separator \"%s\": in %s, put that column last or choose another separator; then --reset",
                      mapping->map.name, shown(column->value.iov_len), key->data + start, t->columns[i], separator,
                      mapping->map.key);
            key->len = 0;
            break;
        }
    }
    return SYNC_OK;
}

/* --- Values ------------------------------------------------------------------------------------------------------- */

static void json_build(struct mapping *mapping, const struct row *before, const struct row *after,
                       struct change *change)
{
    struct resp_buffer *json = &mapping->json;

    json->len = 0;
    text_add(json, "{", 1);
    for (unsigned i = 0; i < after->n; i++) {
        const struct column *column = column_resolve(&after->columns[i], before);
        if (column->type == COLUMN_UNCHANGED) {
            sync_skip(mapping->sync,
                      "%.*s is not cached: the change lacks the unchanged value of \"%.*s\", which --as json needs; "
                      "use --as hash, or give %s REPLICA IDENTITY FULL",
                      shown(mapping->key.len), mapping->key.data, shown(column->name.iov_len),
                      (const char *)column->name.iov_base, mapping->map.name);
            return;
        }
        text_add(json, ",", i > 0 ? 1 : 0);
        text_append_json(json, column->name, true);
        text_add(json, ":", 1);
        if (column->type == COLUMN_TEXT) {
            text_append_json(json, column->value, text_is_utf8(column->value));
        } else if (column->type == COLUMN_JSON) {
            text_add(json, column->value.iov_base, column->value.iov_len);
        } else {
            text_add(json, "null", 4);
        }
    }
    text_add(json, "}", 1);
    change->kind = CHANGE_STRING;
    change->value = text_bytes(json);
}

static void hash_build(struct mapping *mapping, const struct row *before, const struct row *after,
                       struct change *change)
{
    if (after->n > mapping->fields_capacity) {
        mapping->fields = allocated(realloc(mapping->fields, after->n * sizeof *mapping->fields));
        mapping->fields_capacity = after->n;
    }
    change->kind = CHANGE_HASH;
    change->fields = mapping->fields;
    for (unsigned i = 0; i < after->n; i++) {
        if (column_resolve(&after->columns[i], before)->type == COLUMN_UNCHANGED) {
            change->kind = CHANGE_PATCH;
        }
    }
    for (unsigned i = 0; i < after->n; i++) {
        const struct column *column = column_resolve(&after->columns[i], before);
        if (has_value(column)) {
            mapping->fields[change->n_fields++] =
                (struct change_field){column->name, column->value.iov_len > 0 ? column->value : request_arg("")};
        } else if (column->type == COLUMN_NULL && change->kind == CHANGE_PATCH) {
            mapping->fields[change->n_fields++] = (struct change_field){.name = column->name};
        }
    }
}

enum sync_status mapping_row(struct mapping *mapping, const struct row *before, const struct row *after,
                             struct batch *batch)
{
    const enum sync_form form = mapping->sync->settings->form;
    enum sync_status status = key_build(mapping, after != NULL ? after : before, before, &mapping->key);
    struct change change = {.kind = CHANGE_DELETE, .key = text_bytes(&mapping->key)};
    bool has_moved = false;

    if (status == SYNC_OK && before != NULL && after != NULL) {
        status = key_build(mapping, before, after, &mapping->old_key);
        has_moved = !text_equal(text_bytes(&mapping->old_key), change.key);
    }
    if (status != SYNC_OK) {
        return status;
    }
    if (has_moved && mapping->old_key.len > 0) {
        batch_add(batch, &(struct change){.kind = CHANGE_DELETE, .key = text_bytes(&mapping->old_key)});
    }
    if (mapping->key.len == 0) {
        return SYNC_OK;
    }
    if (after != NULL && form != FORM_INVALIDATE) {
        (form == FORM_HASH ? hash_build : json_build)(mapping, before, after, &change);
    }
    if (has_moved && change.kind == CHANGE_PATCH) {
        sync_skip(mapping->sync,
                  "%.*s is not cached: the row has a new key, and the change lacks its large values; give %s REPLICA "
                  "IDENTITY FULL",
                  shown(mapping->key.len), mapping->key.data, mapping->map.name);
        change = (struct change){.kind = CHANGE_DELETE, .key = change.key};
    }
    batch_add(batch, &change);
    return SYNC_OK;
}
