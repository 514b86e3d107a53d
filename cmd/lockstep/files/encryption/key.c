/* `lockstep key`: makes and rotates the keys of encrypted backups and archives. */
#include <errno.h>
#include <getopt.h>
#include <libgen.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/archive_file.h"
#include "cmd/files/artifact.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/files/encryption/data_files.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/options.h"
#include "cmd/lockstep/table.h"
#include "consensus/env/data_dir.h"
#include "consensus/snapshot/file/snapshot.h"

#define PLAIN "plain"

static const char usage_text[] =
    "Usage: lockstep key ACTION [OPTION]...\n"
    "Make and rotate the keys of encrypted backups and archives.\n"
    "\n"
    "Actions:\n"
    "  new FILE                create a key file, or add a new first key to one\n"
    "  list PLACE...           count the files that need each key\n"
    "  rewrap PLACE...         encrypt all files with the first key, each atomically\n"
    "\n"
    "PLACE is a backup, an archive or a repository, or a directory or s3://BUCKET/PREFIX/\n"
    "with any number of them. Services may keep running.\n"
    "\n"
    "The first key of the key file encrypts, and all keys decrypt. A command that has a\n"
    "key file refuses plain files, unless the key file has the line " KEYS_ALLOW_PLAIN ".\n"
    "\n"
    "Options:\n" KEYS_TEXT "  --json                  print one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  done\n" EXIT_TEXT "  3  list: the key file lacks a key, or does not allow the plain files\n"
    "\n"
    "See also: lockstep backup, and the guide Encrypt backups\n";

struct key_scan {
    struct keys keys;
    bool rewraps, json;
    json_t *counts; /* the number of files for each key id */
    json_int_t found, rewrapped, failed;
    char dir[PATH_MAX];  /* the directory of the last local file that was rewrapped */
    json_t *interrupted; /* its keys name the files in `dir` that have unfinished copies */
};

static int fail(const char *error)
{
    fprintf(stderr, "lockstep key: %s\n", error);
    return EXIT_FAILED;
}

static int new_run(struct key_scan *s, const char *path)
{
    char error[KEYS_ERROR_MAX];

    if (!keys_add(path, error) || !keys_init(&s->keys, path, error)) {
        return fail(error);
    }
    if (s->json) {
        json_print(json_pack("{s:s, s:i}", "id", s->keys.at[0].id, "keys", (int)s->keys.n));
    } else {
        printf("%s: key %s encrypts from now on\nKeep a copy of this file elsewhere: without it, nothing can be "
               "restored.\n",
               path, s->keys.at[0].id);
    }
    return EXIT_OK;
}

static void unfinished_cb(void *interrupted, const char *name, uint64_t stamp)
{
    const char *ending = strrchr(name, '.');

    (void)stamp;
    if (ending != NULL && strncmp(ending + 1, STORAGE_PART, strlen(STORAGE_PART)) == 0) {
        (void)json_object_setn_new_nocheck(interrupted, name, (size_t)(ending - name), json_true());
    }
}

/* Removes the unfinished copies of a file. This lists each directory once, since storage_make_durable reads the whole
 * directory, which is too slow to do for each file of a long log. */
static bool remove_unfinished(struct key_scan *s, struct storage *storage, const char *dir, const char *file)
{
    if (strcmp(dir, s->dir) != 0) {
        (void)snprintf(s->dir, sizeof s->dir, "%s", dir);
        (void)json_object_clear(s->interrupted);
        if (!storage_list(storage, dir, unfinished_cb, s->interrupted)) {
            return false;
        }
    }
    return json_object_get(s->interrupted, artifact_basename(file)) == NULL || storage_make_durable(storage, file);
}

/* Locks an archive's directory, since an archiver without a key would keep appending to a file that has been replaced.
 * `*lock` is -1 if no lock is needed. */
static bool exclude_archiver(struct storage *storage, const char *dir, const char *name, int *lock)
{
    char holder[DATA_DIR_NAME_BYTES];
    uint64_t index, term;
    const bool is_of_archive = archive_name_parse(name, &index) || snapshot_name_parse(name, &index, &term);

    *lock = is_of_archive ? data_dir_lock(dir, DATA_DIR_READ, holder) : -1;
    if (!is_of_archive || *lock >= 0 || errno == ENOENT) {
        return true;
    }
    return errno == EWOULDBLOCK
               ? storage_fail(storage,
                              "lockstep archive (process %s) writes plain files there: restart it with the key file",
                              holder)
               : storage_fail(storage, "can't lock its directory: %s", strerror(errno));
}

/* Rewraps a local file. For a symbolic link, this replaces the link's target. */
static bool rewrap_local(struct key_scan *s, struct storage *storage, const char *file)
{
    char real[PATH_MAX], parent[PATH_MAX];
    int lock;

    file = realpath(file, real) != NULL ? real : file;
    (void)snprintf(parent, sizeof parent, "%s", file);
    const char *dir = dirname(parent);
    const bool ok = exclude_archiver(storage, dir, artifact_basename(file), &lock) &&
                    remove_unfinished(s, storage, dir, file) && storage_rewrap(storage, file);
    if (lock >= 0) {
        (void)close(lock);
    }
    return ok;
}

