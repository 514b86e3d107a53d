#include "cmd/lockstep/ledger/ledger_reader.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/ledger/archive/owner.h"

static bool fail_diverged(struct ledger_reader *h, uint64_t n)
{
    return ledger_client_fail(
        h->client,
        "the journal does not continue entry %" PRIu64
        ": the ledger was restored from a backup, or the archive was edited or is of another ledger. "
        "lockstep ledger replay brings lost transfers back, and --offline reads the archive alone",
        n);
}

/* Compares history ids, for a journal that is trimmed beyond the archive and so shares no entry with it. */
static bool check_continuity(struct ledger_reader *h)
{
    struct owner owner;
    if (!owner_read(&h->segments, &owner)) {
        return false;
    }
    const struct history_id live = ledger_client_history_id(h->client);
    struct continuity stored = {.what = "the archive",
                                .remedy = "It may show transfers that the ledger lacks: --offline reads it alone",
                                .id = owner.history_id};
    const enum continuity_result verdict = continuity_compare(&stored, &live);
    if (verdict == CONTINUITY_FORKED || verdict == CONTINUITY_FOREIGN) {
        return ledger_client_fail(h->client, "%s", stored.message);
    }
    if (verdict != CONTINUITY_SAME) {
        fputs("lockstep ledger: warning: the journal is trimmed beyond the archive, and no history id shows that they "
              "belong together. After a restore, the archive may show transfers that were lost\n",
              stderr);
    }
    return true;
}

/* Compares the last segment with the journal. Without a ledger, that segment names the index. A damaged one is reported
 * when the reader reaches it. */
static bool check_end(struct ledger_reader *h)
{
    struct segment last = {0};
    enum journal_status status = JOURNAL_OK;
    if (h->segments.last > 0 && segment_read(&h->segments, h->segments.last, &last)) {
        if (h->client->target != NULL) {
            status = journal_fetch(h->client, &last.last, &h->page, NULL);
        } else if (last.index[0] != '\0') {
            (void)index_init(&h->index, &h->segments, last.index);
        }
    }
    free(last.content.data);
    if (status == JOURNAL_TRIMMED) {
        return check_continuity(h);
    }
    return status == JOURNAL_DIVERGED ? fail_diverged(h, last.last.n) : status != JOURNAL_FAILED;
}

/* True if the sealed segment is the archive's last one, which makes listing the files unnecessary. */
static bool ends_with_seal(struct ledger_reader *h)
{
    const struct index_node *sealed = &h->index.path[0];
    char name[SEGMENT_NAME_MAX];
    h->segments.last = sealed->number;
    return h->index.depth > 0 && !storage_has(&h->segments.storage, segment_name(sealed->number + 1, name)) &&
           h->segments.storage.failure == STORAGE_ABSENT;
}

/* True if reading must stop because a part of the index was unreadable for a reason other than damage. */
static bool is_stopped_by_index(const struct ledger_reader *h)
{
    return h->client->is_transient || (h->is_strict && h->segments.has_newer_index);
}

bool ledger_reader_init(struct ledger_reader *h, struct ledger_client *client, const char *archive, bool is_strict)
{
    *h = (struct ledger_reader){
        .client = client, .is_strict = is_strict, .info.added = UINT64_MAX, .known_ms = UINT64_MAX};
    if (archive != NULL && (!segments_init(&h->segments, client, archive) || !segments_read_label(&h->segments))) {
        return false;
    }
    if (archive != NULL && h->segments.consumer[0] == '\0') {
        return ledger_client_fail(client, "%s. Give --archive the place to which lockstep ledger archive writes",
                                  client->error);
    }
    if (client->target != NULL) {
        if (!journal_info(client, h->segments.consumer, &h->info)) {
            return false;
        }
        h->known_ms = h->info.trimmed.n > 0 ? journal_id_ms(request_arg(h->info.trimmed.id)) + 1 : 0;
        h->chain = h->info.start;
    }
    h->lacks_index = h->info.seal[0] != '\0' && !index_init(&h->index, &h->segments, h->info.seal);
    if (h->lacks_index && is_stopped_by_index(h)) {
        return false;
    }
    return archive == NULL || (!is_strict && ends_with_seal(h)) || (segments_list(&h->segments) && check_end(h));
}

