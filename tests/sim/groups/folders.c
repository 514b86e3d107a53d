#include "tests/sim/groups/folders.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/dir_claim.h"
#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/limits/swap.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/small_file.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/groups/system.h"

#define PATH_BYTES 64u

struct folder_entry {
    struct folder_entry *next;
    char folder[PATH_BYTES];
    char name[PATH_BYTES];       /* "": the entry is the folder itself */
    char *text;                  /* of a file */
    struct sim_node *mounted_by; /* of a folder; NULL: its files are on `disk` */
    struct sim_disk disk;
};

static struct folder_entry *find(const char *folder, const char *name)
{
    struct folder_entry *entry = system_process_at(folder)->folders.entries;

    while (entry != NULL && (strcmp(entry->folder, folder) != 0 || strcmp(entry->name, name) != 0)) {
        entry = entry->next;
    }
    errno = ENOENT;
    return entry;
}

static struct folder_entry *find_or_add(const char *folder, const char *name)
{
    struct process *p = system_process_at(folder);
    struct folder_entry *entry = find(folder, name);

    if (entry == NULL) {
        entry = calloc(1, sizeof *entry);
        assert(entry != NULL);
        (void)snprintf(entry->folder, sizeof entry->folder, "%s", folder);
        (void)snprintf(entry->name, sizeof entry->name, "%s", name);
        sim_disk_init(&entry->disk, p->world, p->random, UINT64_MAX, NULL, NULL);
        entry->next = p->folders.entries;
        p->folders.entries = entry;
    }
    return entry;
}

/* NULL stands for any folder, or any name. */
static void remove_all(struct folders *folders, const char *folder, const char *name)
{
    for (struct folder_entry **link = &folders->entries; *link != NULL;) {
        struct folder_entry *entry = *link;
        if ((folder != NULL && strcmp(entry->folder, folder) != 0) ||
            (name != NULL && strcmp(entry->name, name) != 0)) {
            link = &entry->next;
            continue;
        }
        *link = entry->next;
        sim_disk_fini(&entry->disk);
        free(entry->text);
        free(entry);
    }
}

void folders_init(struct folders *folders, struct process *process)
{
    *folders = (struct folders){.process = process};
    (void)snprintf(folders->dir, sizeof folders->dir, "/node-%03u", process->label);
}

void folders_fini(struct folders *folders)
{
    remove_all(folders, NULL, NULL);
}

void folders_wipe(struct folders *folders)
{
    assert(!folders->process->is_up);
    remove_all(folders, NULL, NULL);
}

bool folders_may_change(struct folders *folders)
{
    if (!process_is_dead(folders->process) && folders->fuse > 0 && --folders->fuse == 0) {
        sim_world_log(folders->process->world, "node %u crashes before a change of its folders",
                      folders->process->label);
        folders->has_burned = true;
    }
    return !process_is_dead(folders->process);
}

static bool may_change(const char *path)
{
    return folders_may_change(&system_process_at(path)->folders);
}

struct sim_disk *folders_disk(const char *path)
{
    struct folder_entry *folder = find_or_add(path, "");

    return folder->mounted_by != NULL ? &folder->mounted_by->disk : &folder->disk;
}

/* A node that has had no folder keeps its disk: a test may have prepared it. */
void folders_mount(struct sim_node *node, const char *path)
{
    const bool exists = find(path, "") != NULL;
    struct folder_entry *folder = find_or_add(path, "");
    bool had_other = false;

    if (folder->mounted_by == node) {
        return;
    }
    assert(folder->mounted_by == NULL);
    for (struct folder_entry *other = system_process_at(path)->folders.entries; other != NULL; other = other->next) {
        if (other->mounted_by == node) {
            sim_disk_copy(&other->disk, &node->disk);
            other->mounted_by = NULL;
            had_other = true;
        }
    }
    if (exists || had_other) {
        sim_disk_copy(&node->disk, &folder->disk);
    }
    folder->mounted_by = node;
}

/* --- cmd/lockstepd/node/dir_claim.h and folder.h ------------------------------------------------------------------ */

enum start_error dir_claim(const char *path, struct log *log, int *lock_fd)
{
    (void)path, (void)log;
    *lock_fd = -1;
    return START_OK;
}

void dir_release(int lock_fd)
{
    (void)lock_fd;
}

