/* A whole RDB file: docs/internals/FORMATS.md, section RDB file. */
#include <stdio.h>
#include <string.h>

#include "store/export.h"
#include "store/keyspace/state.h"
#include "store/rdb/save.h"
#include "store/search.h"
#include "store/tier/lookup.h"

enum { OP_FUNCTION = 245, OP_RESIZE = 251, OP_DEADLINE_MS = 252, OP_DATABASE = 254, OP_END = 255 };

struct saving {
    struct store *store;
    struct store_export *figures;
    struct rdb_writer writer;
    unsigned database;
};

static void write_byte(struct rdb_writer *w, uint8_t byte)
{
    rdb_write(w, &byte, 1);
}

static void write_libraries(struct saving *saving)
{
    struct script_text text;
    for (unsigned i = 0; script_texts_at(&saving->store->scripts, i, &text); i++) {
        if (text.origin == SCRIPT_LIBRARY) {
            write_byte(&saving->writer, OP_FUNCTION);
            rdb_write_text(&saving->writer, text.text);
            saving->figures->libraries++;
        }
    }
}

static void report_indexes(const struct saving *saving)
{
    struct store_index index;
    for (unsigned i = 0; store_index_at(saving->store, i, &index); i++) {
        saving->figures->left_out(saving->figures->ctx, 0, index.argv[1], "the index");
    }
}

static void write_key(struct saving *saving, const struct key *key)
{
    struct rdb_writer *w = &saving->writer;
    const uint64_t deadline_ms = key_deadline_ms(key);
    if (!rdb_has_type(key_type(key))) {
        char what[32];
        snprintf(what, sizeof what, "the %s", keyspace_type_name(key_type(key)));
        saving->figures->left_out(saving->figures->ctx, saving->database, key_name(key), what);
        return;
    }
    if (!rdb_saves(saving->store, key)) {
        return;
    }
    const char *omitted = rdb_save_omits(saving->store, key, w);
    if (omitted != NULL) {
        saving->figures->left_out(saving->figures->ctx, saving->database, key_name(key), omitted);
    }
    if (deadline_ms != KEYSPACE_NO_DEADLINE) {
        write_byte(w, OP_DEADLINE_MS);
        rdb_write_number(w, deadline_ms, sizeof deadline_ms);
    }
    rdb_save_key(saving->store, key, w);
    saving->figures->keys++;
}

static void write_key_cb(void *ctx, const struct key *key)
{
    struct saving *saving = ctx;
    const struct key *opened = tier_open(saving->store, key);
    write_key(saving, opened);
    tier_close(saving->store, key, opened);
}

static void write_database(struct saving *saving)
{
    const uint64_t keys = keyspace_size(saving->store);
    uint64_t cursor = 0;
    if (keys == 0) {
        return;
    }
    write_byte(&saving->writer, OP_DATABASE);
    rdb_write_length(&saving->writer, saving->database);
    write_byte(&saving->writer, OP_RESIZE);
    rdb_write_length(&saving->writer, keys);
    rdb_write_length(&saving->writer, 0);
    do {
        cursor = keyspace_scan(saving->store, cursor, write_key_cb, saving);
    } while (cursor != 0);
}

static void write_head(struct saving *saving)
{
    struct store_export *figures = saving->figures;
    char header[16];
    figures->keys = figures->libraries = 0;
    const unsigned version = figures->for_import ? RDB_VERSION_VALKEY : saving->writer.target;
    snprintf(header, sizeof header, version == RDB_VERSION_VALKEY ? "VALKEY%03u" : "REDIS%04u", version);
    rdb_write(&saving->writer, header, strlen(header));
    write_libraries(saving);
    if (!figures->only_libraries) {
        report_indexes(saving);
    }
}

void store_export_rdb(struct store *store, struct store_export *figures)
{
    const unsigned version = figures->version != 0 ? figures->version : RDB_VERSION;
    struct saving saving = {
        .store = store,
        .figures = figures,
        .writer = {.put = figures->put, .ctx = figures->ctx, .target = figures->for_import ? 0 : version}};
    if (figures->is_begun) {
        saving.writer.len = figures->bytes;
        saving.writer.crc = figures->crc;
    } else {
        write_head(&saving);
    }
    for (saving.database = 0; saving.database < STORE_DATABASES && !figures->only_libraries; saving.database++) {
        store_select(store, saving.database);
        write_database(&saving);
    }
    store_select(store, 0);
    if (!figures->has_more) {
        write_byte(&saving.writer, OP_END);
        rdb_write_end(&saving.writer);
        rdb_write_number(&saving.writer, saving.writer.crc, sizeof saving.writer.crc);
    }
    rdb_write_end(&saving.writer);
    figures->crc = saving.writer.crc;
    figures->bytes = saving.writer.len;
}
