#include "cmd/lockstep/ledger/archive/segments.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define LABEL "archive.json"
#define FORMAT "1"
#define PER_DIRECTORY 1000u
#define DIRECTORY_DIGITS 6
#define FILE_DIGITS 9
#define SUFFIX ".jsonl"

/* Reports a storage error as transient, since it proves nothing about the archive. Returns false. */
bool segments_fail_storage(struct segments *s)
{
    ledger_client_fail(s->client, "%s", s->storage.error);
    s->client->is_transient = true;
    return false;
}

bool segments_init(struct segments *s, struct ledger_client *client, const char *place)
{
    *s = (struct segments){.client = client};
    const bool ok = storage_init(&s->storage, place) || ledger_client_fail(client, "%s", s->storage.error);
    s->storage.is_for_group = true;
    return ok;
}

void segments_fini(struct segments *s)
{
    storage_fini(&s->storage);
}

bool segments_read_file(struct segments *s, const char *name, struct lines *content)
{
    size_t len;
    char *data = storage_get_bytes(&s->storage, name, &len);
    if (data == NULL) {
        const bool is_lost = s->storage.failure == STORAGE_ABSENT || s->storage.failure == STORAGE_DAMAGED;
        return is_lost ? ledger_client_fail(s->client, "%s", s->storage.error) : segments_fail_storage(s);
    }
    free(content->data);
    *content = (struct lines){data, len, len};
    return true;
}

static bool create_file(struct segments *s, const char *name, const struct lines *content)
{
    return storage_put_bytes(&s->storage, name, content->data, content->len) || segments_fail_storage(s);
}

/* Fails if a local archive lacks its label: an unmounted volume must not pass for an archive without entries. */
static bool check_mounted(struct segments *s)
{
    return storage_is_remote(&s->storage) || storage_has(&s->storage, LABEL) || segments_fail_storage(s);
}

bool segments_read_checked(struct segments *s, const char *name, struct lines *content)
{
    char digest[TRAILER_DIGEST_MAX];
    struct lines room = {0};
    struct record trailer;
    struct iovec last;
    if (!segments_read_file(s, name, content)) {
        return false;
    }
    bool ok = lines_previous(content, &content->len, &last) &&
              record_from_json(&trailer, last, &room, (char[RECORD_ERROR_MAX]){0});
    trailer_digest_of(content, digest);
    ok = ok && record_has(&trailer, "sha256", digest);
    free(room.data);
    return ok || ledger_client_fail(s->client, "%s/%s is damaged or was edited: restore it from a copy",
                                    s->storage.name, name);
}

bool segments_add_file(struct segments *s, const char *name, const struct lines *content)
{
    return check_mounted(s) &&
           (create_file(s, name, content) || (s->storage.failure == STORAGE_EXISTS &&
                                              (storage_make_durable(&s->storage, name) || segments_fail_storage(s))));
}

static bool check_label(struct segments *s, const struct record *label)
{
    struct ledger_client *client = s->client;
    const struct iovec key = record_get(label, "ledger"), consumer = record_get(label, "consumer");
    if (record_number(label, "format") > strtoull(FORMAT, NULL, 10)) {
        return ledger_client_fail(client, "%s/" LABEL " is from a newer version of lockstep: use that version",
                                  s->storage.name);
    }
    if (!record_has(label, "format", FORMAT) || consumer.iov_len == 0) {
        return ledger_client_fail(client, "%s/" LABEL " is damaged: restore it from a copy", s->storage.name);
    }
    if (record_compare(key, client->key) != 0 || record_number(label, "database") != client->database) {
        return ledger_client_fail(client,
                                  "%s is the archive of \"%.*s\" in database %" PRIu64 ": each ledger needs its own",
                                  s->storage.name, RECORD_SHOWN(key), record_number(label, "database"));
    }
    snprintf(s->consumer, sizeof s->consumer, "%.*s", RECORD_SHOWN(consumer));
    s->trimmed = record_number(label, "trimmed");
    return true;
}

bool segments_read_label(struct segments *s)
{
    struct lines content = {0}, room = {0};
    char error[RECORD_ERROR_MAX];
    struct record label;
    const bool is_read = segments_read_file(s, LABEL, &content);
    if (!is_read || !record_from_json(&label, (struct iovec){content.data, content.len}, &room, error)) {
        label.n = 0;
    }
    const bool ok = is_read ? check_label(s, &label) : s->storage.failure == STORAGE_ABSENT;
    free(content.data);
    free(room.data);
    return ok;
}

