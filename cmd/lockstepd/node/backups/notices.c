#include "cmd/lockstepd/node/backups/notices.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/util/channels.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "store/settings.h"

static const char file_name[] = "repositories";

struct notices {
    struct node *node;
    uv_loop_t *loop;
    uint64_t reported_s, reported_rehearsal_s;
    uint64_t changed, begun, settled; /* change counters; the file is being written while begun > settled */
    int error, logged_error;          /* errno of the last write */
    struct repositories list, received;
    char frame[1 + REPOSITORIES_TEXT_BYTES];
    struct {
        struct disk_work work;
        const char *dir;
        int error;
        char text[REPOSITORIES_TEXT_BYTES];
    } write; /* owned by a worker thread during a write */
};

struct notices *notices_new(struct node *node, uv_loop_t *loop)
{
    struct notices *n = calloc(1, sizeof *n);

    if (n == NULL) {
        return NULL;
    }
    n->node = node;
    n->loop = loop;
    n->write.work.work.data = n;
    n->write.dir = node_config(node)->dir;
    if (small_file_exists(n->write.dir, file_name) &&
        !(small_file_read(n->write.dir, file_name, n->write.text, sizeof n->write.text) &&
          repositories_parse(&n->list, n->write.text))) {
        node_log(node, LOG_LEVEL_WARNING, "%s/%s can't be read: other nodes or the backup service will replace it",
                 n->write.dir, file_name);
    }
    return n;
}

static void write_work_cb(uv_work_t *work)
{
    struct notices *n = work->data;

    n->write.error = small_file_write(n->write.dir, file_name, n->write.text) ? 0 : errno;
}

static void write_begin(struct notices *n);

static void write_done_cb(uv_work_t *work, int status)
{
    struct notices *n = work->data;

    n->error = status == 0 ? n->write.error : ECANCELED;
    n->settled = n->begun;
    write_begin(n);
}

static void write_begin(struct notices *n)
{
    if (n->begun == n->settled && n->changed > n->begun) {
        n->begun = n->changed;
        (void)repositories_format(&n->list, repositories_version(&n->list), n->write.text);
        disk_work_queue(n->loop, &n->write.work, write_work_cb, write_done_cb);
    }
}

static void save(struct notices *n)
{
    n->changed++;
    write_begin(n);
}

/* Sends the list to the other nodes. Nodes of release 0.5.0 get only format version 1. The others get version 2 first,
 * so that version 1 changes nothing. */
static void broadcast(struct notices *n)
{
    for (unsigned version = repositories_version(&n->list); version > 0; version--) {
        n->frame[0] = version > 1 ? REHEARSALS_CHANNEL : REPOSITORIES_CHANNEL;
        node_broadcast(n->node, n->frame, 1 + repositories_format(&n->list, version, n->frame + 1) + 1);
    }
}

/* Keep the list when an upgrade first draws the history id, and when a region is recovered, in which the backup service
 * may have died. A restored cluster begins in empty directories, and so without a list. */
static void follow_history_id(struct notices *n)
{
    const struct history_id *own = group_history_id(node_first_group(n->node));

    if (own->id == 0 || own->id == n->list.history) {
        return;
    }
    const bool continues = own->founders == 0 && own->parent == n->list.history;
    n->list.history = own->id;
    if (n->list.n > 0) {
        n->list.n = continues ? n->list.n : 0;
        save(n);
    }
}

const struct repositories *notices_list(struct notices *n)
{
    follow_history_id(n);
    return &n->list;
}

void notices_tick(struct notices *n)
{
    if (notices_list(n)->n > 0) {
        broadcast(n);
    }
    if (n->error != 0 && n->error != n->logged_error) {
        node_log(n->node, LOG_LEVEL_WARNING, "can't write %s/%s: %s. Check the disk", n->write.dir, file_name,
                 strerror(n->error));
    }
    n->logged_error = n->error;
    if (n->error != 0) {
        save(n);
    }
}

bool notices_receive(struct notices *n, const void *frame, size_t len)
{
    const char *bytes = frame;

    if (len < 2 || len > sizeof n->frame || bytes[len - 1] != '\0' || !repositories_parse(&n->received, bytes + 1)) {
        return false;
    }
    follow_history_id(n);
    if (repositories_merge(&n->list, &n->received)) {
        save(n);
    }
    return true;
}

/* A restore point without a history id predates the upgrade. Only the time of a restore then shows where it belongs. */
bool notices_is_own(const struct notices *n, uint64_t history, uint64_t point_ms)
{
    struct group *first = node_first_group(n->node);
    const struct history_id *own = group_history_id(first);
    uint64_t restored_ms;

    if (history != 0) {
        return history == own->id;
    }
    return own->founders == 0 && own->parent == 0 &&
           (point_ms == 0 || !store_setting_number(group_store(first), "lifted-ms", &restored_ms) ||
            point_ms >= restored_ms);
}

uint64_t notices_change(struct notices *n, const struct known_repository *change)
{
    follow_history_id(n);
    repositories_set(&n->list, change, wall_clock_us() / 1000);
    broadcast(n);
    save(n);
    return n->changed;
}

bool notices_write_has_ended(const struct notices *n, uint64_t change)
{
    return n->settled >= change;
}

void notices_set_reported(struct notices *n, uint64_t point_s, uint64_t rehearsal_s)
{
    n->reported_s = point_s;
    n->reported_rehearsal_s = rehearsal_s;
}

uint64_t notices_rehearsal_s(struct notices *n)
{
    const uint64_t rehearsal_ms = repositories_rehearsal_ms(notices_list(n));

    return rehearsal_ms != 0 ? rehearsal_ms / 1000 : n->reported_rehearsal_s;
}

uint64_t notices_point_s(struct notices *n)
{
    const struct known_repository *newest = repositories_newest(notices_list(n));

    return newest != NULL ? newest->point_ms / 1000 : n->reported_s;
}
