/* Knows which snapshots exist, which of them are good, and which are in use. When a file is found, only its header and
 * trailer are checked (directory_open.c). Those who read the whole file report damage with snapshot_dir_mark_bad.
 *
 * Uses refer to index and term, not to an entry of the list. A file that is being written has no entry yet, or its name
 * belongs to the entry of the file that it will replace. */
#include "consensus/snapshot/file/directory.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

bool snapshot_is_newer(const struct snapshot_info *info, uint64_t index, uint64_t term)
{
    return info->index != index ? info->index > index : info->term > term;
}

struct snapshot_entry *snapshot_entry_find(const struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    for (size_t i = 0; i < dir->n; i++) {
        if (dir->entries[i].info.index == index && dir->entries[i].info.term == term) {
            return &dir->entries[i];
        }
    }
    return NULL;
}

bool snapshot_entry_insert(struct snapshot_dir *dir, const struct snapshot_info *info)
{
    if (dir->n == dir->cap && !ARRAY_RESIZE(dir->entries, dir->cap, dir->cap == 0 ? 8 : dir->cap * 2)) {
        return false;
    }
    size_t at = 0;
    while (at < dir->n && snapshot_is_newer(&dir->entries[at].info, info->index, info->term)) {
        at++;
    }
    memmove(&dir->entries[at + 1], &dir->entries[at], (dir->n - at) * sizeof *dir->entries);
    dir->entries[at] = (struct snapshot_entry){.info = *info};
    dir->n++;
    return true;
}

void snapshot_entry_remove(struct snapshot_dir *dir, struct snapshot_entry *entry)
{
    size_t at = (size_t)(entry - dir->entries);
    dir->n--;
    memmove(&dir->entries[at], &dir->entries[at + 1], (dir->n - at) * sizeof *dir->entries);
}

const struct snapshot_info *snapshot_dir_at(const struct snapshot_dir *dir, size_t i)
{
    return i < dir->n ? &dir->entries[i].info : NULL;
}

bool snapshot_dir_has(const struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    const struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);
    return entry != NULL && entry->info.status == SNAPSHOT_OK;
}

const struct snapshot_info *snapshot_dir_newest(const struct snapshot_dir *dir)
{
    for (size_t i = 0; i < dir->n; i++) {
        if (dir->entries[i].info.status == SNAPSHOT_OK && !dir->entries[i].removing) {
            return &dir->entries[i].info;
        }
    }
    return NULL;
}

bool snapshot_dir_add(struct snapshot_dir *dir, uint64_t index, uint64_t term, uint64_t file_bytes)
{
    const struct snapshot_info info = {.index = index, .term = term, .file_bytes = file_bytes};
    struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);
    if (entry != NULL) {
        entry->info = info;
        entry->is_discarded = false;
        return true;
    }
    return snapshot_entry_insert(dir, &info);
}

void snapshot_dir_mark_bad(struct snapshot_dir *dir, uint64_t index, uint64_t term, enum snapshot_status status)
{
    struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);
    assert(status != SNAPSHOT_OK);
    if (entry != NULL) {
        entry->info.status = status;
    }
}

bool snapshot_is_used(const struct snapshot_dir *dir, uint64_t index, uint64_t term, bool writes)
{
    for (const struct snapshot_use *use = dir->uses; use != NULL; use = use->next) {
        if (use->index == index && use->term == term && (use->writes || !writes)) {
            return true;
        }
    }
    return false;
}

static void use_begin(struct snapshot_dir *dir, struct snapshot_use *use, const struct snapshot_use *what)
{
    assert(use->dir == NULL);
    *use = *what;
    use->dir = dir;
    use->next = dir->uses;
    dir->uses = use;
}

bool snapshot_dir_pin(struct snapshot_dir *dir, struct snapshot_use *use, uint64_t index, uint64_t term)
{
    const struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);
    if (entry == NULL || entry->removing || snapshot_is_used(dir, index, term, true)) {
        return false;
    }
    use_begin(dir, use, &(struct snapshot_use){.index = index, .term = term});
    return true;
}

bool snapshot_dir_claim(struct snapshot_dir *dir, struct snapshot_use *use, uint64_t index, uint64_t term)
{
    const struct snapshot_entry *entry = snapshot_entry_find(dir, index, term);
    const bool part_removing = dir->part_removing && dir->part.index == index && dir->part.term == term;
    if ((entry != NULL && entry->removing) || part_removing || snapshot_is_used(dir, index, term, false)) {
        return false;
    }
    use_begin(dir, use, &(struct snapshot_use){.index = index, .term = term, .writes = true});
    return true;
}

void snapshot_use_end(struct snapshot_use *use)
{
    struct snapshot_dir *dir = use->dir;
    if (dir == NULL) {
        return;
    }
    struct snapshot_use **at = &dir->uses;
    while (*at != use) {
        assert(*at != NULL);
        at = &(*at)->next;
    }
    *at = use->next;
    use->dir = NULL;
    snapshot_dir_prune(dir);
}

void snapshot_dir_close(struct snapshot_dir *dir)
{
    if (dir == NULL) {
        return;
    }
    dir->closing = true;
    while (dir->uses != NULL) { /* their files may be closed later */
        struct snapshot_use *use = dir->uses;
        dir->uses = use->next;
        use->dir = NULL;
    }
    if (!snapshot_dir_is_removing(dir)) {
        free(dir->entries);
        free(dir);
    }
}
