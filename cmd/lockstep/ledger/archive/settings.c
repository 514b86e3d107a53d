#include "cmd/lockstep/ledger/archive/settings.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define STEM "settings-"
#define SUFFIX ".jsonl"
#define NAMED_DIGITS 16 /* how many digits of the checksum a file's name has */

bool settings_fetch(struct ledger_client *client, struct lines *to)
{
    static const char *const names[] = {"keep", "dedup", "timedids", "wide", "noarchive"};
    struct record info, line = {0}, consumer = {0};
    if (!ledger_client_info(client, &info)) {
        return false;
    }
    record_append(&line, "type", request_arg("ledger"));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (record_get(&info, names[i]).iov_len > 0) {
            record_append(&line, names[i], record_get(&info, names[i]));
        }
    }
    record_to_json(to, &line);
    struct reply_cursor all = record_inside(record_get(&info, "consumers"));
    for (struct iovec one; record_take_value(&all, &one) && record_append_reply(&consumer, one); consumer.n = 0) {
        line.n = 0;
        record_append(&line, "type", request_arg("consumer"));
        record_append(&line, "name", record_get(&consumer, "name"));
        record_to_json(to, &line);
    }
    return true;
}

struct newest {
    uint64_t number; /* the newest file's number, or 0 if there is no file */
    char name[STORAGE_FILE_MAX];
};

static void name_cb(void *ctx, const char *rest, uint64_t stamp)
{
    struct newest *newest = ctx;
    const uint64_t number = journal_id_ms(request_arg(rest));
    (void)stamp;
    if (strcmp(rest + strspn(rest, "0123456789abcdef-"), SUFFIX) == 0 &&
        (number != newest->number ? number > newest->number
                                  : number > 0 && strcmp(rest, newest->name + strlen(STEM)) > 0)) {
        newest->number = number;
        (void)snprintf(newest->name, sizeof newest->name, STEM "%.100s", rest);
    }
}

static bool find_newest(struct segments *s, struct newest *newest)
{
    *newest = (struct newest){0};
    return storage_list_stem(&s->storage, STEM, name_cb, newest) || segments_fail_storage(s);
}

static void format_name(char name[STORAGE_FILE_MAX], uint64_t number, const char *digest)
{
    (void)snprintf(name, STORAGE_FILE_MAX, STEM "%06" PRIu64 "-%.*s" SUFFIX, number, NAMED_DIGITS, digest);
}

static bool store_if_new(struct segments *s, struct owner *owner, struct lines *file, const char *digest)
{
    char name[STORAGE_FILE_MAX];
    struct newest newest;
    if (!find_newest(s, &newest)) {
        return false;
    }
    format_name(name, newest.number, digest);
    if (strcmp(name, newest.name) == 0) {
        return true;
    }
    format_name(name, newest.number + 1, digest);
    trailer_write(file, digest);
    return owner_check(s, OWNER_NEVER, owner) && segments_add_file(s, name, file);
}

bool settings_store(struct segments *s, struct owner *owner, char known[TRAILER_DIGEST_MAX])
{
    char digest[TRAILER_DIGEST_MAX];
    struct lines file = {0};
    bool ok = settings_fetch(s->client, &file);
    if (ok) {
        trailer_digest_of(&file, digest);
        ok = strcmp(digest, known) == 0 || store_if_new(s, owner, &file, digest);
    }
    (void)snprintf(known, TRAILER_DIGEST_MAX, "%s", ok ? digest : "");
    free(file.data);
    return ok;
}

bool settings_read(struct segments *s, struct lines *to)
{
    struct newest newest;
    return find_newest(s, &newest) && (newest.number == 0 || segments_read_checked(s, newest.name, to));
}
