/* Asks the node for one window of the file after the other, cuts chunks out of it, and gives them to the receiver that
 * nodes use among themselves (consensus/snapshot/file/snapshot.h). The receiver checks each chunk, continues a partial
 * file, and reads the whole file back. A stream can be neither continued nor read back, and gets the checked chunks
 * directly. */
#include "cmd/lockstep/files/backup/fetch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/progress.h"
#include "consensus/snapshot/file/format.h"

#define WINDOW_BYTES ((uint64_t)1 << 20)
#define ATTEMPTS 5u
#define ASK_AGAIN_MS 1000u   /* the polling interval while the node takes a snapshot */
#define TAKE_MS_MAX 3600000u /* the time limit for taking a snapshot */
#define CATCH_UP_S 30
#define LEADER_S 10

/* --- Which snapshot ---------------------------------------------------------------------------------------------- */

/* Waits until the node has applied everything that the leader has committed: that includes every acknowledged write. */
static bool catch_up(struct fetch *f, uint64_t commit)
{
    const uint64_t until_ms = now_ms() + CATCH_UP_S * UINT64_C(1000);
    char error[CONNECTION_ERROR_MAX] = "out of memory";
    struct node_status *status = malloc(sizeof *status);
    bool done = false, up = status != NULL;
    while (!done && up && now_ms() <= until_ms) {
        up = node_status_fetch(&f->address, f->timeout_ms, status, error);
        done = up && node_status_choose(status, f->group) && status->applied >= commit;
        if (!done) {
            pause_ms(20);
        }
    }
    free(status);
    if (!up) {
        return FAIL(f->error, "%s:%u: %s", f->address.host, f->address.port, error);
    }
    return done || FAIL(f->error, "%s:%u has not applied entry %" PRIu64 " within %d s: try another node with --addr",
                        f->address.host, f->address.port, commit, CATCH_UP_S);
}

/* Gets a view with a current leader, since only that knows which writes were acknowledged. Waits for an election if
 * necessary. Returns false and sets `f->error` on failure. */
static bool view_with_leader(struct fetch *f, const struct seeds *seeds, struct cluster_view *view, uint64_t *commit)
{
    struct node_status leader;
    const uint64_t until_ms = now_ms() + (f->is_hurried ? 0 : LEADER_S * UINT64_C(1000));
    char error[CONNECTION_ERROR_MAX];

    while (cluster_view_get(view, seeds, f->timeout_ms, error)) {
        const bool chosen = cluster_view_choose(view, f->group, error);
        if (chosen && view->leader != NULL &&
            node_status_confirm(&view->leader->member.address, f->group, f->timeout_ms, &leader, error) &&
            node_status_choose(&leader, f->group)) {
            *commit = leader.commit;
            return true;
        }
        cluster_view_free(view);
        if (!chosen) {
            break;
        }
        if (now_ms() >= until_ms) {
            return FAIL(f->error, "there is no leader, so nobody knows which writes were acknowledged: try again");
        }
        pause_ms(100);
    }
    return FAIL(f->error, "%s", error);
}

/* Chooses a node whose data may be stale, for when there is no leader. Returns false, with f->error unchanged, if there
 * is none. */
static bool choose_stale(struct fetch *f, const struct seeds *seeds, bool exactly)
{
    char error[CONNECTION_ERROR_MAX];
    struct cluster_view view;
    const bool ok = cluster_view_get(&view, seeds, f->timeout_ms, error) && cluster_view_choose(&view, f->group, error);
    const struct cluster_node *node = ok ? cluster_view_follower(&view) : NULL;

    f->is_stale = node != NULL;
    f->address = exactly || node == NULL ? seeds->at[0] : node->member.address;
    cluster_view_free(&view);
    return f->is_stale;
}

static bool choose(struct fetch *f, const struct seeds *seeds, bool exactly)
{
    struct cluster_view view;
    uint64_t commit = 0;

    if (!view_with_leader(f, seeds, &view, &commit)) {
        return f->takes_stale && choose_stale(f, seeds, exactly);
    }
    const struct cluster_node *node = cluster_view_follower(&view);
    f->address = exactly || node == NULL ? seeds->at[0] : node->member.address;
    cluster_view_free(&view);
    return catch_up(f, commit);
}

