#include "cmd/lockstep/ledger/listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/ledger/money.h"
#include "cmd/lockstep/terminal.h"

struct printer {
    const struct listing *listing;
    unsigned n_columns;
    enum listing_format format;
    FILE *out;
    size_t widths[RECORD_FIELDS_MAX];
    struct lines line, cell, room;
    uint64_t rows; /* the number of rows printed */
};

static void put(struct printer *p, const char *text)
{
    lines_add(&p->line, text, strlen(text));
}

static void flush(struct printer *p)
{
    (void)fwrite(p->line.data, 1, p->line.len, p->out);
    p->line.len = 0;
}

/* Makes p->cell printable UTF-8 on one line, so that no value can forge a row. Returns its number of characters. */
static size_t make_cell(struct printer *p, struct iovec value)
{
    struct terminal_filter filter = {0};
    char shown[TERMINAL_GROWTH * 8];
    size_t width = 0;
    p->cell.len = 0;
    for (size_t i = 0; i < value.iov_len; i++) {
        const char *byte = (const char *)value.iov_base + i;
        const char *escape = *byte == '\n' ? "\\x0a" : *byte == '\t' ? "\\x09" : NULL;
        lines_add(&p->cell, shown,
                  terminal_filter(&filter, escape != NULL ? escape : byte, escape != NULL ? 4 : 1, shown));
    }
    lines_add(&p->cell, shown, terminal_filter(&filter, " ", 1, shown) - 1); /* ends an incomplete character */
    for (size_t i = 0; i < p->cell.len; i++) {
        width += ((unsigned char)p->cell.data[i] & 0xc0) != 0x80;
    }
    return width;
}

static void put_aligned(struct printer *p, unsigned column, struct iovec value)
{
    const bool is_left = p->listing->columns[column].kind == LISTING_TEXT;
    const size_t width = make_cell(p, value);
    lines_add(&p->line, p->cell.data, is_left ? p->cell.len : 0);
    for (size_t i = width; i < p->widths[column]; i++) {
        put(p, " ");
    }
    lines_add(&p->line, p->cell.data, is_left ? 0 : p->cell.len);
}

/* Writes a quoted CSV cell. An apostrophe is inserted where a spreadsheet would run the text as a formula: at the
 * start, and after a semicolon, where some locales begin a new cell. */
static void put_quoted(struct printer *p, struct iovec value)
{
    bool may_begin_cell = true;
    (void)make_cell(p, value);
    put(p, "\"");
    for (size_t i = 0; i < p->cell.len; i++) {
        const char c = p->cell.data[i];
        put(p, c == '"' ? "\"" : may_begin_cell && strchr("=+-@", c) != NULL ? "'" : "");
        lines_add(&p->line, &c, 1);
        may_begin_cell = c == ';' || (may_begin_cell && (c == ' ' || c == '"'));
    }
    put(p, "\"");
}

static void put_cell(struct printer *p, unsigned i, struct iovec value)
{
    const struct listing_column *column = &p->listing->columns[i];
    const bool is_number =
        (column->kind == LISTING_AMOUNT || column->kind == LISTING_COUNT) && money_parse(value, &(money_t){0});
    put(p, i == 0 ? "" : p->format == LISTING_TABLE ? "  " : ",");
    if (p->format == LISTING_TABLE) {
        put_aligned(p, i, value);
    } else if (p->format == LISTING_JSON && is_number && column->kind == LISTING_COUNT) {
        put(p, "\"");
        put(p, column->name);
        put(p, "\":");
        lines_add(&p->line, value.iov_base, value.iov_len);
    } else if (p->format == LISTING_JSON) {
        record_field_to_json(&p->line, request_arg(column->name), value);
    } else if (is_number || value.iov_len == 0) {
        lines_add(&p->line, value.iov_base, value.iov_len);
    } else {
        put_quoted(p, value);
    }
}

