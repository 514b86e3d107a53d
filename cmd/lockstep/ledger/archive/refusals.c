#include "cmd/lockstep/ledger/archive/refusals.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/balances.h"

#define FOLDER "refusals"
#define SUFFIX ".jsonl"
#define MS_PER_FOLDER UINT64_C(100000000) /* about a day */
#define FILE_BYTES ((size_t)16 << 20)

const char *const refusal_fields[REFUSAL_FIELDS] = {"id", "hash", "deadline", "reason", "leg"};

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* The names in a folder that begin with a number of at least `least`. */
struct names {
    const char *suffix;
    uint64_t least;
    void *tree; /* a tree of struct named, each with a name and its number */
};

static void name_cb(void *ctx, const char *name, uint64_t stamp)
{
    struct names *names = ctx;
    const struct named key = {request_arg(name), journal_id_ms(request_arg(name))};
    (void)stamp;
    if (key.leg >= names->least && name[0] >= '0' && name[0] <= '9' &&
        strcmp(name + strspn(name, "0123456789abcdef-"), names->suffix) == 0) {
        (void)named_add(&names->tree, key, sizeof key);
    }
}

static void sorted_cb(void *sorted, void *item)
{
    const struct named *name = item;
    lines_add(sorted, name->name.iov_base, name->name.iov_len);
    lines_add(sorted, "\n", 1);
}

/* Appends the names as lines, in ascending order. */
static bool list(struct segments *s, const char *folder, const char *suffix, uint64_t least, struct lines *to)
{
    struct names names = {.suffix = suffix, .least = least};
    const bool ok = storage_list(&s->storage, folder, name_cb, &names) || segments_fail_storage(s);
    named_each(names.tree, sorted_cb, to);
    tdestroy(names.tree, free);
    return ok;
}

static bool list_files(struct segments *s, struct iovec day, uint64_t from_ms, struct lines *to)
{
    char folder[STORAGE_FILE_MAX];
    snprintf(folder, sizeof folder, FOLDER "/%.*s", RECORD_SHOWN(day));
    to->len = 0;
    return list(s, folder, SUFFIX, from_ms, to);
}

static bool read_file(struct segments *s, const char *name, bool (*each)(void *ctx, const struct record *line),
                      void *ctx)
{
    struct lines content = {0}, room = {0};
    struct record line;
    bool ok = segments_read_checked(s, name, &content);
    for (size_t at = 0; ok && record_from_lines(&line, &content, &at, &room);) {
        ok = each(ctx, &line);
    }
    free(content.data);
    free(room.data);
    return ok;
}

struct walk {
    const struct refusals_reader *reader;
    void *named; /* the files that other files refer to, and that have not been read yet */
    void *read;
    bool has_stopped;
};

static void expect_file(struct walk *w, struct iovec name)
{
    const char *slash = name.iov_len > 0 ? memrchr(name.iov_base, '/', name.iov_len) : NULL;
    const size_t len = slash != NULL ? (size_t)((const char *)name.iov_base + name.iov_len - slash - 1) : 0;
    if (len > 0 && journal_id_ms((struct iovec){(void *)(uintptr_t)(slash + 1), len}) >= w->reader->from_ms &&
        named_find(&w->read, (struct named){name, 0}) == NULL) {
        (void)named_add(&w->named, (struct named){name, 0}, sizeof(struct named));
    }
}

static bool line_cb(void *ctx, const struct record *line)
{
    struct walk *w = ctx;
    expect_file(w, record_get(line, "previous"));
    w->has_stopped = !w->reader->each(w->reader->ctx, line);
    return !w->has_stopped;
}

static void missing_cb(void *segments, void *item)
{
    const struct segments *s = segments;
    const struct named *file = item;
    ledger_client_fail(s->client, "%s/%.*s is missing, damaged or unreadable: restore it from a copy", s->storage.name,
                       RECORD_SHOWN(file->name));
}