static bool numbers_read(struct reply_cursor *cursor, uint64_t *values, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct reply_item item;
        if (!reply_read(cursor, &item) || item.type != ':' || item.integer < 0) {
            return false;
        }
        values[i] = (uint64_t)item.integer;
    }
    return true;
}

/* A large snapshot takes long, so its time limit is generous. But the node must keep answering other requests
 * meanwhile. */
bool fetch_wait(struct fetch *f, struct connection *c)
{
    char error[CONNECTION_ERROR_MAX] = "out of memory";
    struct node_status *status = malloc(sizeof *status);
    const uint64_t until_ms = now_ms() + TAKE_MS_MAX;
    bool up = status != NULL;
    while (up && !connection_has_answer(c, ASK_AGAIN_MS)) {
        up = node_status_fetch(&f->address, f->timeout_ms, status, error);
        if (up && now_ms() > until_ms) {
            snprintf(error, sizeof error, "it takes no snapshot");
            up = false;
        }
    }
    free(status);
    return up || FAIL(f->error, "%s:%u: %s", f->address.host, f->address.port, error);
}

enum taken { TAKEN, TAKEN_NOT, TAKEN_NOT_YET };

/* Asks the node to take a snapshot. Returns TAKEN_NOT_YET if the node is still loading. */
static enum taken take(struct fetch *f, struct connection *c)
{
    const char *words[5] = {"LOCKSTEP", "SNAPSHOT", "TAKE"};
    struct reply_cursor cursor;
    struct reply_item item;
    uint64_t values[3];
    const bool sent = connection_send(c, group_append_args(words, 3, f->group), words, NULL);
    if (sent && !fetch_wait(f, c)) {
        return TAKEN_NOT;
    }
    if (!sent || !connection_read(c, &cursor)) {
        (void)FAIL(f->error, "%s:%u: %s", f->address.host, f->address.port, connection_error(c));
        return TAKEN_NOT;
    }
    if (!reply_read(&cursor, &item) || item.type != '*' || !numbers_read(&cursor, values, 3)) {
        const bool is_error = item.type == '-' && item.len < 400;
        (void)FAIL(f->error, "%s:%u takes no snapshot: %.*s", f->address.host, f->address.port,
                   is_error ? (int)item.len : 0, item.text);
        return is_error && item.len > 8 && memcmp(item.text, "LOADING ", 8) == 0 ? TAKEN_NOT_YET : TAKEN_NOT;
    }
    f->index = values[0];
    f->term = values[1];
    f->bytes = values[2];
    return TAKEN;
}

bool fetch_take(struct fetch *f, const struct seeds *seeds, bool exactly)
{
    const uint64_t until_ms = now_ms() + CATCH_UP_S * UINT64_C(1000);
    char error[CONNECTION_ERROR_MAX];
    if (!choose(f, seeds, exactly)) {
        return false;
    }
    struct connection *c = connection_open(&f->address, f->timeout_ms, true, error);
    if (c == NULL) {
        return FAIL(f->error, "%s:%u: %s", f->address.host, f->address.port, error);
    }
    /* A node that has just joined has the data a moment before it knows the users. */
    enum taken taken = take(f, c);
    while (taken == TAKEN_NOT_YET && now_ms() < until_ms) {
        pause_ms(20);
        taken = take(f, c);
    }
    connection_close(c);
    return taken == TAKEN;
}

/* True if the node still has the snapshot. */
static bool node_has(struct fetch *f, const struct address *address, uint64_t index, uint64_t term)
{
    const char *words[5] = {"LOCKSTEP", "SNAPSHOT", "LIST"};
    struct ask ask = {.argc = group_append_args(words, 3, f->group), .argv = words, .timeout_ms = f->timeout_ms};
    struct reply_item item;
    uint64_t values[3];
    const bool is_list = ask_item(&ask, address, &item) && item.type == '*';
    bool found = false;

    while (is_list && !found && reply_read(&ask.reply, &item) && numbers_read(&ask.reply, values, 3)) {
        found = values[0] == index && values[1] == term;
    }
    ask_fini(&ask);
    if (found) {
        f->address = *address;
        f->index = index;
        f->term = term;
        f->bytes = values[2];
    }
    return found;
}

