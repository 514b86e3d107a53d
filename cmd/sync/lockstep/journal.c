/* The journal of a ledger as a source. A position is "N@ID": the number and the id of the last entry. The numbers count
 * without gaps, so they reveal entries that were trimmed, and a journal that is not the same one any more. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/clock.h"
#include "cmd/sync/lockstep/consumer.h"
#include "cmd/sync/lockstep/feed_stream.h"
#include "cmd/sync/lockstep/link.h"
#include "cmd/sync/text.h"

#define ENTRY_BYTES 800u /* about what an entry takes in a batch */
#define COUNT_MIN 32u    /* a page must hold more entries than a transfer can have legs */
#define COUNT_MAX 16384u
#define WAIT_MS_MAX 1000u
#define REPLAY_POLL_MS 200u
#define REFUSED_PAUSE_MS 60000u /* each refusal goes into the nodes' ACL log and error counts */
#define REPLY_BYTES_MAX ((size_t)256 * 1024 * 1024)

struct journal {
    struct sync *sync;
    struct link link;
    struct consumer consumer;
    bool has_released;     /* entries were released since the source was opened */
    uint64_t end;          /* the number of the newest entry when the source was opened */
    bool awaits_replay;    /* the ledger is suspended, and has yet to reach the position */
    bool has_terms;        /* the cluster's feature level supports WITHTERMS */
    bool is_at_timeout;    /* the entry at the position is a timeout, which a replay can take back */
    uint64_t terms_due_ms; /* after a refusal, terms are not asked for before this time */
    uint64_t trimmed;      /* how many entries were trimmed, as of the last find_end */
    uint64_t n;
    char id[STREAM_ID_BYTES];
};

static enum sync_status malformed(struct journal *j)
{
    return sync_fail(j->sync, SYNC_STOP, "%s is not the journal of a ledger: check --ledger",
                     j->sync->settings->ledger);
}

static enum sync_status replaced(struct journal *j)
{
    return sync_fail(
        j->sync, SYNC_STOP,
        "the ledger %s lacks entry %" PRIu64 " (%s), which was sent: the cluster was restored, or the "
        "ledger was deleted. After a restore, run lockstep ledger replay, and start again; lockstep ledger "
        "extend first gives the archive what only a table has. Otherwise reconcile the destination, then "
        "send the journal to a new table or topic with --reset",
        j->sync->settings->ledger, j->n, j->id);
}

static enum sync_status trimmed(struct journal *j, uint64_t from, uint64_t to)
{
    return sync_fail(j->sync, SYNC_STOP,
                     "entries %" PRIu64 " to %" PRIu64
                     " of the ledger %s were trimmed before they were sent, or the destination has lost them. Get them "
                     "from a backup. To continue without them, start once with --reset",
                     from, to, j->sync->settings->ledger);
}

/* Gives the number of the newest entry, also if that was trimmed, and checks that the position is in the journal. */
static enum sync_status find_end(struct journal *j, bool may_skip, uint64_t *end)
{
    const char *argv[] = {"XINFO", "STREAM", j->sync->settings->ledger};
    struct reply_item name, value;
    const enum sync_status status = link_call(&j->link, 3, argv, NULL, &value);
    uint64_t length = 0;
    char last_trimmed[STREAM_ID_BYTES] = "0-0";

    if (status != SYNC_OK) {
        return status;
    }
    do {
        if (!reply_read(&j->link.inside, &name) || !reply_read(&j->link.inside, &value)) {
            return malformed(j);
        }
        length = text_is(reply_item_bytes(&name), "length") ? (uint64_t)value.integer : length;
        if (text_is(reply_item_bytes(&name), "max-deleted-entry-id")) {
            (void)snprintf(last_trimmed, sizeof last_trimmed, "%.*s", (int)value.len, value.text);
        }
    } while (!text_is(reply_item_bytes(&name), "entries-added"));
    *end = (uint64_t)value.integer;
    const uint64_t gone = j->trimmed = *end - length;
    if (may_skip && gone > 0) {
        sync_log("the journal was trimmed: its oldest entry is %" PRIu64, gone + 1);
        j->n = gone;
        memcpy(j->id, last_trimmed, sizeof j->id);
    }
    if (*end < j->n || (j->n > 0 && gone == j->n && strcmp(last_trimmed, j->id) != 0)) {
        return replaced(j);
    }
    j->sync->backlog = *end - j->n;
    return gone > j->n ? trimmed(j, j->n + 1, gone) : SYNC_OK;
}

