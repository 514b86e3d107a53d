#include "cmd/lockstepd/node/restored.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/datadir.h"
#include "cmd/files/restored_dir.h"
#include "cmd/lockstepd/node/dir_claim.h"
#include "cmd/lockstepd/util/small_file.h"

#define STALE "stale-"
#define LINE_BYTES 192u

static_assert(2 * REPLICA_SERVERS_MAX * LINE_BYTES + 64 <= RESTORED_FILE_BYTES, "all members, and as many stale lines");

/* True if `text` has a line for the member with the prefix `kind`, which is "" or STALE. */
static bool has_line(const char *text, const char *kind, const struct config_member *m)
{
    char line[LINE_BYTES];

    (void)snprintf(line, sizeof line, "\n%s" RESTORED_MEMBER_FORMAT, kind, m->id, m->host, m->port);
    return strstr(text, line) != NULL;
}

/* True if the node has never started with this directory. A start that was refused, for example with the configuration
 * of another node, does not count. */
static bool is_first_start(const struct config *config)
{
    char folder[PATH_MAX + sizeof RESTORED_FIRST_GROUP], error[DATADIR_ERROR_MAX];
    struct datadir d;

    (void)snprintf(folder, sizeof folder, "%s/" RESTORED_FIRST_GROUP, config->dir);
    if (!datadir_open_locked(&d, folder, error)) {
        return false;
    }
    const bool is_first = d.slots_status == SLOTS_OK && d.state.starts == 0;
    datadir_close(&d);
    return is_first;
}

/* Replaces the stale lines at the end of `text`, and stores it. Returns false and sets errno on failure. */
static bool note_stale(const struct config *config, char text[RESTORED_FILE_BYTES])
{
    char *earlier = strstr(text, "\n" STALE);

    if (earlier != NULL) {
        earlier[1] = '\0';
    }
    for (const struct config_member *m = config->members; m < config->members + config->n_members; m++) {
        const size_t len = strlen(text);
        if (!has_line(text, "", m)) {
            (void)snprintf(text + len, RESTORED_FILE_BYTES - len, STALE RESTORED_MEMBER_FORMAT, m->id, m->host,
                           m->port);
        }
    }
    return small_file_write(config->dir, RESTORED_FILE, text);
}

static void drop_stale(struct config *config, const char *text)
{
    char ids[REPLICA_SERVERS_MAX * 24] = "";
    unsigned kept = 0;

    for (unsigned i = 0; i < config->n_members; i++) {
        const size_t len = strlen(ids);
        if (has_line(text, STALE, &config->members[i])) {
            (void)snprintf(ids + len, sizeof ids - len, "%s%" PRIu64, len > 0 ? ", " : "", config->members[i].id);
        } else {
            config->members[kept++] = config->members[i];
        }
    }
    config->n_members = kept;
    if (ids[0] != '\0') {
        log_printf(config->log, LOG_LEVEL_WARNING,
                   "ignoring the member lines with the ids %s: a restore or recovery has made this data directory with "
                   "other members. After a lost disk the lines would count again, and this node could found a cluster "
                   "or be a spare for the wrong one. So replace member and shard-of by join, with another node of this "
                   "shard, or remove them if there is none",
                   ids);
    }
}

enum start_error restored_drop_stale_members(struct config *config, const struct node_dir *dir)
{
    char text[RESTORED_FILE_BYTES];

    /* An initial member needs all its member lines. */
    if (!small_file_exists(node_dir_group(dir, 0), "joined")) {
        return START_OK;
    }
    if (!small_file_read(config->dir, RESTORED_FILE, text, sizeof text)) {
        return errno == ENOENT ? START_OK : dir_refuse(config->dir, config->log, errno);
    }
    if (small_file_is_newer(text, "lockstep-restored ", 1)) {
        log_printf(config->log, LOG_LEVEL_ERROR, "a newer version wrote %s/" RESTORED_FILE ": start that version",
                   config->dir);
        return START_CORRUPT;
    }
    if (is_first_start(config) && !note_stale(config, text)) {
        return dir_refuse(config->dir, config->log, errno);
    }
    drop_stale(config, text);
    return START_OK;
}