bool fetch_find(struct fetch *f, const struct seeds *seeds, uint64_t index, uint64_t term)
{
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];
    bool found = false;
    if (!cluster_view_get(&view, seeds, f->timeout_ms, error)) {
        return false;
    }
    for (unsigned i = 0; !found && i < view.n; i++) {
        found = view.nodes[i].up && node_has(f, &view.nodes[i].member.address, index, term);
    }
    cluster_view_free(&view);
    return found;
}

/* --- Pulling ----------------------------------------------------------------------------------------------------- */

/* The state of a streamed copy, which survives a broken connection. */
struct stream {
    FILE *out;
    struct dataset *head;
    struct snapshot_position next; /* the offset is 0 while nothing is written yet */
};

struct pull {
    struct fetch *fetch;
    struct env *env;
    struct connection *connection;
    struct snapshot_receiver *receiver;
    uint8_t *header; /* SNAPSHOT_HEADER_BYTES_MAX at most */
    size_t header_len;
    const uint8_t *window; /* borrowed from the connection */
    uint64_t window_offset;
    size_t window_len;
    bool opened, ready, done, ok;
    bool damaged; /* the node sent damaged data: don't try again */
};

static void opened_cb(void *ctx, const struct snapshot_meta *meta, const struct snapshot_position *next)
{
    struct pull *p = ctx;
    (void)meta;
    p->opened = true;
    p->fetch->resumed = p->fetch->resumed || next->number > 0;
}

static void ready_cb(void *ctx)
{
    ((struct pull *)ctx)->ready = true;
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error, const struct snapshot_end *end)
{
    struct pull *p = ctx;
    (void)end;
    p->done = true;
    p->ok = status == SNAPSHOT_OK;
    if (!p->ok) {
        (void)FAIL(p->fetch->error, "%s", error);
    }
}

/* Reads a window of the file that begins at or before `offset`. */
static bool window_read(struct pull *p, uint64_t offset)
{
    struct fetch *f = p->fetch;
    char words[4][24];
    const char *argv[10] = {"LOCKSTEP", "SNAPSHOT", "READ", words[0], words[1], words[2], words[3], "SHARD"};
    struct reply_item item;
    p->window_offset = offset / ENV_BLOCK * ENV_BLOCK;
    snprintf(words[0], sizeof words[0], "%" PRIu64, f->index);
    snprintf(words[1], sizeof words[1], "%" PRIu64, f->term);
    snprintf(words[2], sizeof words[2], "%" PRIu64, p->window_offset);
    snprintf(words[3], sizeof words[3], "%" PRIu64, WINDOW_BYTES);
    const bool says_shard = !f->wants_all && p->window_offset == 0;
    bool answered = connection_call(p->connection, group_append_args(argv, says_shard ? 8 : 7, f->group), argv, &item);
    if (answered && says_shard && reply_has_code(&item, "ERR")) { /* nodes before 0.4.0 don't know the word */
        answered = connection_call(p->connection, group_append_args(argv, 7, f->group), argv, &item);
    }
    if (!answered) {
        return FAIL(f->error, "%s:%u: %s", f->address.host, f->address.port, connection_error(p->connection));
    }
    if (item.type != '$' || item.is_null) {
        p->damaged = strncmp(item.text, "NOSNAPSHOT", 10) == 0;
        return FAIL(f->error, "%s:%u: %.*s", f->address.host, f->address.port, item.len < 400 ? (int)item.len : 400,
                    item.text);
    }
    p->window = (const uint8_t *)item.text;
    p->window_len = item.len;
    f->received += item.len;
    return true;
}

static bool header_read(struct pull *p)
{
    if (!window_read(p, 0)) {
        return false;
    }
    p->header_len = p->window_len >= ENV_BLOCK ? snapshot_header_claim(p->window) : 0;
    if (p->header_len == 0 || p->header_len > p->window_len) {
        p->damaged = true;
        return FAIL(p->fetch->error,
                    "%s:%u: it sent no snapshot: stop the node and run lockstep verify on its data directory",
                    p->fetch->address.host, p->fetch->address.port);
    }
    p->header = malloc(p->header_len);
    if (p->header == NULL) {
        return FAIL(p->fetch->error, "out of memory");
    }
    memcpy(p->header, p->window, p->header_len);
    return true;
}

/* Returns the length of the chunk at `at` if the window holds all of it, otherwise 0. `*from` is where the chunk
 * begins. */
