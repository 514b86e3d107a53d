/* `lockstep verify`: checks the files of a stopped node, backups and archives. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/files/archive_file.h"
#include "cmd/files/artifact.h"
#include "cmd/files/restored_dir.h"
#include "cmd/files/spill.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/dataset.h"
#include "cmd/files/entries.h"
#include "cmd/files/mirror_file.h"
#include "cmd/lockstep/options.h"
#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/sources/source.h"
#include "cmd/lockstep/repository/check.h"
#include "cmd/lockstep/repository/repository.h"
#include "consensus/env/data_dir.h"
#include "consensus/members/configuration.h"
#include "consensus/replica.h"
#include "consensus/wal/damage/checkpoint.h"
#include "store/slots.h"

static const char usage_text[] =
    "Usage: lockstep verify [OPTION]... PATH...\n"
    "Check the files of a stopped node, backups and archives.\n"
    "\n"
    "Checks every checksum and that no log entry is missing, then loads the data and\n"
    "compares its digest. Changes nothing. PATH is a data directory, a backup (also\n"
    "s3://BUCKET/NAME), an archive, a repository of lockstep autobackup, or a single\n"
    "file of one of these. For a repository, an archive or a backup of several files in\n"
    "object storage, write s3://BUCKET/NAME/ with the last slash.\n"
    "\n"
    "  --group N  check folder group-N, if a data directory has several groups\n"
    "  --quick    don't load the data: needs little memory\n" KEYS_TEXT_AT(
        "             ") "  --json     print one JSON object\n"
                         "  --help     show this help\n"
                         "\n"
                         "Results:\n"
                         "  ok          good\n"
                         "  torn        a crash cut the last write short; nothing acknowledged is missing\n"
                         "  gap         log entries are missing that only a later backup covers\n"
                         "  absent      there is no such file\n"
                         "  unreadable  it can't be read, for lack of permission, memory or its key,\n"
                         "              or because a newer version wrote it\n"
                         "  in-use      a running node uses it\n"
                         "  unknown     not a file of Lockstep, or its beginning is destroyed\n"
                         "  damaged     the message says what is wrong\n"
                         "\n"
                         "Exit codes:\n"
                         "  0  everything is ok\n"
                         "  1  something is damaged or unknown\n"
                         "  2  wrong command line\n"
                         "  3  torn or gap\n"
                         "  4  nothing is damaged, but not everything could be checked\n";

/* In ascending order: the worst result decides the exit code. */
enum result {
    RESULT_OK,
    RESULT_TORN,
    RESULT_GAP,
    RESULT_ABSENT,
    RESULT_UNREADABLE,
    RESULT_IN_USE,
    RESULT_UNKNOWN,
    RESULT_DAMAGED
};

struct verify {
    bool quick, json;
    uint32_t group;
    json_t *rows;
    enum result worst;
    /* The set whose member is being checked, or NULL. */
    const struct backup_set *set;
    unsigned member;
    const struct source *source; /* the source that is being checked, or NULL */
};

