/* Brings back what a ledger is beside its entries: the ledger itself, its settings, and its consumers.
 *
 * A consumer comes back without its position. What it has done in other keys since the backup is lost, so it must read
 * those entries again. */
#include "cmd/lockstep/ledger/archive/settings.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/copy/upload.h"
#include "cmd/lockstep/ledger/replay/replay.h"

/* --- The ledger --------------------------------------------------------------------------------------------------- */

/* Imports a ledger without entries that has the archive's hash chain, and suspends it. */
static bool create(struct replay_ledger *l, const struct chain *chain)
{
    const struct chain_text text = chain_format(chain);
    struct lines room = {0};
    struct upload upload;
    struct record head;
    bool ok = record_from_lines(&head, &l->settings, &(size_t){0}, &room) && head.n + 4 <= RECORD_FIELDS_MAX;
    if (ok) {
        record_append(&head, "id", request_arg(text.identity));
        record_append(&head, "chain-start", request_arg(text.start));
        record_append(&head, "start-hash", request_arg(text.hash));
        record_append(&head, "trimmed-hash", request_arg(text.hash));
    }
    ok = (ok || ledger_client_fail(&l->client, "the archive's settings are invalid")) &&
         upload_begin(&upload, &l->client) && upload_add(&upload, &head, 1) && upload_commit(&upload) &&
         ledger_client_ask_level(&l->client);
    free(room.data);
    return ok && (!l->client.has_terms ||
                  ledger_client_call(&l->client, LEDGER_ARGS("LEDGER.CONFIG", ledger_key_arg, "SUSPEND"), NULL));
}

/* Creates a missing ledger, provided that the archive begins with the ledger's first entry. */
static bool rebuild(struct replay *r, struct replay_ledger *l, struct segments *segments)
{
    struct segment first = {0};
    bool ok = segments_list(segments) && (segments->first != 1 || segment_read(segments, 1, &first));
    if (ok && first.first.n == 1 && first.chain.exists && first.chain.start == 0) {
        ok = create(l, &first.chain);
        if (ok) {
            replay_note(r, l, "note: the cluster had no such ledger, so it is rebuilt from the archive alone");
        }
    }
    free(first.content.data);
    return ok;
}

bool replay_prepare(struct replay *r, struct replay_ledger *l)
{
    struct segments segments;
    bool ok = segments_init(&segments, &l->client, l->place) && segments_read_label(&segments) &&
              (segments.consumer[0] == '\0' || settings_read(&segments, &l->settings));
    if (ok && l->settings.len > 0 && !ledger_client_info(&l->client, &(struct record){0}) &&
        ledger_client_error_is(&l->client, "NOLEDGER")) {
        ok = rebuild(r, l, &segments);
    }
    segments_fini(&segments);
    return ok || replay_fail(r, l);
}

/* --- Settings and consumers --------------------------------------------------------------------------------------- */

/* Applies the archived settings. TIMEDIDS and WIDE can't be turned off, so they are applied even if not `is_newer`. */
static bool configure(struct replay *r, struct replay_ledger *l, const struct record *wanted, bool is_newer)
{
    char keep[RECORD_DIGITS_MAX], dedup[RECORD_DIGITS_MAX], text[120] = "";
    struct journal_info info;
    if (!journal_info(&l->client, "", &info)) {
        return false;
    }
    l->keeps_s[0] = info.keep_s;
    l->keeps_s[1] = is_newer ? record_number(wanted, "keep") : 0;
    const char *words[10] = {"LEDGER.CONFIG", ledger_key_arg}, **more = words + 2;
    (void)record_digits(keep, record_number(wanted, "keep"));
    (void)record_digits(dedup, record_number(wanted, "dedup"));
    if (record_has(wanted, "timedids", "1")) {
        *more++ = "TIMEDIDS";
    }
    if (record_has(wanted, "wide", "1")) {
        *more++ = "WIDE";
    }
    const char **undoable = more;
    if (record_get(wanted, "keep").iov_len > 0) {
        *more++ = "KEEP";
        *more++ = keep;
    }
    *more++ = "DEDUP";
    *more++ = dedup;
    *more++ = record_has(wanted, "noarchive", "1") ? "NOARCHIVE" : "ARCHIVE";
    for (const char **word = words + 2; word < more; word++) {
        (void)snprintf(text + strlen(text), sizeof text - strlen(text), " %s", *word);
    }
    replay_note(r, l,
                is_newer ? "note: the ledger gets its archived settings:%s"
                         : "note: the ledger's settings may be newer than the archived ones, so KEEP, DEDUP and "
                           "ARCHIVE stay as they are. The archive has:%s",
                text);
    *undoable = is_newer ? *undoable : NULL;
    return words[2] == NULL || ledger_client_call(&l->client, words, NULL);
}

static bool create_consumer(struct replay_ledger *l, struct iovec name)
{
    const struct iovec argv[] = {request_arg("LEDGER.CONSUMER"), request_arg("CREATE"), l->client.key, name};
    l->fork.has_consumer = l->fork.has_consumer || record_compare(name, request_arg(l->fork.consumer)) == 0;
    return ledger_client_request(&l->client, argv, sizeof argv / sizeof argv[0]);
}

static bool has_line(const struct lines *lines, struct iovec wanted)
{
    struct iovec line;
    bool has = false;
    for (size_t at = 0; !has && lines_next(lines, &at, &line);) {
        has = record_compare(line, wanted) == 0;
    }
    return has;
}

/* Restores the consumers before the settings, so that a shorter KEEP trims nothing that they need. */
bool replay_settings(struct replay *r, struct replay_ledger *l)
{
    struct lines live = {0}, room = {0};
    struct record record;
    struct iovec line;
    if (l->settings.len == 0) {
        return true;
    }
    const bool is_newer = l->fork.common.n < l->fork.end.n; /* the archiver stores settings before entries */
    bool ok = settings_fetch(&l->client, &live);
    for (size_t at = l->settings.len; ok && lines_previous(&l->settings, &at, &line);) {
        if (has_line(&live, line) || !record_from_json(&record, line, &room, (char[RECORD_ERROR_MAX]){0})) {
            continue;
        }
        if (record_has(&record, "type", "ledger")) {
            ok = configure(r, l, &record, is_newer && !l->fork.is_used);
        } else if (record_has(&record, "type", "consumer")) {
            replay_note(r, l,
                        is_newer ? "note: the archived consumer \"%.*s\" is created. It begins at the oldest entry"
                                 : "note: the archive names the consumer \"%.*s\", which the ledger lacks",
                        RECORD_SHOWN(record_get(&record, "name")));
            ok = !is_newer || create_consumer(l, record_get(&record, "name"));
        }
    }
    for (size_t at = 0; ok && is_newer && lines_next(&live, &at, &line);) {
        if (!has_line(&l->settings, line) && record_from_json(&record, line, &room, (char[RECORD_ERROR_MAX]){0}) &&
            record_has(&record, "type", "consumer")) {
            replay_note(r, l, "note: the archive lacks the consumer \"%.*s\". If it is gone, destroy it again",
                        RECORD_SHOWN(record_get(&record, "name")));
        }
    }
    free(live.data);
    free(room.data);
    return ok || replay_fail(r, l);
}
