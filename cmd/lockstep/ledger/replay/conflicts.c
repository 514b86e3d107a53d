#include "cmd/lockstep/ledger/replay/conflicts.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

enum { SUBJECT_FLOOR, SUBJECT_STATE, SUBJECT_LIMIT };

struct counted {
    struct named key;
    uint64_t n;
};

/* Returns the account and the setting that the entry changes. A limit's text begins with its window. */
static struct named subject_of(const struct record *entry)
{
    return (struct named){record_get(entry, "from"), record_has(entry, "kind", "limit")
                                                         ? SUBJECT_LIMIT + journal_id_ms(record_get(entry, "data"))
                                                     : record_has(entry, "kind", "state") ? SUBJECT_STATE
                                                                                          : SUBJECT_FLOOR};
}

static struct counted *setting_of(struct conflicts *c, const struct record *entry)
{
    const struct iovec account = record_get(entry, "from"), text = record_get(entry, "data");
    c->name.len = 0;
    lines_add(&c->name, account.iov_base, account.iov_len);
    lines_add(&c->name, text.iov_base, text.iov_len);
    return named_add(&c->settings, (struct named){{c->name.data, c->name.len}, account.iov_len},
                     sizeof(struct counted));
}

/* True if a client has changed this setting after the archive's end. A replayed entry has its archived time or its
 * predecessor's, so one that begins a later millisecond is a client's. Reopening an account does not count. */
static bool is_decision(const struct record *entry, uint64_t end_ms)
{
    const struct iovec id = record_get(entry, "entry");
    return journal_id_ms(id) > end_ms && memmem(id.iov_base, id.iov_len, "-0", 2) != NULL &&
           !record_has(entry, "kind", "open");
}

/* Counts, for each setting, the journal entries that the archive has yet to match. A client's change counts twice, so
 * it always stays unmatched. */
bool conflicts_init(struct conflicts *c, struct ledger_client *client, struct journal_position fork, uint64_t end_ms)
{
    struct lines page = {0}, room = {0};
    enum journal_status status;
    struct record entry;
    uint64_t before;
    do {
        before = fork.n;
        page.len = 0;
        status = journal_fetch(client, &fork, &page, NULL);
        for (size_t at = 0; record_from_lines(&entry, &page, &at, &room);) {
            if (record_get(&entry, "id").iov_len == 0) {
                struct counted *subject = named_add(&c->subjects, subject_of(&entry), sizeof *subject);
                subject->n += 1 + is_decision(&entry, end_ms);
                setting_of(c, &entry)->n++;
            }
        }
    } while (status == JOURNAL_OK && fork.n - before >= JOURNAL_PAGE_ENTRIES / 2);
    free(page.data);
    free(room.data);
    return status == JOURNAL_OK ||
           (status != JOURNAL_FAILED && ledger_client_fail(client, "the journal was trimmed or replaced meanwhile"));
}

void conflicts_fini(struct conflicts *c)
{
    tdestroy(c->subjects, free);
    tdestroy(c->settings, free);
    tdestroy(c->ids, free);
    free(c->name.data);
}

enum conflict conflicts_check(struct conflicts *c, const struct record *entry)
{
    struct iovec id = record_get(entry, "id");
    char text[TIMED_ID_TEXT_MAX];
    if (record_has(entry, "kind", "transfer") || record_has(entry, "kind", "pending")) {
        id = journal_canonical_id(id, text);
        struct counted *uses = named_add(&c->ids, (struct named){id, 0}, sizeof *uses);
        return uses->n++ > 0 ? CONFLICT_REUSED_ID : CONFLICT_NONE;
    }
    struct counted *subject = id.iov_len == 0 ? named_find(&c->subjects, subject_of(entry)) : NULL;
    if (subject == NULL || subject->n == 0) {
        return CONFLICT_NONE;
    }
    struct counted *same = setting_of(c, entry);
    if (same->n == 0) {
        return CONFLICT_NEWER_SETTING;
    }
    same->n--;
    subject->n--;
    return CONFLICT_PRESENT;
}