void ledger_reader_fini(struct ledger_reader *h)
{
    index_fini(&h->index);
    segments_fini(&h->segments);
    free(h->segment.content.data);
    free(h->page.data);
    free(h->room.data);
}

void ledger_reader_seek_segment(struct ledger_reader *h, uint64_t number)
{
    h->next_segment = number;
}

/* Seeks to `ms` without the index. A file of release 0.4.0 does not state the hash with which it begins, so then the
 * seek goes back to the start of the chain. */
static bool seek_by_probes(struct ledger_reader *h, uint64_t ms)
{
    struct segment found = {0};
    const struct chain *start = &h->info.start;
    bool ok = segments_list(&h->segments) && segments_seek(&h->segments, ms, UINT64_MAX, &h->next_segment);
    if (ok && start->exists && h->next_segment > h->segments.first &&
        segment_read(&h->segments, h->next_segment, &found) && !found.chain.exists && found.first.n > start->n + 1) {
        ok = segments_seek(&h->segments, UINT64_MAX, start->n + 2, &h->next_segment);
    }
    free(found.content.data);
    return ok;
}

bool ledger_reader_seek(struct ledger_reader *h, uint64_t ms)
{
    const struct index_node *node = h->index.depth > 0 && ms > 0 ? index_seek(&h->index, &h->segments, 0, ms) : NULL;
    h->lacks_node = h->index.depth > 0 && ms > 0 && node == NULL;
    h->knows_start = node != NULL && node->number > node->first;
    h->known_ms = h->knows_start ? ms : h->known_ms;
    if (node != NULL && (h->knows_start || node->number == 1)) {
        h->next_segment = node->number;
        return true;
    }
    return h->segments.consumer[0] == '\0' || seek_by_probes(h, ms);
}

bool ledger_reader_seek_checkpoint(struct ledger_reader *h, uint64_t ms, bool *found)
{
    struct segment first = {0};
    *found = false;
    if (h->index.depth == 0) {
        return true;
    }
    const struct index_node *node = index_seek(&h->index, &h->segments, 0, ms);
    if (node == NULL || node->checkpoint == 0) {
        return node != NULL;
    }
    /* The index does not know the time before its first segment. */
    const bool is_first = node->number == node->first,
               ok = !is_first || segment_read(&h->segments, node->number, &first);
    free(first.content.data);
    *found = ok && (first.first.n <= 1 || journal_id_ms(request_arg(first.first.id)) < ms);
    if (*found) {
        h->next_segment = node->checkpoint;
        h->knows_start = true;
        h->known_ms = ms;
    }
    return ok;
}

static bool has_segment(const struct ledger_reader *h)
{
    return h->segments.last > 0 && h->next_segment <= h->segments.last;
}

static enum ledger_reader_status fault_in_segment(struct ledger_reader *h, const char *what)
{
    char name[SEGMENT_NAME_MAX];
    ledger_client_fail(h->client, "%s/%s %s", h->segments.storage.name, segment_name(h->segment.number, name), what);
    return LEDGER_READER_FAULT;
}

static enum ledger_reader_status check_seal(struct ledger_reader *h)
{
    if (!index_covers(&h->index, h->segment.number)) {
        return LEDGER_READER_ENTRY;
    }
    const struct index_node *node = index_seek(&h->index, &h->segments, h->segment.number, 0);
    if (node == NULL) {
        h->lacks_node = true;
        return is_stopped_by_index(h) ? LEDGER_READER_FAILED : h->is_strict ? LEDGER_READER_FAULT : LEDGER_READER_ENTRY;
    }
    h->is_sealed = strcmp(node->digest, h->segment.digest) == 0;
    h->checkpoint = h->is_sealed && node->checkpoint == node->number ? node : NULL;
    return h->is_sealed ? LEDGER_READER_ENTRY
                        : fault_in_segment(h, "is not the file that was archived: it was edited or replaced");
}