bool segments_write_label(struct segments *s, const char *consumer)
{
    struct ledger_client *client = s->client;
    char digits[RECORD_DIGITS_MAX], trimmed[RECORD_DIGITS_MAX];
    struct lines content = {0};
    struct record label = {0};
    if (!storage_is_remote(&s->storage) && s->consumer[0] == '\0' && mkdir(s->storage.name, 0750) != 0 &&
        errno != EEXIST) {
        return ledger_client_fail(client, "can't create %s: %s", s->storage.name, strerror(errno));
    }
    record_append(&label, "format", request_arg(FORMAT));
    record_append(&label, "ledger", client->key);
    record_append(&label, "database", record_digits(digits, client->database));
    record_append(&label, "consumer", request_arg(consumer));
    record_append(&label, "trimmed", record_digits(trimmed, s->trimmed));
    record_to_json(&content, &label);
    const bool is_created = create_file(s, LABEL, &content),
               is_replaced = is_created && create_file(s, LABEL, &content);
    free(content.data);
    if (is_replaced) {
        return ledger_client_fail(
            client,
            "%s: the storage ignores If-None-Match, so archived entries could be overwritten. Use one "
            "with conditional writes, or a directory",
            s->storage.name);
    }
    return s->storage.failure == STORAGE_EXISTS &&
           (storage_make_durable(&s->storage, LABEL) || segments_fail_storage(s)) && segments_read_label(s);
}

const char *segment_name(uint64_t number, char name[SEGMENT_NAME_MAX])
{
    snprintf(name, SEGMENT_NAME_MAX, "%0*" PRIu64 "/%0*" PRIu64 SUFFIX, DIRECTORY_DIGITS, number / PER_DIRECTORY,
             FILE_DIGITS, number);
    return name;
}

/* Returns the number in `names` that is nearest to `from` (inclusive) in direction `step` (1 or -1), or -1 if none. */
static int64_t nearest(const struct lines *names, bool of_files, int64_t from, int step)
{
    const size_t digits = of_files ? FILE_DIGITS : DIRECTORY_DIGITS;
    int64_t best = -1;
    struct iovec name;
    for (size_t at = 0; lines_next(names, &at, &name);) {
        char *text = name.iov_base, *end;
        const int64_t number = text[0] >= '0' && text[0] <= '9' ? strtoll(text, &end, 10) : -1;
        if (number >= 0 && end == text + digits &&
            record_compare((struct iovec){end, name.iov_len - digits}, request_arg(of_files ? SUFFIX : "")) == 0 &&
            (number - from) * step >= 0 && (best < 0 || (number - best) * step < 0)) {
            best = number;
        }
    }
    return best;
}

static void name_cb(void *names, const char *name, uint64_t stamp)
{
    (void)stamp;
    lines_add(names, name, strcspn(name, "\n"));
    lines_add(names, "\n", 1);
}

static bool list(struct segments *s, const char *folder, struct lines *names)
{
    return (storage_list(&s->storage, folder, name_cb, names) || segments_fail_storage(s)) && check_mounted(s);
}

static bool find(struct segments *s, int64_t from, int step, uint64_t *number)
{
    struct lines directories = {0}, files = {0};
    bool ok = list(s, "", &directories);
    int64_t found = -1;
    for (int64_t at = from / PER_DIRECTORY; ok && found < 0 && (at = nearest(&directories, false, at, step)) >= 0;
         at += step) {
        char name[SEGMENT_NAME_MAX];
        snprintf(name, sizeof name, "%0*" PRId64, DIRECTORY_DIGITS, at);
        files.len = 0;
        ok = list(s, name, &files);
        found = nearest(&files, true, from, step);
    }
    *number = found > 0 ? (uint64_t)found : 0;
    free(directories.data);
    free(files.data);
    return ok;
}

bool segments_next(struct segments *s, uint64_t from, uint64_t *number)
{
    return find(s, (int64_t)from, 1, number);
}

bool segments_list(struct segments *s)
{
    return find(s, INT64_MAX, -1, &s->last) && (s->last == 0 || s->first > 0 || segments_next(s, 1, &s->first));
}

bool segments_seek(struct segments *s, uint64_t ms, uint64_t n, uint64_t *number)
{
    struct segment probe = {0};
    bool ok = true;
    *number = s->first;
    for (uint64_t high = ms > 0 ? s->last : 0; ok && *number < high;) {
        const uint64_t middle = high - (high - *number) / 2;
        uint64_t at = middle;
        while (ok && at != 0 && at <= high && !segment_read(s, at, &probe) && !s->client->is_transient) {
            ok = segments_next(s, at + 1, &at);
        }
        if (at != 0 && at <= high && journal_id_ms(request_arg(probe.first.id)) < ms && probe.first.n < n) {
            *number = at;
        } else {
            high = middle - 1;
        }
    }
    free(probe.content.data);
    return ok;
}