/* Reads up to `count` entries after this id. Leaves the link at the first one, and their number in `entries`. */
static enum sync_status read_after(struct journal *j, const char *id, size_t count, unsigned wait_ms, int64_t *entries)
{
    char count_text[24], block[24];
    const char *argv[] = {"XREAD", "COUNT", count_text, "BLOCK", block, "STREAMS", j->sync->settings->ledger, id};
    struct reply_item reply;

    (void)snprintf(count_text, sizeof count_text, "%zu", count);
    (void)snprintf(block, sizeof block, "%u", wait_ms == 0 ? 1 : wait_ms < WAIT_MS_MAX ? wait_ms : WAIT_MS_MAX);
    const enum sync_status status = link_call(&j->link, 8, argv, NULL, &reply);
    *entries = 0;
    if (status != SYNC_OK || reply.is_null) {
        return status;
    }
    for (unsigned i = 0; i < 3; i++) { /* the stream, its name, and its entries */
        if (!reply_read(&j->link.inside, &reply)) {
            return malformed(j);
        }
    }
    *entries = reply.integer;
    return SYNC_OK;
}

/* Checks that the journal has the very entry of the position. After a restore, another entry can have its number. */
static enum sync_status check_position(struct journal *j)
{
    char before[STREAM_ID_BYTES], *rest;
    const uint64_t ms = strtoull(j->id, &rest, 10), sequence = strtoull(rest + (*rest == '-'), NULL, 10);
    struct stream_item item;
    int64_t entries;
    uint64_t end;

    (void)snprintf(before, sizeof before, "%" PRIu64 "-%" PRIu64, ms - (sequence == 0), sequence - 1);
    enum sync_status status = read_after(j, before, 1, 0, &entries);
    if (entries > 0 && stream_item_read(&j->link.inside, &item) && strcmp(item.id, j->id) == 0) {
        j->is_at_timeout = text_is(stream_item_field(&item, "kind"), "timeout");
        const uint64_t number = stream_item_number(&item, "n");
        return number == j->n ? SYNC_OK : number > j->n ? trimmed(j, j->n + 1, number) : replaced(j);
    }
    j->is_at_timeout = false;
    status = status == SYNC_OK ? find_end(j, false, &end) : status;
    return status == SYNC_OK && j->trimmed < j->n ? replaced(j) : status;
}

/* Connects, and sets `*exists`. A ledger that does not exist yet is not an error: the source waits for it. */
static enum sync_status connect_to(struct journal *j, bool *exists)
{
    const char *argv[] = {"TYPE", j->sync->settings->ledger};
    struct reply_item reply;
    enum sync_status status = link_open_linearizable(&j->link, j->sync, &j->sync->settings->seeds);

    consumer_init(&j->consumer, &j->link, j->sync->settings);
    if (status == SYNC_OK) {
        connection_limit(j->link.connection, j->sync->settings->timeout_ms + WAIT_MS_MAX, REPLY_BYTES_MAX);
        status = link_call(&j->link, 2, argv, NULL, &reply);
    }
    if (status != SYNC_OK) {
        return status;
    }
    if (text_is(reply_item_bytes(&reply), "none")) {
        if (j->n > 0) {
            return replaced(j);
        }
        sync_log("the ledger %s does not exist yet", argv[1]);
        return SYNC_OK;
    }
    if (!text_is(reply_item_bytes(&reply), "ledger")) {
        return sync_fail(j->sync, SYNC_STOP, "%s is a %.*s, not a ledger: check --ledger", argv[1], (int)reply.len,
                         reply.text);
    }
    *exists = true;
    return SYNC_OK;
}

static enum sync_status journal_check(struct sync *sync)
{
    struct journal j = {.sync = sync};
    bool exists = false;
    enum sync_status status = connect_to(&j, &exists);

    if (exists) {
        status = find_end(&j, true, &j.end);
        status = status == SYNC_OK ? consumer_inspect(&j.consumer) : status;
    }
    if (status == SYNC_OK) {
        sync_print(sync, "Lockstep: the journal of %s ends with entry %" PRIu64 "\n", sync->settings->ledger, j.end);
        sync_print(sync, "Lockstep: %s the consumer %s, which needs " CONSUMER_PERMISSIONS "\n",
                   sync->is_archive ? "it is archived by" : "with KEEP, it would get", j.consumer.name);
    }
    link_close(&j.link);
    return status;
}

static void journal_close(void *source)
{
    struct journal *j = source;

    j->sync->release_last = 0;
    link_close(&j->link);
    free(j);
}

