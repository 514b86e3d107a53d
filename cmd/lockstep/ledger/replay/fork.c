#include "cmd/lockstep/ledger/replay/fork.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "cmd/lockstep/clock.h"

/* The bytes of memory that an entry with a hash needs in addition to its texts. */
#define ENTRY_BYTES 80u

struct comparison {
    struct ledger_client *client, offline;
    struct ledger_reader archive;
    struct journal_info info;
    struct journal_position base; /* the journal is not trimmed beyond it */
    struct journal_position read; /* the end of `page` */
    struct lines page, room;
    size_t at;
    uint64_t now_ms;
    struct chain chain; /* the archive's hash chain at the last common entry */
    bool has_parted, has_met_head;
};

static bool fail_foreign(struct comparison *c)
{
    return ledger_client_fail(
        c->client,
        "the archive does not have the ledger's entry %" PRIu64
        ": it is of another ledger or was edited, or files are missing, or the journal was trimmed "
        "beyond the restored point",
        c->base.n > 0 ? c->base.n : 1);
}

/* Compares the journal's next entry with the archived one, and sets `has_parted` if they differ. */
static bool compare(struct comparison *c, const struct journal_position *archived)
{
    struct journal_position live = {0};
    struct record entry;
    if (c->at == c->page.len) {
        c->at = c->page.len = 0;
        const enum journal_status status = journal_fetch(c->client, &c->read, &c->page, NULL);
        if (status != JOURNAL_OK) {
            return status != JOURNAL_FAILED && fail_foreign(c);
        }
    }
    if (record_from_lines(&entry, &c->page, &c->at, &c->room)) {
        journal_position_set(&live, &entry);
    }
    c->has_parted = live.n != archived->n || live.hash != archived->hash;
    return true;
}

static void note_lost(const struct comparison *c, struct fork *f)
{
    static const char *const stored[] = {"id", "from", "to", "data", "reverses", "metadata"};
    const struct record *entry = &c->archive.entry;
    uint64_t bytes = ENTRY_BYTES;
    for (size_t i = 0; i < sizeof stored / sizeof stored[0]; i++) {
        bytes += record_get(entry, stored[i]).iov_len;
    }
    f->lost_bytes += bytes;
    f->young_bytes += saturating_sub(c->now_ms, c->archive.ms) / 1000 < c->info.keep_s ? bytes : 0;
    f->has_terms = f->has_terms || record_get(entry, "deadline").iov_base != NULL ||
                   record_get(entry, "metadata").iov_base != NULL || record_get(entry, "reverses").iov_base != NULL;
}

static bool take_entry(struct comparison *c, struct fork *f)
{
    const struct ledger_reader *h = &c->archive;
    const bool is_first = f->end.n == 0;
    journal_position_set(&f->end, &h->entry);
    if ((is_first && h->n > c->base.n + 1) || (h->n == c->base.n && strcmp(f->end.id, c->base.id) != 0)) {
        return fail_foreign(c);
    }
    if (is_first) {
        c->chain = h->before;
    }
    if (h->n == c->base.n) {
        c->read = f->end;
    }
    if (h->n > c->base.n && !c->has_parted && !compare(c, &f->end)) {
        return false;
    }
    if (h->n >= c->base.n && !c->has_parted && record_has(&h->entry, "left", "0")) {
        f->common = f->end;
        c->chain = h->chain;
    }
    if (c->has_parted) {
        f->lost_ms = h->ms < f->lost_ms ? h->ms : f->lost_ms;
        f->lacks_refusals = f->lacks_refusals || h->segment.refusals[0] == '\0';
        note_lost(c, f);
    }
    f->watermark_ms = h->segment.watermark_ms > f->watermark_ms ? h->segment.watermark_ms : f->watermark_ms;
    return true;
}

/* Checks that archive and ledger belong together: by their hash chain, a common entry, or an empty journal. */
static bool check_kinship(struct comparison *c, struct fork *f)
{
    struct chain live;
    f->is_same_chain = chain_is_same_ledger(&c->archive.chain, &c->info.start);
    f->has_other_chain = c->archive.chain.exists && !f->is_same_chain;
    if (f->end.n == 0 && c->base.n == 0 && c->info.added > 0) {
        return ledger_client_fail(c->client,
                                  "the archive has no entries: check its files, or replay without this ledger");
    }
    if (f->end.n < c->base.n) {
        return fail_foreign(c);
    }
    if (f->is_same_chain && c->chain.exists) {
        return journal_chain_at(c->client, c->chain.n, &live) &&
               (chain_is_same_point(&live, &c->chain) || fail_foreign(c));
    }
    return f->common.hash != 0 || c->info.added == 0 || fail_foreign(c);
}