static void print_row(struct printer *p, const struct record *row)
{
    put(p, p->format != LISTING_JSON ? "" : p->rows++ > 0 ? ",\n{" : "\n{");
    for (unsigned i = 0; i < p->n_columns; i++) {
        put_cell(p, i, record_get(row, p->listing->columns[i].name));
    }
    while (p->line.len > 0 && p->line.data[p->line.len - 1] == ' ') {
        p->line.len--;
    }
    put(p, p->format == LISTING_JSON ? "}" : "\n");
    flush(p);
}

static void measure_row(struct printer *p, const struct record *row)
{
    for (unsigned i = 0; i < p->n_columns; i++) {
        const size_t width = make_cell(p, record_get(row, p->listing->columns[i].name));
        p->widths[i] = width > p->widths[i] ? width : p->widths[i];
    }
}

static void visit(struct printer *p, void (*each)(struct printer *, const struct record *))
{
    const struct listing *listing = p->listing;
    size_t at = listing->is_reversed ? listing->rows.len : 0;
    char error[RECORD_ERROR_MAX];
    struct record row = {0};
    struct iovec line;
    for (const struct listing_column *column = listing->columns; column->name != NULL; column++) {
        record_append(&row, column->name, request_arg(column->name));
    }
    if (p->format != LISTING_JSON) {
        each(p, &row);
    }
    while ((listing->is_reversed ? lines_previous : lines_next)(&listing->rows, &at, &line)) {
        if (!record_from_json(&row, line, &p->room, error)) {
            fprintf(stderr, "lockstep ledger: a row can't be shown: %s\n", error);
            exit(EXIT_FAILED);
        }
        each(p, &row);
    }
}

static void put_summary(struct printer *p, const struct record *summary)
{
    for (unsigned i = 0; summary != NULL && i < summary->n; i++) {
        if (p->format == LISTING_JSON) {
            put(p, ",");
            record_field_to_json(&p->line, summary->names[i], summary->values[i]);
        } else if (p->format == LISTING_TABLE && summary->values[i].iov_len > 0) {
            (void)make_cell(p, summary->values[i]);
            fprintf(p->out, "%s%-8.*s %.*s\n", i == 0 ? "\n" : "", RECORD_SHOWN(summary->names[i]), (int)p->cell.len,
                    p->cell.data);
        }
    }
}

/* Counts the columns to print. A rare column counts only if a row has it. Quotes within values are escaped, so the
 * search can match only a field's name. */
static unsigned count_columns(const struct listing *listing)
{
    char field[40];
    unsigned n = 0;
    while (listing->columns[n].name != NULL && listing->columns[n].kind != LISTING_RARE_TEXT) {
        n++;
    }
    if (listing->columns[n].name == NULL || listing->rows.len == 0) {
        return n;
    }
    (void)snprintf(field, sizeof field, ",\"%s", listing->columns[n].name);
    return n + (memmem(listing->rows.data, listing->rows.len, field, strlen(field)) != NULL);
}

int listing_print(const struct listing *listing, enum listing_format format, const struct record *summary)
{
    struct printer p = {.listing = listing,
                        .n_columns = count_columns(listing),
                        .format = format,
                        .out = isatty(STDOUT_FILENO) == 1 ? stdout : terminal_unguarded()};
    if (format == LISTING_TABLE) {
        visit(&p, measure_row);
    } else if (format == LISTING_JSON) {
        fprintf(p.out, "{\"%s\":[", listing->name);
    }
    visit(&p, print_row);
    put(&p, format == LISTING_JSON ? "\n]" : "");
    put_summary(&p, summary);
    put(&p, format == LISTING_JSON ? "}\n" : "");
    flush(&p);
    free(p.line.data);
    free(p.cell.data);
    free(p.room.data);
    if (fflush(p.out) != 0 || ferror(p.out) != 0) {
        fprintf(stderr, "lockstep ledger: can't write the output: %s\n", strerror(errno));
        return EXIT_FAILED;
    }
    return EXIT_OK;
}
