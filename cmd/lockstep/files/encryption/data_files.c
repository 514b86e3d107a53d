#include "cmd/lockstep/files/encryption/data_files.h"

#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>

#include "cmd/files/artifact.h"

static const char *const data_names[] = {"snapshot-0*-0*[0-9a-f]", "entries-0*[0-9a-f]", "*.snap", NULL};
/* The files of a ledger archive, by name and first bytes, since other programs use such names, too. */
static const struct {
    const char *name, *start;
} ledger_files[] = {{"archive.json", "{\"format\":"},
                    {"[0-9]*[0-9].jsonl", "{\"type\":\"segment\""},
                    {"[0-9]*-*.index", "{\"type\":"},
                    {"owner-*.json", "{\"type\":\"owner\""}};
static const char *const ignored_names[] = {"lockstep-scratch", "lost+found", "*.part", "*.part-??????", NULL};

struct search {
    struct storage storage;
    json_t *queue; /* each element is [path, whether it is known to be a file, is_in_datadir] */
    json_t *seen;  /* the visited directories, since symbolic links may lead to one again */
    const char *folder;
    size_t listed;
    bool is_in_datadir; /* in a data directory, or what looks like one: only encrypted files count there */
    bool is_cut;        /* the search is incomplete for lack of memory */
    data_files_each *each;
    void *ctx;
};

static bool matches(const char *const *patterns, const char *name)
{
    while (*patterns != NULL && fnmatch(*patterns, name, 0) != 0) {
        patterns++;
    }
    return *patterns != NULL;
}

static void enqueue(struct search *s, const char *path, size_t len, bool is_file)
{
    json_t *item = json_pack("[o, b, b]", json_stringn_nocheck(path, len), is_file, s->is_in_datadir);

    s->is_cut = json_array_append_new(s->queue, item) != 0 || s->is_cut;
}

static void name_cb(void *ctx, const char *name, uint64_t stamp)
{
    struct search *s = ctx;
    char path[PATH_MAX];

    s->listed++;
    (void)snprintf(path, sizeof path, "%s/%s", s->folder, name + (name[0] == '/'));
    /* A repository has thousands of files with restore points, and each would cost a request. */
    if (!matches(ignored_names, name) && fnmatch("*/points/*.json", path, 0) != 0) {
        enqueue(s, path, strlen(path), stamp != 0);
    }
}

/* True if the file holds Lockstep data. This checks the first bytes, since a single backup may have any name. */
static bool is_data(const struct storage *storage, const char *name)
{
    const char *start = storage->start;
    char id[KEY_ID_DIGITS + 1];
    bool is = cipher_check(&(struct keys){.allows_plain = true}, start, sizeof storage->start, id) != CIPHER_OK ||
              memcmp(start, "LSTPSNAP", 8) == 0 || memcmp(start, "LSTPARCH", 8) == 0 ||
              (start[0] != '{' && matches(data_names, name));

    for (size_t i = 0; !is && i < sizeof ledger_files / sizeof ledger_files[0]; i++) {
        is = fnmatch(ledger_files[i].name, name, 0) == 0 &&
             memcmp(start, ledger_files[i].start, strlen(ledger_files[i].start)) == 0;
    }
    return is;
}

static bool visit_file(struct search *s, const char *path)
{
    const bool ok = storage_check_key(&s->storage, path);
    const enum storage_failure failure = s->storage.failure;

    if (!ok && failure == STORAGE_ABSENT) { /* pruned meanwhile */
        return true;
    }
    const bool was_read = ok || failure == STORAGE_KEY || failure == STORAGE_DAMAGED;
    const bool counts = s->is_in_datadir ? s->storage.key_id[0] != '\0' : is_data(&s->storage, artifact_basename(path));
    return (was_read && !counts) || s->each(s->ctx, &s->storage, path, ok);
}

static bool is_new_directory(struct search *s, const struct stat *st)
{
    char id[48];

    (void)snprintf(id, sizeof id, "%jx:%jx", (uintmax_t)st->st_dev, (uintmax_t)st->st_ino);
    const bool is_new = json_object_get(s->seen, id) == NULL;
    (void)json_object_set_new(s->seen, id, json_true());
    return is_new;
}

/* An object storage need not distinguish files from folders: there, a name with nothing under it is a file. */
static bool visit(struct search *s, const char *path)
{
    const bool is_remote = storage_is_remote(&s->storage);
    struct stat st;

    if (!is_remote && (stat(path, &st) != 0 || S_ISREG(st.st_mode))) {
        return visit_file(s, path);
    }
    if (!is_remote && (!S_ISDIR(st.st_mode) || !is_new_directory(s, &st))) {
        return true;
    }
    s->is_in_datadir = s->is_in_datadir || (!is_remote && artifact_of(path) == ARTIFACT_DATADIR);
    s->folder = path;
    s->listed = 0;
    if (!storage_list(&s->storage, path, name_cb, s)) {
        return s->each(s->ctx, &s->storage, path, false);
    }
    return !is_remote || s->listed > 0 || path[strlen(path) - 1] == '/' || visit_file(s, path);
}

bool data_files_visit(const char *place, data_files_each *each, void *ctx)
{
    struct search s = {.queue = json_array(), .seen = json_object(), .each = each, .ctx = ctx};
    const size_t len = strlen(place);
    bool goes_on = true;

    if (storage_init_absolute(&s.storage, place)) {
        enqueue(&s, place, len - (len > 1 && place[len - 1] == '/'), false);
    } else {
        goes_on = each(ctx, &s.storage, place, false);
    }
    for (size_t i = 0; goes_on && i < json_array_size(s.queue); i++) {
        const json_t *item = json_array_get(s.queue, i);
        s.is_in_datadir = json_is_true(json_array_get(item, 2));
        goes_on = (json_is_true(json_array_get(item, 1)) ? visit_file
                                                         : visit)(&s, json_string_value(json_array_get(item, 0)));
    }
    goes_on = goes_on && (!s.is_cut || each(ctx, &s.storage, place, storage_fail(&s.storage, "out of memory")));
    json_decref(s.queue);
    json_decref(s.seen);
    storage_fini(&s.storage);
    return goes_on;
}