/* Returns what is wrong with the file, or NULL. */
static const char *parse(struct segment *segment, struct lines *room)
{
    struct lines *content = &segment->content;
    char error[RECORD_ERROR_MAX];
    struct record record;
    struct iovec line;
    if (!lines_previous(content, &content->len, &line) || !record_from_json(&record, line, room, error) ||
        !record_has(&record, "type", "end")) {
        return "it does not end with its checksum";
    }
    trailer_digest_of(content, segment->digest);
    if (!record_has(&record, "sha256", segment->digest)) {
        return "its checksum does not match";
    }
    if (!lines_next(content, &segment->entries_at, &line) || !record_from_json(&record, line, room, error) ||
        record_number(&record, "number") != segment->number) {
        return "its first line has the number of another file";
    }
    snprintf(segment->previous, sizeof segment->previous, "%.*s", RECORD_SHOWN(record_get(&record, "previous")));
    snprintf(segment->index, sizeof segment->index, "%.*s", RECORD_SHOWN(record_get(&record, "index")));
    segment->chain = chain_of(&record, "hash", 0);
    segment->watermark_ms = record_number(&record, "watermark");
    segment->added = record_number(&record, "added");
    snprintf(segment->refusals, sizeof segment->refusals, "%.*s", RECORD_SHOWN(record_get(&record, "refusals")));
    if (lines_next(content, &(size_t){segment->entries_at}, &line) && record_from_json(&record, line, room, error)) {
        journal_position_set(&segment->first, &record);
    }
    if (lines_previous(content, &(size_t){content->len}, &line) && record_from_json(&record, line, room, error)) {
        journal_position_set(&segment->last, &record);
    }
    if (segment->first.n > segment->chain.n) {
        segment->chain.n = segment->first.n - 1;
    }
    return segment->first.n > 0 && segment->last.n >= segment->first.n ? NULL : "its entries can't be read";
}

bool segment_read(struct segments *s, uint64_t number, struct segment *segment)
{
    char name[SEGMENT_NAME_MAX];
    struct lines room = {0};
    *segment = (struct segment){.number = number, .content = segment->content};
    if (!segments_read_file(s, segment_name(number, name), &segment->content)) {
        return s->storage.failure == STORAGE_ABSENT && check_mounted(s) &&
               ledger_client_fail(s->client, "%s/%s is missing: restore it from a copy", s->storage.name, name);
    }
    const char *fault = parse(segment, &room);
    free(room.data);
    return fault == NULL || ledger_client_fail(s->client, "%s/%s is damaged or was edited (%s): restore it from a copy",
                                               s->storage.name, name, fault);
}

void segment_begin_next(struct segment *segment)
{
    segment->number++;
    memcpy(segment->previous, segment->digest, sizeof segment->previous);
    segment->content.len = segment->entries_at = 0;
    segment->chain = (struct chain){0};
}

static void write_header(const struct segment *segment, struct lines *to)
{
    char digits[3][RECORD_DIGITS_MAX];
    struct record header = {0};
    struct chain_text text;
    record_append(&header, "type", request_arg("segment"));
    record_append(&header, "number", record_digits(digits[0], segment->number));
    record_append(&header, "previous", request_arg(segment->previous));
    if (segment->chain.exists) {
        chain_append(&header, &segment->chain, &text);
        record_append(&header, "index", request_arg(segment->index));
        record_append(&header, "watermark", record_digits(digits[1], segment->watermark_ms));
        record_append(&header, "added", record_digits(digits[2], segment->added));
    }
    if (segment->refusals[0] != '\0') {
        record_append(&header, "refusals", request_arg(segment->refusals));
    }
    record_to_json(to, &header);
}

bool segment_write(struct segments *s, struct segment *segment)
{
    char name[SEGMENT_NAME_MAX];
    struct lines file = {0};
    write_header(segment, &file);
    lines_add(&file, segment->content.data, segment->content.len);
    trailer_digest_of(&file, segment->digest);
    trailer_write(&file, segment->digest);
    const bool ok = check_mounted(s) && create_file(s, segment_name(segment->number, name), &file);
    free(file.data);
    return ok;
}

bool segment_make_durable(struct segments *s, uint64_t number)
{
    char name[SEGMENT_NAME_MAX];
    return storage_make_durable(&s->storage, segment_name(number, name)) || segments_fail_storage(s);
}
