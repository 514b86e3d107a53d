/* Removes snapshots that are not needed any more, and sets aside those that may hold wrong data. It handles one file at
 * a time, and never one that is in use. */
#include <assert.h>
#include <stdio.h>

#include "consensus/snapshot/file/directory.h"

static const char *const aside_names[] = {SNAPSHOT_ASIDE_NEWEST, SNAPSHOT_ASIDE_OLDER};
#define ASIDE_NAMES (sizeof aside_names / sizeof *aside_names)

static void aside_next(struct snapshot_dir *dir);

/* Submits `req`, which removes or renames the entry's file. */
static void removing_begin(struct snapshot_dir *dir, struct snapshot_entry *entry, struct env_disk_req req)
{
    entry->removing = true;
    dir->removing = true;
    dir->remove_index = entry->info.index;
    dir->remove_term = entry->info.term;
    snapshot_name_format(dir->remove_name, entry->info.index, entry->info.term, "");
    dir->remove_req = req;
    dir->remove_req.name = dir->remove_name;
    dir->remove_req.data = dir;
    dir->env->ops->submit(dir->env, &dir->remove_req);
}

/* Returns the entry whose request has ended. If the directory was closed meanwhile, frees the directory and returns
 * NULL. */
static struct snapshot_entry *removing_ended(struct snapshot_dir *dir)
{
    dir->removing = false;
    if (dir->closing) {
        snapshot_dir_close(dir);
        return NULL;
    }
    struct snapshot_entry *entry = snapshot_entry_find(dir, dir->remove_index, dir->remove_term);
    assert(entry != NULL);
    entry->removing = false;
    return entry;
}

static void remove_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_dir *dir = req->data;
    struct snapshot_entry *entry = removing_ended(dir);
    if (entry == NULL) {
        return;
    }
    if (status != ENV_OK && status != ENV_NOT_FOUND) {
        if (status != ENV_CANCELED) {
            char text[120];
            snprintf(text, sizeof text, "snapshot: can't remove %s: %s", dir->remove_name,
                     snapshot_status_text(snapshot_status_of(status)));
            dir->env->ops->log(dir->env, 1, text);
        }
        return;
    }
    snapshot_entry_remove(dir, entry);
    aside_next(dir);
    snapshot_dir_prune(dir);
}

static void aside_done_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_dir *dir = req->data;
    struct snapshot_entry *entry = removing_ended(dir);
    if (entry == NULL) {
        return;
    }
    if (status == ENV_OK) {
        dir->aside_n++;
        snapshot_entry_remove(dir, entry);
    } else {
        dir->aside_index = 0;
        if (status != ENV_CANCELED) {
            char text[120];
            snprintf(text, sizeof text, "snapshot: can't rename %s to %s", dir->remove_name, req->name_to);
            dir->env->ops->log(dir->env, 1, text);
        }
    }
    aside_next(dir);
    snapshot_dir_prune(dir);
}

/* The newest snapshot that is to be set aside. */
static struct snapshot_entry *find_aside(const struct snapshot_dir *dir)
{
    for (size_t i = 0; i < dir->n; i++) {
        struct snapshot_entry *entry = &dir->entries[i];
        const uint64_t index = entry->info.index;
        const bool older = index != dir->aside_index ? index < dir->aside_index : entry->info.term < dir->aside_term;
        if (older && !snapshot_is_used(dir, index, entry->info.term, false)) {
            return entry;
        }
    }
    return NULL;
}

static void aside_next(struct snapshot_dir *dir)
{
    if (dir->removing || dir->aside_index == 0) {
        return;
    }
    struct snapshot_entry *entry = dir->aside_n < ASIDE_NAMES ? find_aside(dir) : NULL;
    if (entry == NULL) {
        dir->aside_index = 0;
        return;
    }
    removing_begin(
        dir, entry,
        (struct env_disk_req){.op = ENV_DISK_RENAME, .name_to = aside_names[dir->aside_n], .cb = aside_done_cb});
}