static bool parse_position(struct journal *j, const char *position)
{
    char *at;

    j->n = strtoull(position, &at, 10);
    return at != position && *at == '@' && snprintf(j->id, sizeof j->id, "%s", at + 1) < (int)sizeof j->id;
}

static enum sync_status attach(struct journal *j, bool may_skip)
{
    enum sync_status status =
        may_skip ? consumer_attach(&j->consumer, 0) : SYNC_OK; /* keeps the oldest entry from being trimmed */

    status = status == SYNC_OK ? find_end(j, may_skip, &j->end) : status;
    status = status == SYNC_OK && !may_skip ? consumer_attach(&j->consumer, j->n) : status;
    return status == SYNC_OK && j->n > j->trimmed ? check_position(j) : status;
}

/* After a restore, the destination is ahead of the ledger. It has the entries that the replay brings back, so they are
 * acknowledged: otherwise they could not be trimmed, and might not fit. Entries from after the restore are younger than
 * the position, and must stay. */
static enum sync_status await_replay(struct journal *j)
{
    struct consumer *c = &j->consumer;
    const enum sync_status status = consumer_inspect(c);
    const bool awaits = status == SYNC_OK && c->is_suspended && c->added < j->n;

    if (awaits && !j->awaits_replay) {
        sync_log("the ledger is suspended at entry %" PRIu64 ": waiting for its replay to reach entry %" PRIu64,
                 c->added, j->n);
    }
    j->awaits_replay = awaits;
    if (!awaits) {
        return status == SYNC_OK ? attach(j, false) : status;
    }
    return c->exists && c->acknowledged < c->added && c->last_id[0] != '\0' &&
                   strtoull(c->last_id, NULL, 10) <= strtoull(j->id, NULL, 10)
               ? consumer_acknowledge(c, c->added, c->last_id, &(bool){false})
               : SYNC_OK;
}

static enum sync_status journal_open(struct sync *sync, const char *position, void **source)
{
    struct journal *j = allocated(malloc(sizeof *j));
    /* With --reset, reading may skip to the oldest entry that is left. */
    const bool may_skip = position == NULL && sync->settings->resets;
    bool exists = false;

    *j = (struct journal){.sync = sync, .id = "0-0"};
    enum sync_status status =
        position == NULL || parse_position(j, position)
            ? connect_to(j, &exists)
            : sync_fail(sync, SYNC_STOP, "the stored position %s is not of a journal: use another --name", position);
    if (exists) {
        status = j->n > 0 && !sync->settings->is_once ? await_replay(j) : attach(j, may_skip);
    }
    if (status != SYNC_OK) {
        journal_close(j);
        return status;
    }
    *source = j;
    return SYNC_OK;
}

/* Takes whole transfers from the `count` entries of the reply. */
static enum sync_status take(struct journal *j, int64_t count, struct batch *batch, size_t bytes_max)
{
    const struct iovec key = request_arg(j->sync->settings->ledger);
    uint64_t n = j->n;
    size_t whole = 0;

    for (int64_t i = 0; i < count && (batch->bytes < bytes_max || batch->n > whole); i++) {
        struct stream_item item;
        if (!stream_item_read(&j->link.inside, &item)) {
            return malformed(j);
        }
        const uint64_t number = stream_item_number(&item, "n");
        if (number != ++n) {
            return number > n ? trimmed(j, n, number - 1) : replaced(j);
        }
        stream_item_add(&item, key, batch);
        if (stream_item_number(&item, "left") == 0) {
            whole = batch->n;
            j->n = n;
            j->is_at_timeout = text_is(stream_item_field(&item, "kind"), "timeout");
            memcpy(j->id, item.id, sizeof j->id);
        }
    }
    batch_truncate(batch, whole);
    if (whole > 0) {
        batch->source_ms = strtoull(j->id, NULL, 10);
    }
    return SYNC_OK;
}

/* Like read_after from the position, with terms and units if the cluster has them and this user may read them. */
static enum sync_status read_with_terms(struct journal *j, size_t count, int64_t *entries)
{
    char start[STREAM_ID_BYTES + 1], count_text[24];
    const char *argv[] = {"XRANGE",   j->sync->settings->ledger, start, "+", "COUNT", count_text, "WITHTERMS",
                          "WITHUNITS"};
    struct reply_item reply = {0};
    enum sync_status status = j->has_terms ? SYNC_OK : consumer_ask_terms(&j->consumer, &reply, &j->has_terms);