bool refusals_read(struct segments *s, const struct refusals_reader *reader)
{
    struct walk w = {.reader = reader};
    struct lines days = {0}, files = {0};
    struct iovec day, file;
    bool ok = list(s, FOLDER, "", reader->from_ms / MS_PER_FOLDER, &days);
    expect_file(&w, request_arg(reader->newest));
    for (size_t day_at = 0; ok && lines_next(&days, &day_at, &day);) {
        ok = list_files(s, day, reader->from_ms, &files);
        for (size_t at = 0; ok && lines_next(&files, &at, &file);) {
            char name[STORAGE_FILE_MAX];
            snprintf(name, sizeof name, FOLDER "/%.*s/%.*s", RECORD_SHOWN(day), RECORD_SHOWN(file));
            named_remove(&w.named, (struct named){request_arg(name), 0});
            (void)named_add(&w.read, (struct named){request_arg(name), 0}, sizeof(struct named));
            if (!read_file(s, name, line_cb, &w)) {
                (void)named_add(&w.named, (struct named){request_arg(name), 0}, sizeof(struct named));
                ok = !w.has_stopped;
            }
        }
    }
    if (ok && w.named != NULL) {
        named_each(w.named, missing_cb, s);
        ok = false;
    }
    tdestroy(w.named, free);
    tdestroy(w.read, free);
    free(days.data);
    free(files.data);
    return ok;
}

/* --- Storing ------------------------------------------------------------------------------------------------------ */

static bool header_cb(void *ctx, const struct record *header)
{
    struct refusals *r = ctx;
    r->until_ms = record_number(header, "until");
    r->watermark_ms = record_number(header, "watermark");
    return false;
}

/* Continues after the newest file. If that can't be read, all refusals that the ledger has are stored again. */
static bool resume(struct refusals *r, struct segments *s)
{
    struct lines days = {0}, files = {0};
    struct iovec day, file;
    r->has_resumed =
        list(s, FOLDER, "", 0, &days) && (!lines_previous(&days, &days.len, &day) || list_files(s, day, 0, &files));
    if (r->has_resumed && lines_previous(&files, &files.len, &file)) {
        snprintf(r->newest, sizeof r->newest, FOLDER "/%.*s/%.*s", RECORD_SHOWN(day), RECORD_SHOWN(file));
        (void)read_file(s, r->newest, header_cb, r);
    }
    free(days.data);
    free(files.data);
    return r->has_resumed;
}

struct scan {
    char cursor[LEDGER_CLIENT_CURSOR_MAX];
    uint64_t time_ms; /* the time of the scan's first page */
    struct lines lines;
    bool has_refusals, has_timed_ids;
};

static bool take_refusal(struct scan *scan, struct iovec reply)
{
    struct reply_cursor words = record_inside(reply);
    struct record line = {0};
    struct iovec word;
    record_append(&line, "type", request_arg("refusal"));
    for (unsigned i = 0; i < REFUSAL_FIELDS; i++) {
        if (!record_take_value(&words, &word)) {
            return false;
        }
        record_append(&line, refusal_fields[i], word);
    }
    record_to_json(&scan->lines, &line);
    scan->has_refusals = true;
    return true;
}

static bool read_page(struct scan *scan, struct ledger_client *client, uint64_t since_ms)
{
    char since[RECORD_DIGITS_MAX];
    struct record page = {0};
    struct iovec reply;
    (void)record_digits(since, since_ms);
    if (!ledger_client_call(
            client, LEDGER_ARGS("LEDGER.REFUSALS", ledger_key_arg, scan->cursor, "SINCE", since, "COUNT", "1000"),
            &reply)) {
        return false;
    }
    bool ok = record_append_reply(&page, reply) && record_get(&page, "cursor").iov_len > 0;
    for (struct reply_cursor all = record_inside(record_get(&page, "refusals")); ok && all.at < all.end;) {
        ok = record_take_value(&all, &reply) && take_refusal(scan, reply);
    }
    snprintf(scan->cursor, sizeof scan->cursor, "%.*s", RECORD_SHOWN(record_get(&page, "cursor")));
    scan->time_ms = scan->time_ms > 0 ? scan->time_ms : record_number(&page, "time");
    return ok || ledger_client_malformed(client);
}