static void row(struct verify *v, enum result result, enum artifact kind, const char *path, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
static void row(struct verify *v, enum result result, enum artifact kind, const char *path, const char *format, ...)
{
    static const char *const names[] = {"ok", "torn", "gap", "absent", "unreadable", "in-use", "unknown", "damaged"};
    char text[1600], shown[PATH_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    snprintf(shown, sizeof shown, "%s", path);
    source_reword(v->source, shown, sizeof shown);
    source_reword(v->source, text, sizeof text);
    v->worst = result > v->worst ? result : v->worst;
    if (v->json) {
        json_array_append_new(v->rows, json_pack("{s:s, s:s, s:s, s:s}", "path", shown, "kind", artifact_name(kind),
                                                 "result", names[result], "detail", text));
    } else {
        printf("%-10s  %-14s  %s: %s\n", names[result], artifact_name(kind), shown, text);
        (void)fflush(stdout);
    }
}

static enum result result_of_dataset(const struct dataset *dataset)
{
    return dataset->status == SNAPSHOT_NO_MEMORY || dataset->status == SNAPSHOT_VERSION ? RESULT_UNREADABLE
                                                                                        : RESULT_DAMAGED;
}

/* Classifies an error in reading entries. A single segment from a newer version gives the same error as an archive file
 * from one. */
static enum result result_of_entries(const struct entries *entries)
{
    return entries->no_memory || archive_error_is_newer(entries->error) ? RESULT_UNREADABLE : RESULT_DAMAGED;
}

/* --- Snapshots --------------------------------------------------------------------------------------------------- */

/* Formats the remark that a snapshot holds only one shard's slots. */
static void part_format(char *text, size_t size, const struct store *store)
{
    unsigned owned = 0;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        owned += state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN;
    }
    snprintf(text, size, "; ONE SHARD ONLY, with %u of the %u slots", owned, KEY_SLOTS);
}

static bool snapshot_check(struct verify *v, struct dataset *dataset, struct env *env, const char *name,
                           const char *path)
{
    const bool good = dataset_read(dataset, env, name, v->quick ? DATASET_BLOCKS : DATASET_LOADED, NULL);
    if (!good) {
        row(v, result_of_dataset(dataset), ARTIFACT_SNAPSHOT, path, "%s", dataset->error);
        return false;
    }
    char keys[48] = "", part[64] = "", error[S3_ERROR_MAX];
    if (v->set != NULL && !backup_set_names(v->set, v->member, &dataset->meta, error)) {
        row(v, RESULT_DAMAGED, ARTIFACT_SNAPSHOT, path, "%s", error);
        return false;
    }
    if (dataset->store != NULL) {
        snprintf(keys, sizeof keys, ", %" PRIu64 " keys", store_keys(dataset->store));
    }
    if (dataset->store != NULL && (v->set == NULL || !v->set->is_sharded) && store_is_sharded(dataset->store)) {
        part_format(part, sizeof part, dataset->store);
    }
    row(v, RESULT_OK, ARTIFACT_SNAPSHOT, path,
        "index %" PRIu64 ", term %" PRIu64 ", revision %" PRIu64 "%s, %" PRIu64 " bytes, digest %016" PRIx64 "%s",
        dataset->meta.index, dataset->meta.term, dataset->meta.revision, keys, dataset->end.file_bytes,
        dataset->end.digest, v->quick ? " (as noted, not loaded)" : part);
    return true;
}

static void snapshot_file(struct verify *v, const char *path)
{
    const struct file_env_config config = {.file = path, .mode = FILE_ENV_FROZEN};
    char error[FILE_ENV_ERROR_MAX], name[SNAPSHOT_NAME_BYTES];
    struct env *env = file_env_new(&config, error);
    struct dataset dataset;
    if (env == NULL) {
        row(v, RESULT_UNREADABLE, ARTIFACT_SNAPSHOT, path, "%s", error);
        return;
    }
    snprintf(name, sizeof name, "%s", artifact_basename(path));
    (void)snapshot_check(v, &dataset, env, name, path);
    dataset_fini(&dataset);
    file_env_free(env);
}

/* --- Entries ----------------------------------------------------------------------------------------------------- */

struct walk {
    uint64_t first, last, n, bytes, term;
    uint64_t replayed; /* entries applied to the dataset */
};

/* Checks one entry. Unless the result is RESULT_OK, `why` explains it. */
static enum result entry_verify(const struct wal_entry *entry, char why[200])
{
    struct configuration_settings settings;
    if (entry->type == WAL_COMMAND) {
        const enum store_status status = store_entry_check(entry->data, entry->len);
        if (status != STORE_OK) {
            snprintf(why, 200, "entry %" PRIu64 " %s", entry->index,
                     status == STORE_VERSION ? "was written by a newer version: use that version"
                                             : "makes no sense, although its checksum is right: report this");
            return status == STORE_VERSION ? RESULT_UNREADABLE : RESULT_DAMAGED;
        }
    } else if (entry->type == WAL_CHANGE &&
               !configuration_check(entry->data, entry->len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &settings)) {
        snprintf(why, 200, "the configuration at entry %" PRIu64 " can't be read: use the version that wrote it",
                 entry->index);
        return RESULT_UNREADABLE;
    }
    return RESULT_OK;
}

/* Checks all entries, and applies those that follow `dataset` (may be NULL). Calls `passed` after each applied entry,
 * to compare snapshots. Returns false if it has reported a problem. */
static bool walk_entries(struct verify *v, struct entries *entries, enum artifact kind, const char *path,
                         struct walk *walk, struct dataset *dataset,
                         bool (*passed)(void *ctx, const struct dataset *dataset), void *ctx)
{
    struct wal_entry entry;
    enum entries_state state;
    char why[200];
    while ((state = entries_next(entries, &entry)) == ENTRIES_MORE || state == ENTRIES_GAP) {
        if (state == ENTRIES_GAP) {
            row(v, RESULT_GAP, kind, path, "%s", entries->error);
            dataset = NULL; /* the entries after the gap need a later backup */
            continue;
        }
        const enum result result = entry_verify(&entry, why);
        if (result != RESULT_OK) {
            row(v, result, kind, path, "%s", why);
            return false;
        }
        walk->first = walk->n == 0 ? entry.index : walk->first;
        walk->last = entry.index;
        walk->term = entry.term;
        walk->bytes += entry.len;
        walk->n++;
        if (dataset == NULL || entry.index <= dataset->meta.index) {
            continue;
        }
        if (!dataset_apply(dataset, &entry)) {
            row(v, result_of_dataset(dataset), kind, path, "%s", dataset->error);
            return false;
        }
        walk->replayed++;
        if (passed != NULL && !passed(ctx, dataset)) {
            return false;
        }
    }
    if (state == ENTRIES_TORN) {
        row(v, RESULT_TORN, kind, path, "%s", entries->error);
    } else if (state == ENTRIES_FAILED) {
        row(v, result_of_entries(entries), kind, path, "%s", entries->error);
    }
    return state != ENTRIES_FAILED;
}

static void walk_row(struct verify *v, enum artifact kind, const char *path, const struct walk *walk, const char *more)
{
    if (walk->n == 0) {
        row(v, RESULT_OK, kind, path, "no entries%s", more);
    } else {
        row(v, RESULT_OK, kind, path,
            "entries %" PRIu64 " to %" PRIu64 ", %" PRIu64 " bytes of data, last term %" PRIu64 "%s", walk->first,
            walk->last, walk->bytes, walk->term, more);
    }
}

static void single_file(struct verify *v, enum artifact kind, const char *path)
{
    struct entries entries;
    struct walk walk = {0};
    const bool opened =
        kind == ARTIFACT_SEGMENT ? entries_open_segment(&entries, path) : entries_open_archive_file(&entries, path);
    if (!opened) {
        row(v, result_of_entries(&entries), kind, path, "%s", entries.error);
    } else if (walk_entries(v, &entries, kind, path, &walk, NULL, NULL, NULL)) {
        walk_row(v, kind, path, &walk,
                 kind == ARTIFACT_SEGMENT ? "; to see whether more is missing, verify the whole directory" : "");
    }
    entries_close(&entries);
}

/* --- Comparing snapshots with the log ---------------------------------------------------------------------------- */

#define SNAPSHOTS_MAX 1024

struct known {
    struct {
        uint64_t index, term, digest;
        uint32_t formula; /* the digest's formula; digests of different formulas can't be compared */
    } at[SNAPSHOTS_MAX];  /* the intact snapshots, in ascending order */
    unsigned n, compared;
    uint64_t newer_index, newer_term; /* the end of the last snapshot from a newer version, or 0 */
    struct verify *v;
    const char *path;
};

/* Compares the data with the snapshot that ends with the same entry, if there is one. */
static bool passed_cb(void *ctx, const struct dataset *dataset)
{
    struct known *known = ctx;
    for (unsigned i = 0; i < known->n; i++) {
        if (known->at[i].index != dataset->meta.index || known->at[i].formula != STORE_DIGEST_FORMULA) {
            continue;
        }
        if (known->at[i].digest != store_digest(dataset->store)) {
            row(known->v, RESULT_DAMAGED, ARTIFACT_SNAPSHOT, known->path,
                "the snapshot up to entry %" PRIu64 " has digest %016" PRIx64 ", but the log leads to %016" PRIx64
                " there: the node had bad memory when it wrote one of them; replace it",
                dataset->meta.index, known->at[i].digest, store_digest(dataset->store));
            return false;
        }
        known->compared++;
    }
    return true;
}

/* Records a snapshot that is unreadable only because of its version. It still explains why the log begins after it. */
static void known_add_failed(struct known *known, const struct dataset *dataset, uint64_t index, uint64_t term)
{
    if (dataset->status == SNAPSHOT_VERSION && index > known->newer_index) {
        known->newer_index = index;
        known->newer_term = term;
    }
}

static void known_add(struct known *known, const struct dataset *dataset)
{
    if (known->n < SNAPSHOTS_MAX) {
        known->at[known->n].index = dataset->meta.index;
        known->at[known->n].term = dataset->meta.term;
        known->at[known->n].digest = dataset->end.digest;
        known->at[known->n].formula = dataset->meta.digest_formula;
        known->n++;
    }
}

/* Loads the oldest good snapshot that the entries continue, or begins without data at entry 1. Returns false if neither
 * is possible. */
static bool replay_base(struct verify *v, struct dataset *dataset, struct env *env, const struct known *known,
                        uint64_t first)
{
    char name[SNAPSHOT_NAME_BYTES];
    if (v->quick) {
        return false;
    }
    if (first == 1) {
        return dataset_empty(dataset);
    }
    for (unsigned i = 0; i < known->n; i++) {
        if (known->at[i].index + 1 < first) {
            continue;
        }
        snapshot_name_format(name, known->at[i].index, known->at[i].term, "");
        return dataset_read(dataset, env, name, DATASET_LOADED, NULL);
    }
    return false;
}

/* Checks all entries, applies them to the data, and reports the result. */
static void replayed_walk(struct verify *v, struct entries *entries, enum artifact kind, const char *path,
                          struct env *env, struct known *known, uint64_t first)
{
    struct dataset dataset = {0};
    struct walk walk = {0};
    char more[200] = "";
    const bool replay = replay_base(v, &dataset, env, known, first);
    const uint64_t from = dataset.meta.index;
    if (walk_entries(v, entries, kind, path, &walk, replay ? &dataset : NULL, passed_cb, known)) {
        if (replay) {
            char part[64] = "";
            if (kind == ARTIFACT_ENTRIES && store_is_sharded(dataset.store)) {
                part_format(part, sizeof part, dataset.store);
            }
            snprintf(more, sizeof more,
                     "; replayed from %" PRIu64 ": revision %" PRIu64 ", digest %016" PRIx64
                     " (%u snapshots compared)%s",
                     from, store_revision(dataset.store), store_digest(dataset.store), known->compared, part);
        }
        walk_row(v, kind, path, &walk, more);
    }
    dataset_fini(&dataset);
}

/* --- Directories ------------------------------------------------------------------------------------------------- */

static const char *join(char out[4200], const char *dir, const char *name)
{
    snprintf(out, 4200, "%.4000s/%s", dir, name);
    return out;
}

static void slots_row(struct verify *v, const struct datadir *d, const char *path)
{
    char file[4200];
    (void)join(file, path, "state");
    if (d->slots_status != SLOTS_OK) {
        row(v, d->slots_status == SLOTS_VERSION ? RESULT_UNREADABLE : RESULT_DAMAGED, ARTIFACT_SLOTS, file, "%s",
            d->slots_error);
        return;
    }
    /* A note reports a slot that was repaired from the other one. Snapshots get rows of their own. */
    if (d->notes[0] != '\0' && strncmp(d->notes, "snapshot: ", strlen("snapshot: ")) != 0) {
        row(v, RESULT_DAMAGED, ARTIFACT_SLOTS, file, "%.*s", (int)strcspn(d->notes, "\n"), d->notes);
        return;
    }
    row(v, RESULT_OK, ARTIFACT_SLOTS, file, "node %" PRIu64 ", term %" PRIu64 ", vote %" PRIu64 ", %" PRIu64 " starts",
        d->state.id, d->state.term, d->state.vote, d->state.starts);
}

/* Checks the file `nodes` (docs/internals/FORMATS.md, section Known nodes) by the checksum in its last line. */
static void nodes_row(struct verify *v, const char *file)
{
    char text[16384];
    uint64_t sum;
    FILE *f = fopen(file, "re");
    if (f == NULL) {
        if (errno != ENOENT) {
            row(v, RESULT_UNREADABLE, ARTIFACT_NODES, file, "%s", strerror(errno));
        }
        return; /* the node has met no others yet */
    }
    text[fread(text, 1, sizeof text - 1, f)] = '\0';
    (void)fclose(f);
    const char *end = strstr(text, "\nend ");
    if (end == NULL || sscanf(end, "\nend %16" SCNx64, &sum) != 1 ||
        XXH3_64bits(text, (size_t)(end + 1 - text)) != sum) {
        row(v, RESULT_DAMAGED, ARTIFACT_NODES, file,
            "its checksum is wrong. At its next start the node restores it from mirror-nodes. Without that file it "
            "does not start: if no other node has lost its data since this one ran, delete `nodes`. Otherwise replace "
            "this node");
        return;
    }
    unsigned n = 0;
    for (const char *at = text; (at = strstr(at, "\nnode ")) != NULL; at++) {
        n++;
    }
    row(v, RESULT_OK, ARTIFACT_NODES, file, "%u nodes", n);
}

/* Checks a mirrored file. It gets a row only if something is wrong, or if `is_named`. */
static void mirror_row(struct verify *v, const char *dir, const struct mirrored_file *file, bool is_named)
{
    char name[64], mirror[4200], own[4200];

    (void)snprintf(name, sizeof name, MIRROR_PREFIX "%s", file->name);
    (void)join(mirror, dir, name);
    const enum mirror_pair pair = mirror_pair_inspect(dir, file);
    if (pair == MIRROR_PAIR_UNREADABLE || pair == MIRROR_PAIR_NEWER) {
        row(v, RESULT_UNREADABLE, ARTIFACT_MIRROR, mirror, "%s",
            pair == MIRROR_PAIR_NEWER ? "a newer version wrote it: use that version" : strerror(errno));
    } else if (pair == MIRROR_PAIR_BAD_MIRROR) {
        row(v, RESULT_DAMAGED, ARTIFACT_MIRROR, mirror,
            "its checksum is wrong. Start the node: it writes the file anew");
    } else if (pair == MIRROR_PAIR_BAD_FILE) {
        row(v, RESULT_DAMAGED, ARTIFACT_MIRROR, join(own, dir, file->name),
            "it is missing, or differs from %s. Start the node: it restores the file", name);
    } else if (is_named) {
        row(v, RESULT_OK, ARTIFACT_MIRROR, mirror, "of the file `%s`", file->name);
    }
}

static void mirrors_rows(struct verify *v, const char *dir)
{
    for (unsigned i = 0; i < MIRRORED_FILES; i++) {
        mirror_row(v, dir, &mirrored_files[i], false);
    }
}

static void checkpoint_row(struct verify *v, const struct datadir *d, const char *file, bool is_named)
{
    uint8_t block[ENV_BLOCK] = {0};
    struct wal_end end;
    FILE *f = fopen(file, "re");

    if (f == NULL && errno != ENOENT) {
        row(v, RESULT_UNREADABLE, ARTIFACT_CHECKPOINT, file, "%s", strerror(errno));
        return;
    }
    const bool is_read = f != NULL && fread(block, sizeof block, 1, f) == 1;
    if (!is_read || !checkpoint_decode(block, d->state.incarnation, &end)) {
        row(v, RESULT_DAMAGED, ARTIFACT_CHECKPOINT, file,
            "it is missing, damaged or of another node. Start the node: it writes the file anew");
    } else if (is_named) {
        row(v, RESULT_OK, ARTIFACT_CHECKPOINT, file, "the log was durable up to entry %" PRIu64, end.last.index);
    }
    if (f != NULL) {
        (void)fclose(f);
    }
}

/* Checks all snapshots, oldest first. */
static void snapshots_rows(struct verify *v, struct datadir *d, const char *path, struct known *known)
{
    size_t n = 0;
    while (snapshot_dir_at(d->snapshots, n) != NULL) {
        n++;
    }
    for (size_t i = n; i-- > 0;) {
        const struct snapshot_info *info = snapshot_dir_at(d->snapshots, i);
        char name[SNAPSHOT_NAME_BYTES], file[4200];
        struct dataset dataset;
        snapshot_name_format(name, info->index, info->term, "");
        if (snapshot_check(v, &dataset, d->env, name, join(file, path, name))) {
            known_add(known, &dataset);
            if (d->slots_status == SLOTS_OK &&
                memcmp(dataset.meta.cluster, d->state.cluster, sizeof d->state.cluster) != 0) {
                row(v, RESULT_DAMAGED, ARTIFACT_SNAPSHOT, file, "it is of another cluster than the file `state`");
            }
        } else {
            known_add_failed(known, &dataset, info->index, info->term);
            if (dataset.status == SNAPSHOT_DAMAGED) {
                snapshot_dir_mark_bad(d->snapshots, info->index, info->term, dataset.status);
            }
        }
        dataset_fini(&dataset);
    }
}

static const char *repair_advice(const struct datadir *d, const struct salvage *salvage)
{
    if (d->slots_status != SLOTS_OK) {
        return "Without the file `state` the node can't repair this: replace the node";
    }
    if (salvage->lost_last == 0) {
        return "Start the node: it repairs its log";
    }
    return d->has_peers ? "Start the node, and all others: it fetches these entries from them"
                        : "No other node has a copy: restore a backup, or get the data before the damage with "
                          "`lockstep recover --accept-data-loss`";
}

/* `error` says what is wrong with the log after the snapshot at `base`. */
static void damaged_log_row(struct verify *v, struct datadir *d, const char *file, struct log_position base,
                            const char *error)
{
    char loss[SALVAGE_LOSS_BYTES] = "nothing is lost";
    struct salvage salvage;

    if (salvage_open(&salvage, d, base) != WAL_OK) {
        row(v, RESULT_DAMAGED, ARTIFACT_SEGMENT, file, "%s", error);
    } else {
        if (salvage.lost_last != 0) {
            salvage_format_loss(loss, salvage.last.index, salvage.lost_last);
        }
        row(v, RESULT_DAMAGED, ARTIFACT_SEGMENT, file,
            "%s. The data is intact up to entry %" PRIu64 " of term %" PRIu64 ", and %s here. %s", error,
            salvage.last.index, salvage.last.term, loss, repair_advice(d, &salvage));
    }
    salvage_close(&salvage);
}

static void log_rows(struct verify *v, struct datadir *d, const char *path, struct known *known)
{
    char error[DATADIR_ERROR_MAX], file[4200];
    const bool fresh = d->slots_status == SLOTS_EMPTY || (d->slots_status == SLOTS_OK && d->state.starts == 0);
    const bool is_last_good = known->n > 0 && known->at[known->n - 1].index > known->newer_index;
    const uint64_t index = is_last_good ? known->at[known->n - 1].index : known->newer_index;
    const uint64_t term = is_last_good ? known->at[known->n - 1].term : known->newer_term;
    (void)join(file, path, "wal-*");
    if (d->wal_files == 0 && fresh && !datadir_is_repairing(d)) {
        row(v, RESULT_OK, ARTIFACT_SEGMENT, file, "there is no log yet");
        return;
    }
    d->notes[0] = '\0';
    const enum wal_status status = datadir_open_wal(d, index, term, error);
    if (status == WAL_CORRUPT) {
        damaged_log_row(v, d, file, (struct log_position){term, index}, error);
        return;
    }
    if (status != WAL_OK) {
        row(v, status == WAL_NO_MEMORY || status == WAL_VERSION ? RESULT_UNREADABLE : RESULT_DAMAGED, ARTIFACT_SEGMENT,
            file, "%s", error);
        return;
    }
    if (d->notes[0] != '\0') {
        row(v, RESULT_OK, ARTIFACT_SEGMENT, file, "note: %.*s", (int)strcspn(d->notes, "\n"), d->notes);
    }
    if (d->slots_status == SLOTS_OK && wal_last(d->wal) >= wal_first(d->wal) &&
        wal_term_of(d->wal, wal_last(d->wal)) > d->state.term) {
        row(v, RESULT_DAMAGED, ARTIFACT_SEGMENT, file,
            "the last term %" PRIu64 " is above that of the file `state`, %" PRIu64
            ": the file is older than the log. Replace this node",
            wal_term_of(d->wal, wal_last(d->wal)), d->state.term);
    }
    struct entries entries;
    entries_open_log(&entries, d, 0);
    replayed_walk(v, &entries, ARTIFACT_SEGMENT, file, d->env, known, wal_first(d->wal));
    entries_close(&entries);
}

static void data_directory(struct verify *v, const char *path)
{
    struct datadir d = {0};
    char error[DATADIR_ERROR_MAX] = "out of memory", file[4200];
    struct known *known = calloc(1, sizeof *known);
    if (known == NULL || !datadir_open(&d, path, error)) {
        row(v, d.in_use ? RESULT_IN_USE : RESULT_UNREADABLE, ARTIFACT_DATADIR, path, "%s", error);
        free(known);
        return;
    }
    known->v = v;
    known->path = path;
    slots_row(v, &d, path);
    nodes_row(v, join(file, path, "nodes"));
    mirrors_rows(v, path);
    for (unsigned i = 0; i < CHECKPOINT_FILES && d.state.is_checked; i++) {
        checkpoint_row(v, &d, join(file, path, checkpoint_name(i)), false);
    }
    snapshots_rows(v, &d, path, known);
    log_rows(v, &d, path, known);
    datadir_close(&d);
    free(known);
}

struct archive_list {
    struct verify *v;
    struct known *known;
    struct env *env;
    const char *path;
};

static void archive_base_cb(void *ctx, const char *name, uint64_t size)
{
    struct archive_list *list = ctx;
    uint64_t index, term;
    char file[4200];
    struct dataset dataset;
    (void)size;
    if (!snapshot_name_parse(name, &index, &term)) {
        return;
    }
    if (snapshot_check(list->v, &dataset, list->env, name, join(file, list->path, name))) {
        known_add(list->known, &dataset);
    } else {
        known_add_failed(list->known, &dataset, index, term);
    }
    dataset_fini(&dataset);
}

static void archive_directory(struct verify *v, const char *path)
{
    const struct file_env_config config = {.dir = path, .mode = FILE_ENV_FROZEN};
    char error[FILE_ENV_ERROR_MAX];
    struct known *known = calloc(1, sizeof *known);
    struct env *env = file_env_new(&config, error);
    struct entries entries = {0};
    if (known == NULL || env == NULL) {
        row(v, RESULT_UNREADABLE, ARTIFACT_ARCHIVE, path, "%s", known == NULL ? "out of memory" : error);
    } else {
        struct archive_list list = {v, known, env, path};
        known->v = v;
        known->path = path;
        (void)env->ops->list(env, archive_base_cb, &list);
        qsort(known->at, known->n, sizeof known->at[0], index_compare);
        if (known->n == 0 && known->newer_index == 0) {
            row(v, RESULT_DAMAGED, ARTIFACT_ARCHIVE, path,
                "it has no good base backup: nothing can be restored from it; run `lockstep archive` on it again");
        }
        if (!entries_open_archive(&entries, path, 0)) {
            row(v, RESULT_DAMAGED, ARTIFACT_ENTRIES, path, "%s", entries.error);
        } else if (entries.n_firsts > 0) {
            replayed_walk(v, &entries, ARTIFACT_ENTRIES, path, env, known, entries.firsts[0]);
        }
        entries_close(&entries);
    }
    file_env_free(env);
    free(known);
}

/* --- The command ------------------------------------------------------------------------------------------------- */

static const char *dir_of(char dir[4096], const char *path)
{
    const size_t len = (size_t)(artifact_basename(path) - path);

    snprintf(dir, 4096, "%.*s", len > 1 ? (int)len - 1 : (int)len, path);
    return len > 0 ? dir : ".";
}

/* Checks a checkpoint through its directory, since the file `state` says which node it must belong to. */
static void checkpoint_file(struct verify *v, const char *path)
{
    char dir[4096], error[DATADIR_ERROR_MAX];
    struct datadir d;

    if (!datadir_open(&d, dir_of(dir, path), error)) {
        row(v, d.in_use ? RESULT_IN_USE : RESULT_UNREADABLE, ARTIFACT_CHECKPOINT, path, "%s", error);
        return;
    }
    if (d.slots_status == SLOTS_OK) {
        checkpoint_row(v, &d, path, true);
    } else {
        row(v, RESULT_UNREADABLE, ARTIFACT_CHECKPOINT, path, "it can't be checked without a good file `state`");
    }
    datadir_close(&d);
}

/* The file `state` is read through its directory. */
static void slots_file(struct verify *v, const char *path)
{
    char buffer[4096], error[DATADIR_ERROR_MAX];
    const char *dir = dir_of(buffer, path);
    struct datadir d;
    if (data_dir_is_marked(dir)) {
        row(v, RESULT_OK, ARTIFACT_SLOTS, path, "no slots: it keeps versions without groups from using the directory");
    } else if (strcmp(artifact_basename(path), "state") != 0) {
        row(v, RESULT_DAMAGED, ARTIFACT_SLOTS, path, "it was renamed: its name must be `state`");
    } else if (!datadir_open(&d, dir, error)) {
        row(v, d.in_use ? RESULT_IN_USE : RESULT_UNREADABLE, ARTIFACT_SLOTS, path, "%s", error);
    } else {
        slots_row(v, &d, dir);
        datadir_close(&d);
    }
}

static void verify_local(struct verify *v, const char *given)
{
    char path[DATADIR_PATH_MAX], error[DATADIR_ERROR_MAX], dir[4096];
    if (restored_dir_is_unfinished(given)) {
        row(v, RESULT_DAMAGED, ARTIFACT_DATADIR, given, RESTORED_UNFINISHED);
        return;
    }
    if (!datadir_folder(given, v->group, path, error)) {
        row(v, RESULT_UNREADABLE, ARTIFACT_DATADIR, given, "%s", error);
        return;
    }
    const enum artifact kind = artifact_of(path);
    switch (kind) {
    case ARTIFACT_NONE:
        row(v, errno == ENOENT || errno == ENOTDIR ? RESULT_ABSENT : RESULT_UNREADABLE, kind, path, "%s",
            strerror(errno));
        break;
    case ARTIFACT_UNKNOWN:
        row(v, RESULT_UNKNOWN, kind, path, "it is not a %s, or its beginning is destroyed",
            storage_name_is_remote(v->source->name) ? "backup" : "file of Lockstep");
        break;
    case ARTIFACT_DATADIR:
        data_directory(v, path);
        if (strcmp(given, path) != 0) {
            mirrors_rows(v, given);
        }
        break;
    case ARTIFACT_ARCHIVE:
        archive_directory(v, path);
        break;
    case ARTIFACT_SNAPSHOT:
        snapshot_file(v, path);
        break;
    case ARTIFACT_ENTRIES:
    case ARTIFACT_SEGMENT:
        single_file(v, kind, path);
        break;
    case ARTIFACT_SLOTS:
        slots_file(v, path);
        break;
    case ARTIFACT_NODES:
        nodes_row(v, path);
        break;
    case ARTIFACT_CHECKPOINT:
        checkpoint_file(v, path);
        break;
    case ARTIFACT_MIRROR:
        mirror_row(v, dir_of(dir, path), mirror_find(artifact_basename(path) + strlen(MIRROR_PREFIX)), true);
        break;
    }
}

static void verify_path(struct verify *v, const char *name)
{
    struct source source;

    v->source = &source;
    if ((v->set != NULL ? source_init : source_init_any)(&source, name)) {
        verify_local(v, source.path);
    } else {
        const enum storage_failure failure = source.storage.failure;
        const bool is_absent = failure == STORAGE_ABSENT && !storage_name_is_remote(name);
        row(v,
            failure == STORAGE_DAMAGED ? RESULT_DAMAGED
            : is_absent                ? RESULT_ABSENT
                                       : RESULT_UNREADABLE,
            ARTIFACT_NONE, name, "%s", source.storage.error);
    }
    v->source = NULL;
    source_fini(&source);
}

static void member_cb(void *ctx, const struct backup_set *set, unsigned i, const char *path)
{
    struct verify *v = ctx;

    v->set = set;
    v->member = i;
    verify_path(v, path);
    v->set = NULL;
}

static void list_fault_cb(void *ctx, const struct backup_set *set, const char *error)
{
    row(ctx, set->is_newer || storage_name_is_remote(set->name) ? RESULT_UNREADABLE : RESULT_DAMAGED, ARTIFACT_NONE,
        set->name, "%s", error);
}

static void repository_cb(void *ctx, enum repository_finding finding, const char *name, const char *text)
{
    static const enum result results[] = {
        [FINDING_GOOD] = RESULT_OK, [FINDING_UNREADABLE] = RESULT_UNREADABLE, [FINDING_BAD] = RESULT_DAMAGED};

    row(ctx, results[finding], ARTIFACT_ARCHIVE, name, "%s", text);
}

int command_verify(int argc, char **argv)
{
    struct verify v = {0};
    const struct option_rule rules[] = {{.name = "group", .u32 = &v.group, .min = 1, .max = UINT32_MAX},
                                        {.name = "quick", .flag = &v.quick},
                                        KEYS_RULE,
                                        {.name = "json", .flag = &v.json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "PATH", .operands_min = 1, .operands_max = INT_MAX};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    spill_configure(NULL, EXIT_NOT_LOOKED);
    v.rows = json_array();
    for (int i = optind; i < argc; i++) {
        if (repository_is_named(argv[i])) {
            repository_check(argv[i], &(struct repository_checker){v.quick, repository_cb, &v});
        } else if (backup_set_is_named(argv[i])) {
            backup_set_visit(argv[i], &(struct backup_set_visitor){member_cb, list_fault_cb, &v});
        } else {
            verify_path(&v, argv[i]);
        }
    }
    if (v.json) {
        json_print(json_pack("{s:b, s:O}", "ok", v.worst == RESULT_OK, "files", v.rows));
    }
    json_decref(v.rows);
    return v.worst == RESULT_OK        ? EXIT_OK
           : v.worst >= RESULT_UNKNOWN ? EXIT_FAILED
           : v.worst >= RESULT_ABSENT  ? EXIT_NOT_LOOKED
                                       : EXIT_PARTLY;
}
