#include "cmd/lockstep/ledger/history.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/continuity/continuity.h"

static bool fail_diverged(struct history *h, uint64_t n)
{
    return books_fail(h->books,
                      "the journal does not continue entry %" PRIu64
                      ": the ledger was restored from a backup, or the archive was edited or is of another ledger. "
                      "--offline reads the archive alone",
                      n);
}

/* The journal is trimmed beyond the archive, so no entry can be compared. */
static bool check_history(struct history *h, const struct segment *last)
{
    const struct group_history live = books_history(h->books);
    struct continuity stored = {.what = "the archive",
                                .remedy = "It may show transfers that the ledger lacks: --offline reads it alone",
                                .id = last->history};
    const enum continuity_verdict verdict = continuity_compare(&stored, &live);
    if (verdict == CONTINUITY_FORKED || verdict == CONTINUITY_FOREIGN) {
        return books_fail(h->books, "%s", stored.message);
    }
    if (verdict != CONTINUITY_SAME) {
        fputs("lockstep ledger: warning: the journal is trimmed beyond the archive, and no history id shows that they "
              "belong together. After a restore, the archive may show transfers that were lost\n",
              stderr);
    }
    return true;
}

/* A damaged last segment is reported when the reader reaches it. */
static bool check_end(struct history *h)
{
    struct segment last = {0};
    enum journal_status status = JOURNAL_OK;
    if (segment_read(&h->segments, h->segments.last, &last)) {
        status = journal_fetch(h->books, &last.last, &h->page);
    }
    free(last.content.data);
    if (status == JOURNAL_TRIMMED) {
        return check_history(h, &last);
    }
    return status == JOURNAL_DIVERGED ? fail_diverged(h, last.last.n) : status != JOURNAL_FAILED;
}

bool history_init(struct history *h, struct books *books, const char *archive, uint64_t from_ms)
{
    struct record info;
    *h = (struct history){.books = books, .added = UINT64_MAX, .known_ms = UINT64_MAX};
    if (books->target != NULL) {
        if (!books_info(books, &info)) {
            return false;
        }
        h->added = record_number(&info, "added");
        h->trimmed_n = h->added - record_number(&info, "entries");
        h->known_ms = h->trimmed_n > 0 ? journal_id_ms(record_get(&info, "last-trimmed")) + 1 : 0;
    }
    if (archive == NULL) {
        return true;
    }
    if (!segments_init(&h->segments, books, archive) || !segments_read_label(&h->segments)) {
        return false;
    }
    if (h->segments.consumer[0] == '\0') {
        return books_fail(books, "%s. Give --archive the place to which lockstep ledger archive writes", books->error);
    }
    return segments_list(&h->segments) && (books->target == NULL || h->segments.last == 0 || check_end(h)) &&
           segments_seek(&h->segments, from_ms, &h->next_segment);
}

void history_fini(struct history *h)
{
    segments_fini(&h->segments);
    free(h->segment.content.data);
    free(h->page.data);
    free(h->room.data);
}

static bool has_segment(const struct history *h)
{
    return h->segments.last > 0 && h->next_segment <= h->segments.last;
}

static enum history_status load_segment(struct history *h)
{
    char previous[TRAILER_DIGEST_MAX], name[SEGMENT_NAME_MAX];
    const uint64_t number = h->next_segment > 0 ? h->next_segment : h->segments.first;
    struct iovec line;
    memcpy(previous, h->segment.digest, sizeof previous);
    h->next_segment = number + 1;
    if (!segment_read(&h->segments, number, &h->segment)) {
        uint64_t next = 0;
        if (h->books->is_transient || !segments_next(&h->segments, number + 1, &next)) {
            return HISTORY_FAILED;
        }
        h->next_segment = next > 0 ? next : h->next_segment;
        h->segment.digest[0] = '\0';
        h->is_broken = true;
        return HISTORY_FAULT;
    }
    h->lines = &h->segment.content;
    h->at = h->segment.entries_at;
    for (uint64_t n = h->segment.first.n; n <= h->n && lines_next(h->lines, &h->at, &line);) {
        n++; /* was read from the journal */
    }
    if (h->segment.last.n > h->n) {
        h->position = h->segment.last;
    }
    if (previous[0] != '\0' && strcmp(previous, h->segment.previous) != 0) {
        books_fail(h->books,
                   "%s/%s does not name the checksum of the file before it: one of them was edited or replaced",
                   h->segments.storage.name, segment_name(number, name));
        return HISTORY_FAULT;
    }
    return HISTORY_ENTRY;
}

static enum history_status load_page(struct history *h)
{
    const bool has_archive = h->segments.consumer[0] != '\0', is_first = h->position.n == 0;
    h->page.len = h->at = 0;
    const enum journal_status status = journal_fetch(h->books, &h->position, &h->page);
    if (status == JOURNAL_FAILED || (status == JOURNAL_DIVERGED && !fail_diverged(h, h->position.n)) ||
        ((status == JOURNAL_TRIMMED || is_first) && has_archive && !segments_list(&h->segments))) {
        return HISTORY_FAILED;
    }
    if (has_segment(h)) {
        return HISTORY_ENTRY;
    }
    if (status == JOURNAL_OK) {
        h->lines = &h->page;
        return h->page.len > 0 ? HISTORY_ENTRY : HISTORY_END;
    }
    books_fail(h->books, "the entries after %" PRIu64 " were trimmed from the journal%s", h->position.n,
               has_archive ? ", and are missing from the archive" : " meanwhile: give --archive");
    h->position = (struct journal_position){0};
    h->is_broken = true;
    return has_archive ? HISTORY_FAULT : HISTORY_FAILED;
}

static enum history_status take_line(struct history *h, struct iovec line)
{
    char error[RECORD_ERROR_MAX];
    const uint64_t n = record_from_json(&h->entry, line, &h->room, error) ? record_number(&h->entry, "n") : 0;
    if (n <= h->n) {
        books_fail(h->books, "the line after entry %" PRIu64 " is invalid or repeats an entry", h->n);
        return HISTORY_FAULT;
    }
    if (h->n > 0 && n > h->n + 1 && !h->is_broken) {
        books_fail(h->books, "the entries %" PRIu64 " to %" PRIu64 " are missing", h->n + 1, n - 1);
        h->at -= line.iov_len + 1;
        h->is_broken = true;
        return HISTORY_FAULT;
    }
    h->ms = journal_id_ms(record_get(&h->entry, "entry"));
    if (h->n == 0 && (n == 1 || n != h->trimmed_n + 1)) {
        h->known_ms = n == 1 ? 0 : h->ms + 1;
    }
    h->n = n;
    h->is_broken = false;
    return HISTORY_ENTRY;
}

enum history_status history_next(struct history *h)
{
    struct iovec line;
    while (h->lines == NULL || !lines_next(h->lines, &h->at, &line)) {
        h->lines = NULL;
        const enum history_status status = has_segment(h)             ? load_segment(h)
                                           : h->books->target != NULL ? load_page(h)
                                                                      : HISTORY_END;
        if (status == HISTORY_END && h->n == 0 && h->added > h->trimmed_n) {
            h->known_ms = UINT64_MAX; /* the rest of the journal was trimmed meanwhile */
        }
        if (status != HISTORY_ENTRY) {
            return status;
        }
    }
    return take_line(h, line);
}

enum history_status history_next_past(struct history *h)
{
    return h->n < h->added ? history_next(h) : HISTORY_END;
}
