/* Finds the snapshots in the data directory at startup, and checks them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "consensus/snapshot/file/directory.h"

struct names {
    char (*items)[SNAPSHOT_NAME_BYTES];
    size_t n;
    size_t cap;
    bool no_memory;
};

static enum snapshot_status validate_open(struct env *env, const char *name, struct env_file *file, uint64_t size,
                                          const char **what)
{
    struct snapshot_meta meta;
    struct snapshot_trailer trailer;
    uint64_t check;
    *what = "it is too short";
    if (size % ENV_BLOCK != 0 || size < ENV_BLOCK + SNAPSHOT_TRAILER_BYTES) {
        return SNAPSHOT_DAMAGED;
    }
    uint8_t *buf = snapshot_alloc(SNAPSHOT_HEADER_BYTES_MAX);
    if (buf == NULL) {
        *what = "out of memory";
        return SNAPSHOT_NO_MEMORY;
    }
    *what = "it can't be read: the disk reports an error";
    enum snapshot_status status = snapshot_status_of(env->ops->read_sync(env, file, 0, buf, ENV_BLOCK));
    size_t len = status == SNAPSHOT_OK ? snapshot_header_claim(buf) : 0;
    if (status == SNAPSHOT_OK && (len == 0 || len + SNAPSHOT_TRAILER_BYTES > size)) {
        *what = "its header is damaged";
        status = SNAPSHOT_DAMAGED;
    }
    if (status == SNAPSHOT_OK) {
        status = snapshot_status_of(env->ops->read_sync(env, file, 0, buf, len));
    }
    if (status == SNAPSHOT_OK) {
        status = snapshot_validate_header(name, buf, len, &meta, &check, what);
    }
    if (status == SNAPSHOT_OK) {
        /* the configuration in `meta` points into the buffer: from here on only the file id is used */
        status = snapshot_status_of(
            env->ops->read_sync(env, file, size - SNAPSHOT_TRAILER_BYTES, buf, SNAPSHOT_TRAILER_BYTES));
    }
    if (status == SNAPSHOT_OK) {
        status = snapshot_validate_trailer(buf, size, &meta, &trailer, what);
    }
    free(buf);
    return status;
}

static enum snapshot_status validate_file(struct env *env, const char *name, const char **what)
{
    struct env_file *file;
    uint64_t size;
    *what = "it can't be opened";
    enum env_status status = env->ops->open(env, name, &file, &size);
    if (status != ENV_OK) {
        return snapshot_status_of(status);
    }
    enum snapshot_status result = validate_open(env, name, file, size, what);
    env->ops->close(env, file);
    return result;
}

const char *snapshot_dir_error(const struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    static _Thread_local char text[SNAPSHOT_ERROR_BYTES];
    char name[SNAPSHOT_NAME_BYTES];
    const char *what;
    snapshot_name_format(name, index, term, "");
    const struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);
    if (validate_file(dir->env, name, &what) == SNAPSHOT_OK) {
        what = entry == NULL ? "it is not in use" : snapshot_status_text(entry->info.status);
    }
    snprintf(text, sizeof text, "%s: %s. %s", name, what, snapshot_advice);
    return text;
}

static void list_cb(void *ctx, const char *name, uint64_t size)
{
    struct names *names = ctx;
    (void)size;
    if (strncmp(name, "snapshot-", 9) != 0 || strlen(name) >= SNAPSHOT_NAME_BYTES) {
        return;
    }
    if (names->n == names->cap && !ARRAY_RESIZE(names->items, names->cap, names->cap == 0 ? 8 : names->cap * 2)) {
        names->no_memory = true;
        return;
    }
    snprintf(names->items[names->n++], SNAPSHOT_NAME_BYTES, "%s", name);
}

static bool insert_found(struct snapshot_dir *dir, const char *name)
{
    struct snapshot_info info = {0};
    const char *what;
    if (!snapshot_name_parse(name, &info.index, &info.term)) {
        return true;
    }
    info.status = validate_file(dir->env, name, &what);
    struct env_file *file;
    if (dir->env->ops->open(dir->env, name, &file, &info.file_bytes) == ENV_OK) {
        dir->env->ops->close(dir->env, file);
    }
    if (info.status != SNAPSHOT_OK) {
        char text[SNAPSHOT_ERROR_BYTES];
        snprintf(text, sizeof text, "snapshot: %s: %s", name, what);
        dir->env->ops->log(dir->env, 1, text);
    }
    return snapshot_entry_insert(dir, &info);
}

#define STEM_BYTES 42u

/* The index and term of an unfinished file. */
static bool unfinished_parse(const char *name, const char *suffix, struct snapshot_info *info)
{
    char stem[SNAPSHOT_NAME_BYTES];
    snprintf(stem, sizeof stem, "%.*s", (int)STEM_BYTES, name);
    return strlen(name) > STEM_BYTES && strcmp(name + STEM_BYTES, suffix) == 0 &&
           snapshot_name_parse(stem, &info->index, &info->term);
}

/* True if nobody will continue this unfinished file. Of several partial files only the newest may be continued. */
static bool is_leftover(const struct snapshot_dir *dir, const struct names *names, const char *name)
{
    struct snapshot_info info;
    struct snapshot_info other;
    if (unfinished_parse(name, ".tmp", &info)) {
        return true;
    }
    if (!unfinished_parse(name, ".part", &info)) {
        return false;
    }
    for (size_t i = 0; i < names->n; i++) {
        if (unfinished_parse(names->items[i], ".part", &other) && snapshot_is_newer(&other, info.index, info.term)) {
            return true;
        }
    }
    const struct snapshot_info *newest = snapshot_dir_newest(dir);
    return newest != NULL && info.index <= newest->index;
}

/* If this is a partial file, remember it. */
static void note_part(struct snapshot_dir *dir, const char *name)
{
    struct snapshot_info info = {0};
    struct env_file *file;
    if (unfinished_parse(name, ".part", &info) &&
        dir->env->ops->open(dir->env, name, &file, &info.file_bytes) == ENV_OK) {
        dir->env->ops->close(dir->env, file);
        dir->part = info;
    }
}

static enum snapshot_status take_in(struct snapshot_dir *dir, const struct names *names)
{
    for (size_t i = 0; i < names->n; i++) {
        if (!insert_found(dir, names->items[i])) {
            return SNAPSHOT_NO_MEMORY;
        }
    }
    for (size_t i = 0; i < names->n; i++) {
        if (!is_leftover(dir, names, names->items[i])) {
            note_part(dir, names->items[i]);
            continue;
        }
        enum env_status status = dir->env->ops->remove_sync(dir->env, names->items[i]);
        if (status != ENV_OK && status != ENV_NOT_FOUND) {
            return snapshot_status_of(status);
        }
    }
    return SNAPSHOT_OK;
}

enum snapshot_status snapshot_dir_open(struct env *env, struct snapshot_dir **out)
{
    struct names names = {0};
    struct snapshot_dir *dir = calloc(1, sizeof *dir);
    if (dir == NULL) {
        return SNAPSHOT_NO_MEMORY;
    }
    dir->env = env;
    dir->keep = SNAPSHOT_DIR_KEEP;
    enum snapshot_status status = snapshot_status_of(env->ops->list(env, list_cb, &names));
    if (status == SNAPSHOT_OK && names.no_memory) {
        status = SNAPSHOT_NO_MEMORY;
    }
    if (status == SNAPSHOT_OK) {
        status = take_in(dir, &names);
    }
    free(names.items);
    if (status != SNAPSHOT_OK) {
        snapshot_dir_close(dir);
        return status;
    }
    *out = dir;
    return SNAPSHOT_OK;
}
