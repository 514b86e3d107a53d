/* `lockstep ledger export`: writes a ledger's records as JSON Lines. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/copy/extract.h"
#include "cmd/lockstep/ledger/trailer.h"
#include "cmd/lockstep/storage/storage.h"

#define WRITE_BYTES ((size_t)1 << 20)

struct exporter {
    struct ledger_client *client;
    const struct ledger_options *options;
    char part[PATH_MAX];
    int fd;
    struct lines lines;
    EVP_MD_CTX *sum;
    uint64_t records;
};

static bool fail_file(struct exporter *e)
{
    return ledger_client_fail(e->client, "%s: %s", e->options->operand, strerror(errno));
}

static bool flush(struct exporter *e)
{
    const bool ok = fd_write_all(e->fd, e->lines.data, e->lines.len);
    e->lines.len = 0;
    return ok || fail_file(e);
}

static bool record_cb(void *ctx, const struct record *record)
{
    struct exporter *e = ctx;
    e->records++;
    record_to_json(&e->lines, record);
    if (e->lines.len < WRITE_BYTES) {
        return true;
    }
    trailer_cover(e->sum, &e->lines);
    return flush(e);
}

static bool store_cb(void *ctx, struct store *store)
{
    struct exporter *e = ctx;
    if (!extract_has_key(e->client, store)) {
        return true;
    }
    return e->records == 0 ? extract_records(e->client, store, record_cb, e)
                           : ledger_client_fail(
                                 e->client, "several groups have this key: give --backup the file or directory of one");
}

/* Exports the ledger from `backup`, or from the running cluster if `backup` is "". */
static bool read_group(struct exporter *e, const char *backup)
{
    const struct target *target = e->client->target;
    char group[NODE_GROUP_NAME_MAX] = "";
    struct group_data d = {.backup = backup,
                           .beside = e->options->operand,
                           .seeds = target->seeds,
                           .key = e->client->key,
                           .fetch = {.group = group, .timeout_ms = target->timeout_ms, .quiet = e->options->quiet}};
    bool ok = (backup[0] != '\0' || extract_group(e->client, &d, group)) && group_data_init(&d);
    for (unsigned i = 0; ok && i < d.set.n; i++) {
        ok = group_data_load(&d, i, store_cb, e);
    }
    group_data_fini(&d);
    return ok || (d.error[0] != '\0' && ledger_client_fail(e->client, "%s", d.error));
}

static bool read_groups(struct exporter *e)
{
    const char *backup = e->options->backup != NULL ? e->options->backup : "";
    char path[PATH_MAX], error[S3_ERROR_MAX];
    struct backup_set set = {0};
    bool ok = true;
    if (backup[0] == '\0' || !backup_set_is_named(backup) || !backup_set_read(&set, backup, error) || set.is_sharded) {
        return read_group(e, backup);
    }
    for (unsigned i = 0; ok && i < set.n; i++) {
        backup_set_member(&set, i, path);
        if (set.has_sets && storage_name_is_remote(path) && !backup_set_is_named(path)) {
            snprintf(path + strlen(path), sizeof path - strlen(path), "/");
        }
        ok = read_group(e, path);
    }
    return ok;
}

static bool finish(struct exporter *e, char digest[TRAILER_DIGEST_MAX])
{
    if (e->records == 0) {
        return ledger_client_fail(e->client, "there is no ledger \"%.*s\" in database %u", RECORD_SHOWN(e->client->key),
                                  e->client->database);
    }
    trailer_cover(e->sum, &e->lines);
    trailer_digest(e->sum, digest);
    trailer_write(&e->lines, digest);
    return flush(e) && ((fsync(e->fd) == 0 && durable_rename(e->part, e->options->operand)) || fail_file(e));
}

static bool begin(struct exporter *e)
{
    const char *path = e->options->operand;
    if (storage_name_is_remote(path) || strcmp(path, "-") == 0 || strlen(path) + 32 >= PATH_MAX) {
        return ledger_client_fail(e->client, "FILE must be the path of a local file");
    }
    if (access(path, F_OK) == 0) {
        return ledger_client_fail(e->client, "%s exists: an export never replaces a file; give another name", path);
    }
    snprintf(e->part, sizeof e->part, "%s.part", path);
    e->fd = open(e->part, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    return e->fd >= 0 || fail_file(e);
}

int action_export(struct ledger_client *client, const struct ledger_options *options)
{
    struct exporter e = {.client = client, .options = options};
    char digest[TRAILER_DIGEST_MAX];
    if (!begin(&e)) {
        return EXIT_FAILED;
    }
    e.sum = trailer_begin();
    const bool ok = read_groups(&e) && finish(&e, digest);
    (void)close(e.fd);
    EVP_MD_CTX_free(e.sum);
    free(e.lines.data);
    if (!ok) {
        (void)unlink(e.part);
    } else if (options->format == LISTING_JSON) {
        json_print(json_pack("{s:I, s:s}", "records", (json_int_t)e.records, "sha256", digest));
    } else {
        printf("%s: %" PRIu64 " records\n", options->operand, e.records);
    }
    return ok ? EXIT_OK : EXIT_FAILED;
}
