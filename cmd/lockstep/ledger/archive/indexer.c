#include "cmd/lockstep/ledger/archive/indexer.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/archive/rewind.h"
#include "cmd/lockstep/ledger/ledger_reader.h"
#include "cmd/lockstep/ledger/period.h"

/* A checkpoint is written each month, and when the segments since the last one have this many times its size. */
#define CHECKPOINT_SPACING 16u

/* Starts the index before the first segment, from `number` on, whose hash is known, or else after the last segment. */
static bool find_start(struct indexer *x, const struct journal_info *info, uint64_t number)
{
    struct segments *segments = x->segments;
    struct segment s = {.last = info->trimmed};
    bool ok = true, is_found = false;
    for (; ok && !is_found && segments->last > 0 && number <= segments->last; number++) {
        ok = segment_read(segments, number, &s);
        is_found = s.chain.exists || s.first.n <= info->start.n + 1;
    }
    free(s.content.data);
    x->node = (struct index_node){
        .number = s.number - is_found, .n = is_found ? s.first.n - 1 : s.last.n, .chain = info->start};
    x->node.first = x->node.number + 1;
    memcpy(x->node.digest, is_found ? s.previous : s.digest, sizeof x->node.digest);
    if (!ok || x->node.n <= info->start.n) {
        return ok;
    }
    if (is_found) {
        x->node.chain.n = s.chain.n;
        x->node.chain.hash = s.chain.hash;
        return true;
    }
    if (journal_chain_at(segments->client, x->node.n, &x->node.chain) && !x->node.chain.exists) {
        ledger_client_fail(segments->client, "the journal was trimmed meanwhile");
        segments->client->is_transient = true;
    }
    return x->node.chain.exists;
}

static bool load_balances(struct indexer *x)
{
    struct ledger_client *client = x->segments->client;
    struct ledger_reader h;
    bool ok = ledger_reader_init(&h, client, x->segments->storage.name, false);
    ledger_reader_seek_segment(&h, x->node.checkpoint);
    for (bool is_first = true; ok && h.n < x->node.n; is_first = false) {
        ok = ledger_reader_next(&h) == LEDGER_READER_ENTRY && h.is_sealed &&
             (!is_first || (h.checkpoint != NULL && checkpoint_read_accounts(&h.segments, h.checkpoint, &x->balances) &&
                            checkpoint_read_holds(&h.segments, h.checkpoint, &x->balances))) &&
             balances_follow(&x->balances, client, &h.entry);
    }
    ledger_reader_fini(&h);
    return ok;
}

/* Loads the balances from the last checkpoint. If that fails, as when the checkpoint was moved to cold storage, derives
 * them by rewinding the ledger's current balances. */
static bool find_balances(struct indexer *x)
{
    struct segments *s = x->segments;
    x->has_balances = x->node.checkpoint > 0 && load_balances(x);
    if (!x->has_balances) {
        balances_fini(&x->balances);
        x->node.due_bytes = 0;
        const uint64_t from = x->node.number < s->last || s->last == 0 ? x->node.number + 1 : s->last;
        x->has_balances = rewind_balances(s->client, s->storage.name, from, x->node.n, &x->balances);
    }
    if (!x->has_balances && ledger_client_error_is(s->client, "NOPERM")) {
        fputs("lockstep ledger archive: warning: the archive gets no checkpoints: allow this user +ledger.scan "
              "+ledger.holds\n",
              stderr);
        return true;
    }
    return x->has_balances;
}

bool indexer_begin(struct indexer *x, struct segments *segments, const struct journal_info *info, bool from_first)
{
    x->segments = segments;
    if (info->seal[0] != '\0' && !from_first) {
        return index_node_read(segments, info->seal, &x->node) && find_balances(x);
    }
    return find_start(x, info, from_first ? segments->first : segments->last) && find_balances(x);
}

void indexer_fini(struct indexer *x)
{
    free(x->node.content.data);
    balances_fini(&x->balances);
    *x = (struct indexer){0};
}

static bool fail_foreign(struct indexer *x, const struct segment *segment)
{
    char name[SEGMENT_NAME_MAX];
    return ledger_client_fail(
        x->segments->client,
        "%s/%s does not fit the ledger's hash chain: it was edited, or is of another ledger. lockstep "
        "ledger audit tells more",
        x->segments->storage.name, segment_name(segment->number, name));
}

static bool is_late(uint64_t watermark_ms, const struct record *entry)
{
    struct timed_id id;
    return watermark_ms > 0 && timed_id_parse(record_get(entry, "id"), &id) && timed_id_ms(&id) <= watermark_ms &&
           (record_has(entry, "kind", "transfer") || record_has(entry, "kind", "pending"));
}

static bool follow_entries(struct indexer *x, const struct segment *segment, struct index_node *node)
{
    struct lines room = {0};
    struct record entry;
    bool ok = strcmp(segment->previous, x->node.digest) == 0 &&
              (!segment->chain.exists || (chain_is_same_ledger(&segment->chain, &node->chain) &&
                                          chain_is_same_point(&segment->chain, &node->chain)));
    for (size_t at = segment->entries_at; ok && at < segment->content.len;) {
        ok = record_from_lines(&entry, &segment->content, &at, &room) && record_number(&entry, "n") == ++node->n &&
             chain_add(&node->chain, &entry) &&
             (!x->has_balances || balances_follow(&x->balances, x->segments->client, &entry));
        node->late = ok && is_late(node->watermark_ms, &entry) ? segment->number : node->late;
    }
    free(room.data);
    return ok || fail_foreign(x, segment);
}

static bool add_next(struct indexer *x, const struct segment *segment)
{
    const uint64_t bytes = segment->content.len - segment->entries_at;
    struct index_node node = x->node;
    struct lines parts = {0};
    bool ok = true;
    node.content = (struct lines){0};
    node.number = segment->number;
    node.watermark_ms = segment->watermark_ms > node.watermark_ms ? segment->watermark_ms : node.watermark_ms;
    node.ms = journal_id_ms(request_arg(segment->last.id));
    memcpy(node.digest, segment->digest, sizeof node.digest);
    if (x->has_balances && (node.due_bytes == 0 || node.ms > period_month_end_ms(x->node.ms))) {
        ok = checkpoint_write(x->segments, node.number, &x->balances, &parts, &node.due_bytes);
        node.checkpoint = node.number;
        node.due_bytes *= CHECKPOINT_SPACING;
    }
    node.due_bytes -= bytes < node.due_bytes ? bytes : node.due_bytes;
    ok = ok && follow_entries(x, segment, &node) && index_node_write(x->segments, &node, &x->node, &parts);
    free(parts.data);
    free(x->node.content.data);
    x->node = node;
    return ok;
}

bool indexer_add(struct indexer *x, const struct segment *segment)
{
    struct segment earlier = {0};
    bool ok = true;
    if (segment->number <= x->node.number) {
        return strcmp(segment->digest, x->node.digest) == 0 || fail_foreign(x, segment);
    }
    while (ok && x->node.number + 1 < segment->number) {
        ok = segment_read(x->segments, x->node.number + 1, &earlier) && add_next(x, &earlier);
    }
    free(earlier.content.data);
    return ok && add_next(x, segment);
}