    (void)snprintf(start, sizeof start, "(%s", j->id);
    (void)snprintf(count_text, sizeof count_text, "%zu", count);
    if (j->has_terms && (status = link_call(&j->link, 8, argv, NULL, &reply)) == SYNC_OK) {
        *entries = reply.integer;
        return SYNC_OK;
    }
    if (reply_has_code(&reply, "NOPERM")) {
        sync_warn("rows get no units, deadlines or metadata: allow this user +ledger.info +xrange");
    } else if (status != SYNC_OK && (j->has_terms || !reply_has_code(&reply, "ERR"))) { /* early releases answer ERR */
        return status;
    }
    j->terms_due_ms = status != SYNC_OK ? now_ms() + REFUSED_PAUSE_MS : 0;
    return read_after(j, j->id, count, 0, entries);
}

/* Reads the next page. Only XREAD can wait, and only XRANGE returns terms, so a first read may merely wait for an
 * entry. */
static enum sync_status read_page(struct journal *j, size_t count, unsigned wait_ms, int64_t *entries)
{
    const bool with_terms = j->sync->needs_terms && now_ms() >= j->terms_due_ms;
    const bool reads_twice = with_terms || j->is_at_timeout;
    enum sync_status status = read_after(j, j->id, reads_twice ? 1 : count, wait_ms, entries);

    if (status != SYNC_OK || *entries == 0 || !reads_twice) {
        return status;
    }
    if (j->is_at_timeout && (status = check_position(j)) != SYNC_OK) {
        return status;
    }
    return with_terms ? read_with_terms(j, count, entries) : read_after(j, j->id, count, 0, entries);
}

static enum sync_status read_entries(struct journal *j, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    const size_t fitting = bytes_max / ENTRY_BYTES + COUNT_MIN, count = fitting < COUNT_MAX ? fitting : COUNT_MAX;
    int64_t entries;
    uint64_t end;

    j->sync->current_ms = wall_ms();
    enum sync_status status = read_page(j, count, wait_ms, &entries);
    if (status != SYNC_OK) {
        return status;
    }
    j->sync->backlog = 0;
    status = entries > 0 ? take(j, entries, batch, bytes_max) : SYNC_OK;
    j->sync->is_drained = j->n >= j->end;
    const bool has_more = (size_t)entries == count || batch->n < (size_t)entries;
    if (has_more) {
        j->sync->current_ms = batch->source_ms;
    }
    return status == SYNC_OK && has_more ? find_end(j, false, &end) : status;
}

/* Sets the range of entries to release. It begins with the last acknowledged entry, so that the sink notices if it has
 * lost its newest ones. */
static enum sync_status plan_release(struct journal *j)
{
    const struct consumer *c = &j->consumer;
    const enum sync_status status = consumer_attach(&j->consumer, j->n);

    if (status == SYNC_OK && c->exists && (j->n > c->acknowledged || !j->has_released)) {
        j->sync->release_first = c->acknowledged > c->trimmed ? c->acknowledged : c->trimmed + 1;
        j->sync->release_last = j->n;
    }
    return status;
}

static enum sync_status journal_read_batch(void *source, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    struct journal *j = source;
    char position[24 + STREAM_ID_BYTES];

    if (j->awaits_replay) {
        pause_ms(REPLAY_POLL_MS);
        return await_replay(j);
    }
    const enum sync_status status = read_entries(j, batch, bytes_max, wait_ms);
    const bool is_last = j->sync->settings->is_once && j->sync->is_drained;

    if (j->n > 0) {
        (void)snprintf(position, sizeof position, "%" PRIu64 "@%s", j->n, j->id);
        batch_set_position(batch, position);
    }
    /* Before the first rows, the sink must know whether the ledger is WIDE. */
    const bool is_first = batch->n > 0 && batch->n == j->n;
    return status == SYNC_OK && (is_first || is_last || now_ms() >= j->consumer.due_ms) ? plan_release(j) : status;
}

static enum sync_status journal_confirm(void *source, const char *position)
{
    struct journal *j = source;
    bool is_foreign;

    (void)position; /* it is always the position of the last read */
    if (j->sync->release_last == 0) {
        return SYNC_OK;
    }
    j->sync->release_last = 0;
    j->has_released = true;
    const enum sync_status status = consumer_acknowledge(&j->consumer, j->n, j->id, &is_foreign);
    return is_foreign ? replaced(j) : status;
}

const struct source_ops journal_source = {.check = journal_check,
                                          .open = journal_open,
                                          .read = journal_read_batch,
                                          .confirm = journal_confirm,
                                          .close = journal_close};