/* Sets `is_used` if the journal has more than timeouts after the fork. An exact replay can undo only timeouts. */
static bool check_used(struct comparison *c, struct fork *f)
{
    struct record entry;
    c->read = f->common;
    for (uint64_t before = UINT64_MAX; f->common.n < f->end.n && !f->is_used && c->read.n != before;) {
        before = c->read.n;
        c->page.len = 0;
        const enum journal_status status = journal_fetch(c->client, &c->read, &c->page, NULL);
        if (status != JOURNAL_OK) {
            return status != JOURNAL_FAILED && fail_foreign(c);
        }
        for (size_t at = 0; record_from_lines(&entry, &c->page, &at, &c->room);) {
            f->is_used = f->is_used || !record_has(&entry, "kind", "timeout");
        }
    }
    return true;
}

/* Sets `restored_ms`, the time from which the restore lost entries. The seal reveals it even after an earlier replay,
 * which acknowledges files but leaves the seal as the backup had it, until an archiver runs. */
static void find_restored_time(struct comparison *c, struct fork *f)
{
    struct segments *segments = &c->archive.segments;
    const uint64_t unsealed = journal_id_ms(request_arg(c->info.seal)) + 1;
    struct segment first = {0};
    f->restored_ms = f->lost_ms;
    if (unsealed <= segments->last && segment_read(segments, unsealed, &first) && first.chain.exists &&
        journal_id_ms(request_arg(first.first.id)) < f->lost_ms) {
        f->restored_ms = journal_id_ms(request_arg(first.first.id));
    }
    free(first.content.data);
}

/* Seeks the archive to c->base, or back to the entry of --head if an interrupted replay has already passed that. */
static bool seek(struct comparison *c, const struct chain *head)
{
    struct ledger_reader *h = &c->archive;
    uint64_t number = 0;
    if (!head->exists || head->n >= c->base.n) {
        return segments_list(&h->segments) && ledger_reader_seek(h, journal_id_ms(request_arg(c->base.id)));
    }
    const bool ok = segments_list(&h->segments) && segments_seek(&h->segments, UINT64_MAX, head->n + 1, &number);
    ledger_reader_seek_segment(h, number);
    return ok;
}

static bool walk(struct comparison *c, const char *place, const struct chain *head, struct fork *f)
{
    struct ledger_reader *h = &c->archive;
    enum ledger_reader_status status = LEDGER_READER_FAILED;
    if (!ledger_reader_init(h, &c->offline, place, false)) {
        return ledger_client_fail(c->client, "%s", c->offline.error);
    }
    if (!journal_info(c->client, h->segments.consumer, &c->info)) {
        return false;
    }
    c->base = c->info.has_consumer ? c->info.acknowledged : c->info.trimmed;
    c->base.hash = 0;
    c->read = c->base;
    *f = (struct fork){.common = c->base, .has_consumer = c->info.has_consumer, .lost_ms = UINT64_MAX};
    const bool ok = seek(c, head);
    while (ok && (status = ledger_reader_next(h)) == LEDGER_READER_ENTRY) {
        c->has_met_head = c->has_met_head || chain_is_same_point(&h->chain, head);
        if (h->n > c->base.n && h->n <= head->n && h->before.n + 1 != h->chain.n) {
            return ledger_client_fail(c->client,
                                      "--head does not cover entry %" PRIu64
                                      ": the files were edited, or the backup is older than the hash chain",
                                      h->n);
        }
        if (!take_entry(c, f)) {
            return false;
        }
    }
    if (status != LEDGER_READER_END) {
        return ledger_client_fail(c->client, "%s", c->offline.error);
    }
    return !head->exists || c->has_met_head ||
           ledger_client_fail(c->client, "the archive's entries don't lead to --head");
}

bool fork_find(struct ledger_client *client, const char *place, const struct chain *head, struct fork *fork)
{
    struct comparison c = {
        .client = client, .now_ms = wall_ms(), .offline = {.key = client->key, .database = client->database}};
    const bool ok = walk(&c, place, head, fork) && check_kinship(&c, fork) && check_used(&c, fork);
    if (ok) {
        find_restored_time(&c, fork);
        memcpy(fork->consumer, c.archive.segments.consumer, sizeof fork->consumer);
        memcpy(fork->refusals, c.archive.segment.refusals, sizeof fork->refusals);
    }
    ledger_reader_fini(&c.archive);
    free(c.page.data);
    free(c.room.data);
    return ok;
}
