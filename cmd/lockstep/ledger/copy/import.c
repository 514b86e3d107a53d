/* `lockstep ledger import`: reads an export, and commits the ledger only if the whole file was intact. The checksum
 * covers the records as an export spells them, so line ends, blanks and escapes may have changed. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/copy/upload.h"
#include "cmd/lockstep/ledger/trailer.h"

#define LINE_BYTES_MAX ((size_t)1 << 20)
#define UNCHANGED "; nothing was imported" /* the errors of LEDGER.IMPORT end with this text */
#define EDITED_ADVICE "If you wrote or changed it on purpose, add --edited"

struct importer {
    struct ledger_client *client;
    bool is_edited, has_ended;
    FILE *file;
    char *text; /* the current line */
    size_t len;
    uint64_t line; /* the current line's number, or 0 if an error is about the whole file */
    struct lines room, spelled;
    EVP_MD_CTX *sum;
    struct upload upload;
};

/* Reads the next line, which ends with LF, CR LF or CR. Returns false at the end of the file. */
static bool read_line(struct importer *im)
{
    int c = 0;
    im->len = 0;
    while (im->len < LINE_BYTES_MAX && (c = getc_unlocked(im->file)) != EOF && c != '\n' && c != '\r') {
        im->text[im->len++] = (char)c;
    }
    if (c == '\r' && (c = getc_unlocked(im->file)) != '\n' && c != EOF) {
        (void)ungetc(c, im->file);
    }
    im->text[im->len] = '\0';
    im->line++;
    return c != EOF || im->len > 0;
}

/* The order of an object's fields means nothing in JSON, but LEDGER.IMPORT wants the type first. */
static bool move_type_first(struct record *record)
{
    for (unsigned i = 0; i < record->n; i++) {
        const struct iovec name = record->names[i], value = record->values[i];
        if (record_compare(name, request_arg("type")) == 0) {
            memmove(record->names + 1, record->names, i * sizeof name);
            memmove(record->values + 1, record->values, i * sizeof value);
            record->names[0] = name;
            record->values[0] = value;
            return true;
        }
    }
    return false;
}

static bool take_record(struct importer *im, struct record *record)
{
    char digest[TRAILER_DIGEST_MAX];
    if (im->has_ended) {
        return ledger_client_fail(im->client,
                                  "a record follows the checksum: a file holds one ledger, and ends with that line");
    }
    if (!move_type_first(record)) {
        return ledger_client_fail(im->client, "the record has no field \"type\"");
    }
    if (record_has(record, "type", "segment")) {
        return ledger_client_fail(im->client,
                                  "this file is part of an archive: import reads what lockstep ledger export writes");
    }
    if (record_has(record, "type", "end")) {
        im->has_ended = true;
        trailer_digest(im->sum, digest);
        return im->is_edited || record_has(record, "sha256", digest) ||
               ledger_client_fail(im->client,
                                  "the checksum does not match the records: the file is damaged. " EDITED_ADVICE);
    }
    im->spelled.len = 0;
    record_to_json(&im->spelled, record);
    trailer_cover(im->sum, &im->spelled);
    return upload_add(&im->upload, record, im->line);
}

static bool take_line(struct importer *im)
{
    size_t skipped = saved_text_mark_bytes(im->text, im->len);
    char error[RECORD_ERROR_MAX];
    struct record record;
    if (im->line == 1 && saved_text_is_utf16(im->text, im->len)) {
        return ledger_client_fail(im->client, "the file is in UTF-16: save it as UTF-8");
    }
    if (im->len == LINE_BYTES_MAX) {
        return ledger_client_fail(im->client, "the line is too long: each record needs a line of its own");
    }
    skipped += strspn(im->text + skipped, " \t\x1a");
    if (skipped == im->len) {
        return true;
    }
    const struct iovec line = {im->text + skipped, im->len - skipped};
    if (!record_from_json(&record, line, &im->room, error)) {
        const char *lookalike = saved_text_lookalike(line.iov_base, line.iov_len);
        return ledger_client_fail(im->client, "%s%s%s", error, lookalike != NULL ? ". It has " : "",
                                  lookalike != NULL ? lookalike : "");
    }
    return take_record(im, &record);
}

static bool read_records(struct importer *im)
{
    while (read_line(im)) {
        if (!take_line(im)) {
            return false;
        }
    }
    const uint64_t lines = im->line - 1;
    im->line = 0;
    if (ferror(im->file) != 0 || im->upload.records == 0) {
        return ledger_client_fail(im->client, "%s",
                                  ferror(im->file) != 0 ? strerror(errno) : "the file has no records");
    }
    return im->has_ended || im->is_edited ||
           ledger_client_fail(
               im->client, "the file ends after line %" PRIu64 " without a checksum: it is truncated. " EDITED_ADVICE,
               lines);
}

static bool run(struct importer *im, const char *path)
{
    char where[40] = "";
    if (!upload_begin(&im->upload, im->client)) {
        return false;
    }
    if (!read_records(im)) {
        upload_abort(&im->upload);
    } else if (upload_commit(&im->upload)) {
        return true;
    }
    if (im->client->is_transient) {
        return ledger_client_fail(im->client, "%s. When that is resolved, run the same command again",
                                  im->client->error);
    }
    const uint64_t line = im->upload.refused_line > 0 ? im->upload.refused_line : im->line;
    if (line > 0) {
        snprintf(where, sizeof where, ", line %" PRIu64, line);
    }
    return ledger_client_fail(im->client, "%s%s: %s%s", path, where, im->client->error,
                              strstr(im->client->error, UNCHANGED) != NULL ? "" : UNCHANGED);
}

int action_import(struct ledger_client *client, const struct ledger_options *options)
{
    const char *path = options->operand;
    const bool is_piped = strcmp(path, "-") == 0;
    struct importer im = {.client = client, .is_edited = options->edited, .file = is_piped ? stdin : fopen(path, "re")};
    if (im.file == NULL) {
        ledger_client_fail(client, "%s: %s", path, strerror(errno));
        return EXIT_FAILED;
    }
    im.text = record_allocated(malloc(LINE_BYTES_MAX + 1));
    im.sum = trailer_begin();
    const bool ok = run(&im, is_piped ? "standard input" : path);
    if (ok && options->format == LISTING_JSON) {
        json_print(json_pack("{s:I, s:b}", "records", (json_int_t)im.upload.records, "existed", im.upload.existed));
    } else if (ok) {
        printf("%.*s: %" PRIu64 " records %s\n", RECORD_SHOWN(client->key), im.upload.records,
               im.upload.existed ? "were imported before" : "imported");
    }
    (void)fclose(im.file);
    EVP_MD_CTX_free(im.sum);
    free(im.text);
    free(im.room.data);
    free(im.spelled.data);
    return ok ? EXIT_OK : EXIT_FAILED;
}