static size_t chunk_in_window(const struct pull *p, const struct snapshot_position *at, uint64_t *from)
{
    const uint64_t trailer = snapshot_trailer_offset(at->offset);
    struct snapshot_block block;
    *from = at->offset;
    if (at->offset < p->window_offset || at->offset + SNAPSHOT_BLOCK_HEADER_BYTES > p->window_offset + p->window_len) {
        return 0;
    }
    const uint8_t *bytes = p->window + (at->offset - p->window_offset);
    size_t len = 0;
    if (snapshot_block_decode(bytes, at, &block)) {
        len = snapshot_block_bytes(block.stored_len);
    } else if (trailer + SNAPSHOT_TRAILER_BYTES == p->fetch->bytes) {
        *from = trailer;
        len = SNAPSHOT_TRAILER_BYTES;
    }
    return *from + len <= p->window_offset + p->window_len ? len : 0;
}

/* Borrows the block or the trailer at `at` from the window. Returns NULL if it can't be read. */
static const uint8_t *chunk_read(struct pull *p, struct snapshot_position at, size_t *piece_len)
{
    uint64_t from;
    size_t len = chunk_in_window(p, &at, &from);
    if (len == 0) {
        const bool trailer = snapshot_trailer_offset(at.offset) + SNAPSHOT_TRAILER_BYTES == p->fetch->bytes;
        if (!p->fetch->quiet) {
            progress_show(at.offset, p->fetch->bytes);
        }
        if (!window_read(p, at.offset)) {
            return NULL;
        }
        len = chunk_in_window(p, &at, &from);
        if (len == 0 && trailer && window_read(p, snapshot_trailer_offset(at.offset))) {
            from = snapshot_trailer_offset(at.offset);
            len = p->window_len >= SNAPSHOT_TRAILER_BYTES ? SNAPSHOT_TRAILER_BYTES : 0;
        }
    }
    if (len == 0) {
        p->damaged = true;
        (void)FAIL(p->fetch->error,
                   "%s:%u: block %" PRIu64 " of its snapshot is damaged: back up from another node, and verify "
                   "the files of this one",
                   p->fetch->address.host, p->fetch->address.port, at.number);
        return NULL;
    }
    *piece_len = len;
    return p->window + (from - p->window_offset);
}

static bool fail_damaged(struct pull *p, uint64_t number)
{
    p->damaged = true;
    return FAIL(p->fetch->error, "%s:%u: block %" PRIu64 " of its snapshot is damaged", p->fetch->address.host,
                p->fetch->address.port, number);
}

/* Gives the receiver the next chunk. */
static bool chunk_deliver(struct pull *p)
{
    const struct snapshot_position at = snapshot_receiver_next(p->receiver);
    size_t len;
    const uint8_t *bytes = chunk_read(p, at, &len);
    if (bytes == NULL) {
        return false;
    }
    p->ready = false;
    const enum snapshot_status status = snapshot_receiver_put(p->receiver, &at, bytes, len);
    if (status == SNAPSHOT_DAMAGED) {
        return fail_damaged(p, at.number);
    }
    while (status == SNAPSHOT_BUSY && !p->ready && !p->done && file_env_run_one(p->env)) {
    }
    return true;
}

static bool body_pull(struct pull *p)
{
    while (!p->opened && !p->done && file_env_run_one(p->env)) {
    }
    while (p->opened && !p->done) {
        const struct snapshot_position before = snapshot_receiver_next(p->receiver);
        if (!chunk_deliver(p)) {
            return false;
        }
        const struct snapshot_position after = snapshot_receiver_next(p->receiver);
        if (after.number == before.number &&
            snapshot_trailer_offset(before.offset) + SNAPSHOT_TRAILER_BYTES == p->fetch->bytes) {
            while (!p->done && file_env_run_one(p->env)) { /* the trailer was taken; only disk work is left */
            }
        }
    }
    return p->ok;
}

static bool fail_header(struct pull *p, enum snapshot_status status)
{
    p->damaged = true;
    return FAIL(p->fetch->error, "%s:%u: %s", p->fetch->address.host, p->fetch->address.port,
                status == SNAPSHOT_VERSION ? "its snapshot has the format of a newer version: use that version"
                                           : "the header of its snapshot is damaged");
}

