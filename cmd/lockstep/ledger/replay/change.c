#include "cmd/lockstep/ledger/replay/change.h"

#include <stdlib.h>
#include <string.h>

/* Appends an argument. Beyond CHANGE_ARGS_MAX, arguments are counted but get no place in `argv`. */
static void add(struct change *c, struct iovec word)
{
    lines_add(&c->words, word.iov_base, word.iov_len);
    if (c->argc++ < CHANGE_ARGS_MAX) {
        c->argv[c->argc - 1].iov_len = word.iov_len;
    }
}

static void add_text(struct change *c, const char *text)
{
    add(c, request_arg(text));
}

static void add_number(struct change *c, uint64_t number)
{
    char digits[RECORD_DIGITS_MAX];
    add(c, record_digits(digits, number));
}

static void add_option(struct change *c, const char *name, struct iovec value)
{
    if (value.iov_base != NULL) {
        add_text(c, name);
        add(c, value);
    }
}

/* Appends the words of a setting as arguments. A unit comes last and stays one argument, even if it has blanks. */
static void add_setting(struct change *c, struct iovec text)
{
    for (bool is_unit = false; text.iov_len > 0;) {
        char *at = text.iov_base, *blank = is_unit ? NULL : memchr(at, ' ', text.iov_len);
        const struct iovec word = {at, blank != NULL ? (size_t)(blank - at) : text.iov_len};
        add(c, word);
        is_unit = record_compare(word, request_arg("UNIT")) == 0;
        text = blank != NULL ? (struct iovec){blank + 1, text.iov_len - word.iov_len - 1} : (struct iovec){0};
    }
}

static void begin(struct change *c, const struct record *entry, bool is_transfer)
{
    const struct iovec id = record_get(entry, "id"), data = record_get(entry, "data");
    c->argc = 0;
    c->words.len = c->memo.len = 0;
    add_text(c, "LEDGER.REPLAY");
    add_number(c, journal_id_ms(record_get(entry, "entry")));
    add_number(c, c->is_exact ? record_number(entry, "n") : 0);
    add_text(c, c->previous.n > 0 ? c->previous.id : "0");
    add(c, is_transfer                          ? request_arg("transfer")
           : record_has(entry, "kind", "floor") ? request_arg("open")
                                                : record_get(entry, "kind"));
    add(c, c->key);
    add(c, id.iov_len > 0 ? id : record_get(entry, "from"));
    c->terms = (struct change_terms){record_number(entry, "seconds"), record_number(entry, "deadline")};
    if (id.iov_len == 0) {
        add_option(c, "META", record_get(entry, "metadata"));
        add_setting(c, data);
    } else if (record_has(entry, "kind", "post")) {
        add_text(c, "AMOUNTS");
        add_number(c, record_number(entry, "left") + 1);
    } else {
        lines_add(&c->memo, data.iov_base, data.iov_len);
    }
}

static void finish(struct change *c, const struct record *entry)
{
    if (record_has(entry, "kind", "pending")) {
        add_text(c, "PENDING");
        add_number(c, c->terms.deadline_ms != 0 ? c->terms.seconds : c->hold_s);
    }
    if (c->terms.deadline_ms != 0) {
        add_text(c, "DEADLINE");
        add_number(c, c->terms.deadline_ms);
    }
    add_option(c, "REVERSES", record_get(entry, "reverses"));
    if (c->memo.len > 0) {
        add_text(c, "DATA");
        add(c, (struct iovec){c->memo.data, c->memo.len});
    }
    if (record_get(entry, "id").iov_len > 0) {
        add_text(c, "WITHSTATUS");
    }
    char *at = c->words.data;
    for (unsigned i = 0; i < c->argc && i < CHANGE_ARGS_MAX; at += c->argv[i++].iov_len) {
        c->argv[i].iov_base = at;
    }
    journal_position_set(&c->previous, entry);
}

bool change_add(struct change *c, const struct record *entry)
{
    const bool is_transfer = record_has(entry, "kind", "transfer") || record_has(entry, "kind", "pending");
    if (c->argc == 0 || c->is_whole) {
        begin(c, entry, is_transfer);
    } else if (is_transfer) {
        add_text(c, "AND");
    }
    if (is_transfer) {
        add(c, record_get(entry, "from"));
        add(c, record_get(entry, "to"));
    }
    if (is_transfer || record_has(entry, "kind", "post")) {
        add(c, record_get(entry, "amount"));
    }
    c->is_whole = record_has(entry, "left", "0");
    if (c->is_whole) {
        finish(c, entry);
    }
    return c->argc <= CHANGE_ARGS_MAX;
}

void change_fini(struct change *c)
{
    free(c->words.data);
    free(c->memo.data);
}