/* Checks a segment's header. Its hash can be adopted unverified: a wrong one won't lead to the ledger's hash. */
static enum ledger_reader_status check_header(struct ledger_reader *h, const char *previous)
{
    const struct chain *stated = &h->segment.chain, known = h->chain;
    if (stated->exists && known.exists && !chain_is_same_ledger(stated, &known)) {
        return fault_in_segment(h, "is of another ledger");
    }
    if (stated->exists && stated->n >= known.n) {
        h->chain = *stated;
        h->is_unproven = h->is_unproven && (h->is_strict || !h->is_sealed);
    }
    if (previous[0] != '\0' && strcmp(previous, h->segment.previous) != 0) {
        return fault_in_segment(h,
                                "does not name the checksum of the file before it: one of them was edited or replaced");
    }
    if (stated->exists && known.exists && stated->n == known.n && !chain_is_same_point(stated, &known)) {
        return fault_in_segment(h, "does not continue the hash of the entries before it: they were edited or replaced");
    }
    return LEDGER_READER_ENTRY;
}

static enum ledger_reader_status load_segment(struct ledger_reader *h)
{
    char previous[TRAILER_DIGEST_MAX];
    const uint64_t number = h->next_segment > 0 ? h->next_segment : h->segments.first;
    struct iovec line;
    memcpy(previous, h->segment.digest, sizeof previous);
    h->next_segment = number + 1;
    h->is_sealed = false;
    if (!segment_read(&h->segments, number, &h->segment)) {
        uint64_t next = 0;
        if (h->client->is_transient || !segments_next(&h->segments, number + 1, &next)) {
            return LEDGER_READER_FAILED;
        }
        h->next_segment = next > 0 ? next : h->next_segment;
        h->segment.digest[0] = '\0';
        h->is_broken = true;
        return LEDGER_READER_FAULT;
    }
    h->lines = &h->segment.content;
    h->at = h->segment.entries_at;
    for (uint64_t n = h->segment.first.n; n <= h->journal_n && lines_next(h->lines, &h->at, &line);) {
        n++;
    }
    if (h->segment.last.n > h->n) {
        h->position = h->segment.last;
    }
    const enum ledger_reader_status status = check_seal(h);
    return status == LEDGER_READER_ENTRY ? check_header(h, previous) : status;
}

/* Compares the archive's hash chain with the ledger's. If the journal is trimmed beyond it, entries stay unproven. */
static enum ledger_reader_status compare_chain(struct ledger_reader *h)
{
    struct chain live;
    if (!journal_chain_at(h->client, h->chain.n, &live)) {
        return LEDGER_READER_FAILED;
    }
    h->is_unproven = !live.exists;
    if (live.exists && !chain_is_same_point(&live, &h->chain)) {
        ledger_client_fail(h->client,
                           "the archive's entries up to %" PRIu64
                           " don't have the ledger's hash: they were edited, or are of another ledger",
                           h->chain.n);
        return LEDGER_READER_FAULT;
    }
    return LEDGER_READER_ENTRY;
}

static enum ledger_reader_status load_page(struct ledger_reader *h)
{
    const bool has_archive = h->segments.consumer[0] != '\0', is_first = h->position.n == 0;
    const enum ledger_reader_status proof = h->is_unproven ? compare_chain(h) : LEDGER_READER_ENTRY;
    if (proof != LEDGER_READER_ENTRY) {
        return proof;
    }
    h->page.len = h->at = 0;
    const enum journal_status status = journal_fetch(h->client, &h->position, &h->page, NULL);
    if (status == JOURNAL_FAILED || (status == JOURNAL_DIVERGED && !fail_diverged(h, h->position.n)) ||
        ((status == JOURNAL_TRIMMED || is_first) && has_archive && !segments_list(&h->segments))) {
        return LEDGER_READER_FAILED;
    }
    if (has_segment(h)) {
        return LEDGER_READER_ENTRY;
    }
    h->is_unprovable = h->is_unprovable || h->is_unproven;
    h->is_unproven = false;
    if (status == JOURNAL_OK) {
        h->lines = &h->page;
        return h->page.len > 0 ? LEDGER_READER_ENTRY : LEDGER_READER_END;
    }
    ledger_client_fail(h->client, "the entries after %" PRIu64 " were trimmed from the journal%s", h->position.n,
                       has_archive ? ", and are missing from the archive" : " meanwhile: give --archive");
    h->position = (struct journal_position){0};
    h->is_broken = true;
    return has_archive ? LEDGER_READER_FAULT : LEDGER_READER_FAILED;
}

