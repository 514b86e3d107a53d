#include "cmd/lockstep/cluster/feed_entry.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/format.h"
#include "cmd/lockstep/terminal.h"

static uint64_t number_of(const struct reply_item *item)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%.*s", item->len < 24 ? (int)item->len : 23, item->text);
    return strtoull(text, NULL, 10);
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

int64_t feed_entries_begin(struct reply_cursor *cursor)
{
    struct reply_item item = {0};
    bool ok = true;
    for (unsigned i = 0; ok && i < 4; i++) { /* the streams, the first of them, its name, and its entries */
        ok = reply_read(cursor, &item);
    }
    return ok && item.type == '*' ? item.integer : -1;
}

/* Returns the value of a field, or an empty text if the entry has no such field. */
static struct reply_item field(const struct feed_entry *entry, const char *wanted)
{
    struct reply_cursor cursor = entry->fields;
    struct reply_item name, value;
    for (int64_t n = entry->n_items; n > 1 && reply_read(&cursor, &name) && reply_read(&cursor, &value); n -= 2) {
        if (reply_text_is(&name, wanted) && value.text != NULL) {
            return value;
        }
    }
    return (struct reply_item){.text = ""};
}

static uint64_t field_number(const struct feed_entry *entry, const char *name)
{
    const struct reply_item value = field(entry, name);
    return number_of(&value);
}

static bool move_read(struct feed_entry *entry, bool is_open)
{
    const struct reply_item text = field(entry, "slots");
    const uint64_t source = field_number(entry, "source"), target = field_number(entry, "target");
    struct slot_set slots = {0};
    const bool ok = slot_set_parse(&slots, reply_item_bytes(&text));
    entry->move = (struct feed_move){.is_open = is_open,
                                     .source = (unsigned)source,
                                     .target = (unsigned)target,
                                     .slots = slot_set_count(&slots),
                                     .epoch = field_number(entry, "epoch")};
    return ok && source < STORE_SHARDS_MAX && target < STORE_SHARDS_MAX && entry->move.epoch != 0;
}

bool feed_entry_read(struct reply_cursor *cursor, struct feed_entry *entry)
{
    struct reply_item whole, id, fields;
    if (!reply_read(cursor, &whole) || !reply_read(cursor, &id) || id.text == NULL || id.len >= sizeof entry->id ||
        !reply_read(cursor, &fields) || fields.type != '*') {
        return false;
    }
    *entry = (struct feed_entry){.kind = FEED_ENTRY_CHANGE, .fields = *cursor, .n_items = fields.integer};
    memcpy(entry->id, id.text, id.len);
    const struct reply_item op = field(entry, "op");
    bool ok = true;
    if (reply_text_is(&op, "mark")) {
        entry->kind = FEED_ENTRY_MARK;
    } else if (reply_text_is(&op, "join")) {
        entry->kind = FEED_ENTRY_JOIN;
        entry->joined_ms = field_number(entry, "time");
    } else if (reply_text_is(&op, "give") || reply_text_is(&op, "open")) {
        entry->kind = FEED_ENTRY_MOVE;
        ok = move_read(entry, reply_text_is(&op, "open"));
    }
    return ok && reply_pass(cursor, &fields);
}

bool feed_flush_read(struct feed_flush *flush, struct iovec slots, struct iovec together)
{
    *flush = (struct feed_flush){0};
    return (slots.iov_len == 0 || slot_set_parse(&flush->slots, slots)) &&
           together_parse(&flush->together, together) == NULL;
}

bool feed_flush_has(const struct feed_flush *flush, struct iovec key)
{
    return slot_set_has(&flush->slots, together_slot(&flush->together, key));
}

/* --- Printing ----------------------------------------------------------------------------------------------------- */

/* Converts a RESP-encoded command to a JSON array of its words. */
static json_t *command_json(const struct reply_item *bytes, bool *binary)
{
    struct reply_cursor cursor;
    struct reply_item item;
    json_t *words = json_array();
    reply_begin(&cursor, bytes->text, bytes->len);
    while (reply_read(&cursor, &item)) {
        if (!reply_is_aggregate(&item)) {
            (void)json_array_append_new(words, json_bytes(item.text, item.len, binary));
        }
    }
    return words;
}

static void field_to_json(json_t *object, const struct reply_item *name, const struct reply_item *value, bool *binary)
{
    const bool number = reply_text_is(name, "at") || reply_text_is(name, "left") || reply_text_is(name, "db");
    (void)json_object_setn_new(object, name->text, name->len,
                               number                       ? json_integer((json_int_t)number_of(value))
                               : reply_text_is(name, "cmd") ? command_json(value, binary)
                                                            : json_bytes(value->text, value->len, binary));
}

static void print_json(FILE *out, const struct feed_entry *entry, const char *shard)
{
    struct reply_cursor cursor = entry->fields;
    struct reply_item name, value;
    bool binary = false;
    json_t *o = json_object();
    (void)json_object_set_new(o, "id", json_string(entry->id));
    for (int64_t n = entry->n_items; n > 1 && reply_read(&cursor, &name) && reply_read(&cursor, &value); n -= 2) {
        field_to_json(o, &name, &value, &binary);
    }
    if (shard[0] != '\0') {
        (void)json_object_set_new(o, "shard", json_string(shard));
    }
    if (binary) {
        (void)json_object_set_new(o, "binary", json_true());
    }
    (void)json_dump_callback(o, terminal_json_cb, out, JSON_COMPACT | JSON_ENSURE_ASCII);
    (void)fputc('\n', out);
    json_decref(o);
}

static void command_print(FILE *out, const struct reply_item *bytes)
{
    struct reply_cursor cursor;
    struct reply_item item;
    const char *between = "";
    reply_begin(&cursor, bytes->text, bytes->len);
    while (reply_read(&cursor, &item)) {
        if (!reply_is_aggregate(&item)) {
            fputs(between, out);
            reply_print_quoted(out, item.text, item.len);
            between = " ";
        }
    }
}

static void print_text(FILE *out, const struct feed_entry *entry, const char *shard)
{
    struct reply_cursor cursor = entry->fields;
    struct reply_item name, value;
    fputs(entry->id, out);
    for (int64_t n = entry->n_items; n > 1 && reply_read(&cursor, &name) && reply_read(&cursor, &value); n -= 2) {
        if (reply_text_is(&name, "op")) {
            fprintf(out, " %.*s", (int)value.len, value.text);
        } else if (reply_text_is(&name, "cmd")) {
            fputs(" cmd=", out);
            command_print(out, &value);
        } else if (!reply_text_is(&name, "left") || !reply_text_is(&value, "0")) {
            fprintf(out, " %.*s=", (int)name.len, name.text);
            reply_print_quoted(out, value.text, value.len);
        }
    }
    if (shard[0] != '\0') {
        fprintf(out, " shard=\"%s\"", shard);
    }
    (void)fputc('\n', out);
}

void feed_entry_print(FILE *out, const struct feed_entry *entry, const char *shard, bool as_json)
{
    (as_json ? print_json : print_text)(out, entry, shard);
}