static bool file_cb(void *ctx, struct storage *storage, const char *file, bool is_readable)
{
    struct key_scan *s = ctx;
    const char *id = storage->key_id[0] != '\0' ? storage->key_id : PLAIN;
    const bool is_counted = is_readable || storage->failure == STORAGE_KEY;
    bool ok = s->rewraps ? is_readable : is_counted;

    s->found++;
    if (ok && s->rewraps && strcmp(id, s->keys.at[0].id) != 0) {
        ok = storage_is_remote(storage) ? storage_rewrap(storage, file) : rewrap_local(s, storage, file);
        if (!ok && storage->failure == STORAGE_ABSENT && !storage_has(storage, file) &&
            storage->failure == STORAGE_ABSENT) {
            return true; /* pruned meanwhile */
        }
        s->rewrapped += ok;
        id = ok ? s->keys.at[0].id : id;
    }
    if (is_counted) {
        (void)json_object_set_new(s->counts, id, json_integer(json_integer_value(json_object_get(s->counts, id)) + 1));
    }
    if (!ok) {
        fprintf(stderr, "lockstep key: %s: %s\n", file, storage->error);
        s->failed++;
    }
    return ok || storage->failure != STORAGE_EXPIRED;
}

/* Prints the result. Returns false if there is a key file that does not open all files. */
static bool key_scan_print(const struct key_scan *s)
{
    struct table table = {.headings = (const char *const[]){"key", "state", "files"}, .n_columns = 3, .n_left = 2};
    json_t *rows = json_array();
    bool opens_all = true;

    for (void *at = json_object_iter(s->counts); at != NULL; at = json_object_iter_next(s->counts, at)) {
        const char *id = json_object_iter_key(at);
        const json_int_t files = json_integer_value(json_object_iter_value(at));
        const struct key *key = keys_find(&s->keys, id);
        const bool is_plain = strcmp(id, PLAIN) == 0, opens = is_plain ? s->keys.allows_plain : key != NULL;
        const char *state = is_plain            ? (opens ? "allowed" : "refused")
                            : !opens            ? "missing"
                            : key == s->keys.at ? "current"
                                                : "old";
        opens_all = opens_all && opens;
        if (s->json) {
            (void)json_array_append_new(rows, json_pack("{s:s, s:s, s:I}", "id", id, "state", state, "files", files));
        } else {
            table_add(&table, "%s", id);
            table_add(&table, "%s", state);
            table_add(&table, "%" JSON_INTEGER_FORMAT, files);
        }
    }
    if (s->json) {
        json_print(json_pack("{s:O, s:I, s:I}", "keys", rows, "rewrapped", s->rewrapped, "failed", s->failed));
    } else if (table.cells != NULL) {
        table_print(&table);
    }
    json_decref(rows);
    return opens_all || s->keys.n == 0;
}

static int key_scan_run(struct key_scan *s, char *const *places, int n)
{
    char error[KEYS_ERROR_MAX];

    if (!keys_init(&s->keys, keys_path(), error)) {
        return fail(error);
    }
    s->counts = json_object();
    s->interrupted = json_object();
    for (unsigned i = 0; i < s->keys.n; i++) {
        (void)json_object_set_new(s->counts, s->keys.at[i].id, json_integer(0));
    }
    for (int i = 0; i < n; i++) {
        s->found = 0;
        (void)data_files_visit(places[i], file_cb, s);
        if (s->found == 0) { /* a mistyped place must not show that a key is no longer needed */
            fprintf(stderr, "lockstep key: %s has no backups or archives: check the name\n", places[i]);
            s->failed++;
        }
    }
    const bool opens_all = key_scan_print(s);
    json_decref(s->counts);
    json_decref(s->interrupted);
    (void)fflush(stdout);
    return s->failed > 0 ? fail("not everything was done: remove no key yet") : opens_all ? EXIT_OK : EXIT_PARTLY;
}

int command_key(int argc, char **argv)
{
    struct key_scan s = {0};
    const struct option_rule rules[] = {KEYS_RULE, {.name = "json", .flag = &s.json}, {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = INT_MAX};
    int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    const int n = argc - optind - 1;
    const bool is_new = strcmp(argv[optind], "new") == 0;
    s.rewraps = strcmp(argv[optind], "rewrap") == 0;
    if (n == 0 || (is_new ? n > 1 : !s.rewraps && strcmp(argv[optind], "list") != 0)) {
        (void)fail("write new FILE, list PLACE or rewrap PLACE (lockstep key --help)");
        return EXIT_USAGE;
    }
    if (s.rewraps && !storage_encrypts()) {
        (void)fail("rewrap needs --" KEYS_OPTION " or " KEYS_VARIABLE);
        return EXIT_USAGE;
    }
    code = is_new ? new_run(&s, argv[optind + 1]) : key_scan_run(&s, argv + optind + 1, n);
    keys_fini(&s.keys);
    return code;
}