bool folder_make(const char *path)
{
    if (may_change(path)) {
        (void)find_or_add(path, "");
    }
    return true;
}

bool folder_remove(const char *path)
{
    if (may_change(path)) {
        remove_all(&system_process_at(path)->folders, path, NULL);
    }
    return true;
}

unsigned folder_groups(const char *path, unsigned numbers[DATA_DIR_GROUPS_MAX])
{
    unsigned n = 0;

    for (unsigned number = 1; number <= DATA_DIR_GROUPS_MAX; number++) {
        char name[DATA_DIR_NAME_BYTES], folder[PATH_BYTES];
        data_dir_group_name(number, name);
        (void)snprintf(folder, sizeof folder, "%s/%s", path, name);
        if (find(folder, "") != NULL) {
            numbers[n++] = number;
        }
    }
    return n;
}

void folder_read_record(const char *path, const char *name, void *record, size_t bytes)
{
    const struct folder_entry *file = find(path, name);

    if (file != NULL) {
        memcpy(record, file->text, bytes);
    } else {
        memset(record, 0, bytes);
    }
}

bool folder_write_record(const char *path, const char *name, const void *record, size_t bytes)
{
    struct folder_entry *file = find_or_add(path, name);

    file->text = file->text != NULL ? file->text : malloc(bytes);
    assert(file->text != NULL);
    memcpy(file->text, record, bytes);
    return true;
}

/* The apply mark is in the sim_node instead (sim_fsm.c). */
void *folder_map_record(const char *path, const char *name, size_t bytes)
{
    (void)path, (void)name, (void)bytes;
    return NULL;
}

/* --- cmd/lockstepd/node/limits/swap.h: memory is only counted, so no file is needed ----------------------------- */

void swap_start(const struct swap_config *config)
{
    (void)config;
}

void swap_stop(void)
{
}

struct swap_stats swap_stats(void)
{
    return (struct swap_stats){0};
}

const char *swap_why_blocked(uint64_t bytes)
{
    (void)bytes;
    return NULL;
}

/* --- cmd/lockstepd/util/disk_work.h ------------------------------------------------------------------------------- */

void disk_work_queue(uv_loop_t *loop, struct disk_work *work, uv_work_cb run, uv_after_work_cb done)
{
    (void)loop, (void)work, (void)run, (void)done;
    abort(); /* nothing that is simulated uses libuv's thread pool */
}

int disk_work_write(bool (*write)(const char *dir, const char *name, const void *bytes, size_t len), const char *dir,
                    const char *name, const void *bytes, size_t len)
{
    return write(dir, name, bytes, len) ? 0 : EIO;
}

bool disk_work_drain(unsigned wait_ms)
{
    (void)wait_ms;
    return true;
}

struct disk_space disk_work_space(const char *dir)
{
    (void)dir;
    return (struct disk_space){0};
}

uint64_t disk_work_late_failures(int *error)
{
    *error = 0;
    return 0;
}

/* --- cmd/lockstepd/util/small_file.h ------------------------------------------------------------------------------ */

bool small_file_exists(const char *dir, const char *name)
{
    return find(dir, name) != NULL;
}

FILE *small_file_open(const char *dir, const char *name)
{
    const struct folder_entry *file = find(dir, name);

    errno = ENOENT;
    return file != NULL ? fmemopen(file->text, strlen(file->text), "r") : NULL;
}

bool small_file_read(const char *dir, const char *name, char *text, size_t size)
{
    const struct folder_entry *file = find(dir, name);

    return file != NULL && snprintf(text, size, "%s", file->text) >= 0;
}

bool small_file_write(const char *dir, const char *name, const char *text)
{
    if (may_change(dir)) {
        struct folder_entry *file = find_or_add(dir, name);
        free(file->text);
        file->text = strdup(text);
        assert(file->text != NULL);
    }
    return true;
}

bool small_file_replace(const char *dir, const char *name, const char *text)
{
    return small_file_write(dir, name, text);
}

bool small_file_overwrite(const char *dir, const char *name, const char *text)
{
    return small_file_write(dir, name, text);
}

bool small_file_remove(const char *dir, const char *name)
{
    if (may_change(dir)) {
        remove_all(&system_process_at(dir)->folders, dir, name);
    }
    return true;
}