static bool pull_to_env(struct pull *p, void *env)
{
    const struct snapshot_receiver_events events = {.opened = opened_cb, .ready = ready_cb, .done = done_cb, .ctx = p};
    const struct snapshot_receiver_config config = {.env = env, .header = p->header, .header_len = p->header_len};
    p->env = env;
    const enum snapshot_status status = snapshot_receiver_open(&config, &events, &p->receiver);
    const bool ok = status == SNAPSHOT_OK ? body_pull(p) : fail_header(p, status);
    snapshot_receiver_close(p->receiver, true);
    while (file_env_run_one(env)) {
    }
    return ok;
}

static bool stream_write(struct pull *p, const struct stream *s, const void *bytes, size_t len)
{
    p->done = fwrite(bytes, 1, len, s->out) != len;
    return !p->done || FAIL(p->fetch->error, "can't write the backup: %s", strerror(errno));
}

static bool stream_begin(struct pull *p, struct stream *s)
{
    struct snapshot_meta meta;
    const enum snapshot_status status = snapshot_header_decode(p->header, p->header_len, &meta, &s->next.check);
    if (status != SNAPSHOT_OK) {
        return fail_header(p, status);
    }
    if (!dataset_set_header(s->head, &meta)) {
        return FAIL(p->fetch->error, "out of memory");
    }
    s->next.offset = p->header_len;
    return stream_write(p, s, p->header, p->header_len);
}

static bool stream_end(struct pull *p, const struct stream *s, const uint8_t *bytes)
{
    static const uint8_t padding[ENV_BLOCK];
    struct snapshot_trailer trailer;
    if (!snapshot_trailer_decode(bytes, &trailer) || !snapshot_trailer_fits(&trailer, &s->head->meta, &s->next)) {
        return fail_damaged(p, s->next.number);
    }
    s->head->end = trailer.end;
    return stream_write(p, s, padding, (size_t)(snapshot_trailer_offset(s->next.offset) - s->next.offset)) &&
           stream_write(p, s, bytes, SNAPSHOT_TRAILER_BYTES);
}

static bool pull_to_stream(struct pull *p, void *stream)
{
    struct stream *s = stream;
    struct snapshot_block block;
    const uint8_t *bytes;
    size_t len;
    bool ok = s->next.offset > 0 || stream_begin(p, s);
    while (ok && (bytes = chunk_read(p, s->next, &len)) != NULL) {
        if (!snapshot_block_decode(bytes, &s->next, &block)) {
            return stream_end(p, s, bytes);
        }
        ok = snapshot_block_bytes(block.stored_len) == len && snapshot_block_body_ok(bytes, &block)
                 ? stream_write(p, s, bytes, len)
                 : fail_damaged(p, s->next.number);
        snapshot_position_advance(&s->next, &block);
    }
    return false;
}

static bool attempt(struct fetch *f, bool (*pull)(struct pull *p, void *to), void *to, bool *again)
{
    struct pull p = {.fetch = f};
    char error[CONNECTION_ERROR_MAX];
    f->error[0] = '\0';
    p.connection = connection_open(&f->address, f->timeout_ms, true, error);
    if (p.connection == NULL) {
        *again = true;
        return FAIL(f->error, "%s:%u: %s", f->address.host, f->address.port, error);
    }
    connection_limit(p.connection, f->timeout_ms, 2 * WINDOW_BYTES);
    const bool ok = header_read(&p) && pull(&p, to);
    *again = !ok && !p.damaged && !p.done;
    connection_close(p.connection);
    free(p.header);
    return ok;
}

static bool attempts_run(struct fetch *f, bool (*pull)(struct pull *p, void *to), void *to)
{
    bool again = true;
    for (unsigned i = 0; i < ATTEMPTS && again; i++) {
        if (i > 0) {
            pause_ms(500);
        }
        const bool done = attempt(f, pull, to, &again);
        progress_clear();
        if (done) {
            return true;
        }
    }
    return false;
}

bool fetch_run(struct fetch *f, struct env *env)
{
    return attempts_run(f, pull_to_env, env);
}

bool fetch_stream(struct fetch *f, FILE *out, struct dataset *head)
{
    *head = (struct dataset){0};
    return attempts_run(f, pull_to_stream, &(struct stream){.out = out, .head = head});
}