static enum ledger_reader_status link_entry(struct ledger_reader *h)
{
    const bool is_live = h->lines == &h->page;
    if (is_live && h->chain.n < h->info.after_trimmed.n) {
        h->chain = h->info.after_trimmed;
    }
    h->before = h->chain;
    if (!chain_add(&h->chain, &h->entry)) {
        ledger_client_fail(h->client, "entry %" PRIu64 " has an invalid or unknown field", h->n);
        return LEDGER_READER_FAULT;
    }
    if (is_live) {
        h->journal_n = h->n;
    } else if (h->n <= h->info.start.n) { /* only the index can vouch for it */
        h->is_unprovable = h->is_unprovable || (!h->is_sealed && (h->lacks_index || h->lacks_node));
    } else if (h->info.start.exists && (h->is_strict || !h->is_sealed)) {
        *(h->chain.n == h->n ? &h->is_unproven : &h->is_unprovable) = true;
    }
    return LEDGER_READER_ENTRY;
}

static enum ledger_reader_status take_line(struct ledger_reader *h, struct iovec line)
{
    char error[RECORD_ERROR_MAX];
    const uint64_t n = record_from_json(&h->entry, line, &h->room, error) ? record_number(&h->entry, "n") : 0;
    if (n <= h->n) {
        ledger_client_fail(h->client, "the line after entry %" PRIu64 " is invalid or repeats an entry", h->n);
        return LEDGER_READER_FAULT;
    }
    if (h->n > 0 && n > h->n + 1 && !h->is_broken) {
        ledger_client_fail(h->client, "the entries %" PRIu64 " to %" PRIu64 " are missing", h->n + 1, n - 1);
        h->at -= line.iov_len + 1;
        h->is_broken = true;
        return LEDGER_READER_FAULT;
    }
    h->ms = journal_id_ms(record_get(&h->entry, "entry"));
    if (h->n == 0 && !h->knows_start && (n == 1 || n != h->info.trimmed.n + 1)) {
        h->known_ms = n == 1 ? 0 : h->ms + 1;
    }
    h->n = n;
    h->is_broken = false;
    return link_entry(h);
}

enum ledger_reader_status ledger_reader_next(struct ledger_reader *h)
{
    struct iovec line;
    h->checkpoint = NULL;
    if (h->lacks_index && h->is_strict) {
        h->lacks_index = false;
        if (!index_init(&h->index, &h->segments, h->info.seal)) {
            return LEDGER_READER_FAULT;
        }
    }
    while (h->lines == NULL || !lines_next(h->lines, &h->at, &line)) {
        h->lines = NULL;
        const enum ledger_reader_status status = has_segment(h)              ? load_segment(h)
                                                 : h->client->target != NULL ? load_page(h)
                                                                             : LEDGER_READER_END;
        if (status == LEDGER_READER_END && h->n == 0 && h->info.added > h->info.trimmed.n) {
            h->known_ms = UINT64_MAX; /* the rest of the journal was trimmed meanwhile */
        }
        if (status != LEDGER_READER_ENTRY) {
            return status;
        }
    }
    return take_line(h, line);
}

enum ledger_reader_status ledger_reader_next_past(struct ledger_reader *h)
{
    return h->n < h->info.added ? ledger_reader_next(h) : LEDGER_READER_END;
}

uint64_t ledger_reader_late_segment(const struct ledger_reader *h)
{
    return h->index.path[0].late;
}

bool ledger_reader_has_more_files(const struct ledger_reader *h)
{
    return h->is_unproven || has_segment(h) || (h->lines == &h->segment.content && h->at < h->lines->len);
}

bool ledger_reader_prove(struct ledger_reader *h)
{
    enum ledger_reader_status status = LEDGER_READER_ENTRY;
    while (h->is_unproven && status == LEDGER_READER_ENTRY) {
        status = ledger_reader_next(h);
    }
    if (status == LEDGER_READER_FAULT || (status != LEDGER_READER_FAILED && h->is_unprovable)) {
        return ledger_client_fail(
            h->client, "the ledger does not vouch for the archive: %s. --offline reads the archive alone",
            status == LEDGER_READER_FAULT ? h->client->error : "files of its index or of its hash chain are missing");
    }
    return status != LEDGER_READER_FAILED;
}