void snapshot_dir_set_aside(struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    for (size_t i = 0; i < dir->n; i++) {
        struct snapshot_entry *entry = &dir->entries[i];
        if (!snapshot_is_newer(&entry->info, index, term) && (entry->info.index != index || entry->info.term != term)) {
            entry->info.status = SNAPSHOT_DAMAGED; /* so that it is neither loaded nor sent */
        }
    }
    dir->aside_index = index;
    dir->aside_term = term;
    dir->aside_n = 0;
    aside_next(dir);
}

static void part_removed_cb(struct env_disk_req *req, enum env_status status)
{
    struct snapshot_dir *dir = req->data;
    dir->part_removing = false;
    if (dir->closing) {
        snapshot_dir_close(dir);
        return;
    }
    if (status == ENV_OK || status == ENV_NOT_FOUND) {
        dir->part = (struct snapshot_info){0};
    } else if (status != ENV_CANCELED) {
        char text[120];
        snprintf(text, sizeof text, "snapshot: can't remove %s: %s", dir->part_name,
                 snapshot_status_text(snapshot_status_of(status)));
        dir->env->ops->log(dir->env, 1, text);
    }
}

void snapshot_dir_keep_part(struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    if (dir->part.index == 0 || dir->part_removing || (dir->part.index == index && dir->part.term == term)) {
        return;
    }
    dir->part_removing = true;
    snapshot_name_format(dir->part_name, dir->part.index, dir->part.term, ".part");
    dir->part_req =
        (struct env_disk_req){.op = ENV_DISK_REMOVE, .name = dir->part_name, .data = dir, .cb = part_removed_cb};
    dir->env->ops->submit(dir->env, &dir->part_req);
}

uint64_t snapshot_dir_part_bytes(const struct snapshot_dir *dir)
{
    return dir->part.file_bytes;
}

void snapshot_dir_part_taken(struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    if (dir->part.index == index && dir->part.term == term) {
        dir->part = (struct snapshot_info){0};
    }
}

void snapshot_dir_prune(struct snapshot_dir *dir)
{
    const struct snapshot_info *newest = snapshot_dir_newest(dir);
    unsigned good = 0;
    if (newest != NULL && newest->index >= dir->part.index) {
        snapshot_dir_keep_part(dir, 0, 0);
    }
    if (dir->removing) {
        return;
    }
    for (size_t i = 0; i < dir->n; i++) {
        struct snapshot_entry *entry = &dir->entries[i];
        if ((entry->is_discarded || good >= (entry->is_replaced ? 1 : dir->keep)) &&
            !snapshot_is_used(dir, entry->info.index, entry->info.term, false)) {
            removing_begin(dir, entry, (struct env_disk_req){.op = ENV_DISK_REMOVE, .cb = remove_done_cb});
            return;
        }
        good += entry->info.status == SNAPSHOT_OK;
    }
}

void snapshot_dir_prune_damaged(struct snapshot_dir *dir)
{
    bool has_good = false;

    for (size_t i = 0; i < dir->n && dir->aside_index == 0; i++) {
        struct snapshot_entry *entry = &dir->entries[i];
        entry->is_replaced = has_good && entry->info.status == SNAPSHOT_DAMAGED;
        has_good = has_good || entry->info.status == SNAPSHOT_OK;
    }
    snapshot_dir_prune(dir);
}

void snapshot_dir_discard(struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);

    if (entry != NULL) {
        entry->is_discarded = true;
        entry->info.status = SNAPSHOT_NO_MEMORY;
        snapshot_dir_prune(dir);
    }
}

void snapshot_dir_keep(struct snapshot_dir *dir, unsigned n)
{
    assert(n > 0);
    dir->keep = n;
    snapshot_dir_prune(dir);
}

bool snapshot_dir_is_removing(const struct snapshot_dir *dir)
{
    return dir->removing || dir->part_removing;
}

uint64_t snapshot_dir_spare_bytes(const struct snapshot_dir *dir)
{
    uint64_t bytes = 0;
    unsigned good = 0;
    for (size_t i = 0; i < dir->n; i++) {
        bytes += good > 0 ? dir->entries[i].info.file_bytes : 0;
        good += dir->entries[i].info.status == SNAPSHOT_OK;
    }
    return bytes;
}
