#include "cmd/lockstepd/node/spare/lost_vote.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "cmd/files/datadir.h"
#include "cmd/files/durable.h"
#include "cmd/lockstepd/node/dir_claim.h"
#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/groups/lost/failures.h"
#include "cmd/lockstepd/node/spare/spare.h"
#include "cmd/lockstepd/util/small_file.h"

static const char aside_name[] = "damaged";

static bool has_lost_vote(const char *folder)
{
    char error[DATADIR_ERROR_MAX];
    struct datadir d;

    if (!datadir_open_locked(&d, folder, error)) {
        return false;
    }
    const bool is_lost = d.slots_status == SLOTS_CORRUPT || (d.slots_status == SLOTS_EMPTY && d.wal_files > 0);
    datadir_close(&d);
    return is_lost;
}

/* True if this node is the only voter, in which case nobody could give it a new id. */
static bool is_only_voter(const char *folder)
{
    struct failures failures;

    (void)failures_open(&failures, folder);
    const bool is_only = failures_copies(&failures) == FAILURES_COPIES_HERE;
    failures_close(&failures);
    return is_only;
}

static bool can_rejoin(const struct config *config, const struct node_dir *dir)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    const bool names_others = config->join != NULL || config->pool != NULL || config->n_members > 1;

    /* If the file `renewal` exists, the folder is about to be replaced anyway. */
    return config->spare != NULL && names_others && node_dir_groups(dir) == 1 &&
           folder_groups(config->dir, numbers) == 1 && small_file_exists(node_dir_group(dir, 0), "nodes") &&
           !small_file_exists(config->dir, "renewal");
}

enum start_error lost_vote_set_aside(const struct config *config, struct node_dir **dir)
{
    const char *folder = node_dir_group(*dir, 0);
    char aside[PATH_MAX + sizeof aside_name];

    if (!can_rejoin(config, *dir) || !has_lost_vote(folder) || is_only_voter(folder)) {
        return START_OK;
    }
    (void)snprintf(aside, sizeof aside, "%s/%s", config->dir, aside_name);
    if (small_file_exists(config->dir, aside_name)) {
        log_printf(config->log, LOG_LEVEL_ERROR,
                   "this node has lost its term and vote for the second time: replace the disk. To let the node rejoin "
                   "with this disk, move %s out of the data directory",
                   aside);
        return START_OK;
    }
    /* The order matters: after a crash between the steps, the next start repeats them or waits as a spare. */
    if (!spare_begin_waiting(config->dir) || !durable_rename(folder, aside) ||
        !small_file_remove(config->dir, "groups")) {
        return dir_refuse(config->dir, config->log, errno);
    }
    log_printf(config->log, LOG_LEVEL_WARNING,
               "%s/state with this node's term and vote is damaged or missing, so the node rejoins under a new id. Its "
               "files stay in %s: delete that folder when the cluster is healthy",
               folder, aside);
    node_dir_close(*dir);
    return node_dir_open(config->dir, config->log, dir);
}