/* Writes the scanned refusals to a file whose name contains their checksum. So concurrent archivers don't take each
 * other's names, and a scan of an idle ledger, which repeats the refusals of its last millisecond, writes nothing. */
static bool write_file(struct refusals *r, struct segments *s, struct scan *scan, uint64_t until_ms)
{
    char digits[2][RECORD_DIGITS_MAX], digest[TRAILER_DIGEST_MAX], name[STORAGE_FILE_MAX];
    struct record header = {0};
    struct lines file = {0};
    record_append(&header, "type", request_arg("refusals"));
    record_append(&header, "until", record_digits(digits[0], until_ms));
    record_append(&header, "watermark", record_digits(digits[1], r->watermark_ms));
    record_append(&header, "timedids", request_arg(scan->has_timed_ids ? "1" : "0"));
    record_to_json(&file, &header);
    lines_add(&file, scan->lines.data, scan->lines.len);
    trailer_digest_of(&file, digest);
    snprintf(name, sizeof name, FOLDER "/%07" PRIu64 "/%015" PRIu64 "-%.16s" SUFFIX, scan->time_ms / MS_PER_FOLDER,
             scan->time_ms, digest);
    file.len = 0;
    record_append(&header, "previous", request_arg(r->newest));
    record_to_json(&file, &header);
    lines_add(&file, scan->lines.data, scan->lines.len);
    scan->lines.len = 0;
    trailer_digest_of(&file, digest);
    trailer_write(&file, digest);
    const bool ok =
        strcmp(name, r->newest) == 0 || (owner_check(s, OWNER_NEVER, r->owner) && segments_add_file(s, name, &file));
    memcpy(r->newest, name, sizeof name);
    free(file.data);
    return ok;
}

/* Completes the scan, and stores what is new. The watermark is read last, so that it covers the refusals that the
 * ledger forgot during the scan. */
static bool store(struct refusals *r, struct segments *s, struct scan *scan, uint64_t archived_watermark_ms)
{
    struct journal_info info;
    while (strcmp(scan->cursor, "0") != 0) {
        if ((scan->lines.len >= FILE_BYTES && !write_file(r, s, scan, r->until_ms)) ||
            !read_page(scan, s->client, r->until_ms)) {
            return false;
        }
    }
    if (!journal_info(s->client, "", &info)) {
        return false;
    }
    const uint64_t watermark_ms = info.has_timed_ids ? info.watermark_ms : 0;
    const bool has_news =
        scan->has_refusals || (watermark_ms > r->watermark_ms && watermark_ms > archived_watermark_ms);
    scan->has_timed_ids = info.has_timed_ids;
    r->until_ms = scan->time_ms;
    r->watermark_ms = has_news ? watermark_ms : r->watermark_ms;
    return !has_news || write_file(r, s, scan, r->until_ms);
}

const char *refusals_newest(const struct refusals *r)
{
    return !r->are_stored ? "" : r->newest[0] != '\0' ? r->newest : "none";
}

bool refusals_store(struct refusals *r, struct segments *s, uint64_t archived_watermark_ms)
{
    struct ledger_client *client = s->client;
    struct scan scan = {.cursor = "0"};
    bool ok = (r->has_resumed || resume(r, s)) && read_page(&scan, client, r->until_ms);
    if (ok) {
        ok = r->are_stored = store(r, s, &scan, archived_watermark_ms);
    } else if (ledger_client_is_unknown_command(client) || ledger_client_error_is(client, "NOPERM")) {
        if (!r->has_warned && ledger_client_error_is(client, "NOPERM")) {
            fputs("lockstep ledger archive: warning: a refused payment could pay after a restore, until this user has "
                  "+ledger.refusals\n",
                  stderr);
            r->has_warned = true;
        }
        r->are_stored = false;
        ok = true;
    }
    if (!ok) {
        *r = (struct refusals){.owner = r->owner, .has_warned = r->has_warned};
    }
    free(scan.lines.data);
    return ok;
}
