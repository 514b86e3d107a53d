#include "store/commands/streams/text.h"

#include <string.h>

#include "store/arg.h"
#include "store/commands/ledger/journal.h"

/* Writes the number's decimal digits so that they end before `end`. Returns where they begin. */
static char *digits_before(char *end, uint64_t number)
{
    do {
        *--end = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return end;
}

struct iovec stream_id_format(struct stream_id id, char text[STREAM_ID_TEXT_BYTES])
{
    char *const end = text + STREAM_ID_TEXT_BYTES;
    char *at = digits_before(end, id.seq);
    *--at = '-';
    at = digits_before(at, id.ms);
    return (struct iovec){.iov_base = at, .iov_len = (size_t)(end - at)};
}

void stream_reply_id(struct store_call *call, struct stream_id id)
{
    char text[STREAM_ID_TEXT_BYTES];
    if (call->reply != NULL) {
        reply_bulk(call, stream_id_format(id, text));
    }
}

/* Redis reads numbers in ids by strtoull, which skips blanks and a plus sign. */
static bool parse_number(const char *text, size_t len, uint64_t *number)
{
    for (; len > 0 && (*text == ' ' || (*text >= '\t' && *text <= '\r')); text++, len--) {
    }
    if (len > 1 && *text == '+') {
        text++;
        len--;
    }
    return arg_digits((struct iovec){(void *)(uintptr_t)text, len}, number);
}

bool stream_id_parse(struct iovec arg, uint64_t seq, struct stream_id *id, bool *any_seq)
{
    const char *text = arg.iov_base;
    arg.iov_len = arg.iov_len > 0 ? strnlen(text, arg.iov_len) : 0; /* as in Redis a zero byte ends the id */
    const char *dash = arg.iov_len > 0 ? memchr(text, '-', arg.iov_len) : NULL;
    const size_t ms_len = dash != NULL ? (size_t)(dash - text) : arg.iov_len;
    id->seq = seq;
    if (any_seq != NULL) {
        *any_seq = dash != NULL && arg.iov_len == ms_len + 2 && dash[1] == '*';
        if (*any_seq) {
            return parse_number(text, ms_len, &id->ms);
        }
    }
    return parse_number(text, ms_len, &id->ms) &&
           (dash == NULL || parse_number(dash + 1, arg.iov_len - ms_len - 1, &id->seq));
}

bool stream_ids_check(struct store_call *call, struct stream_ids ids)
{
    struct stream_id id;
    for (unsigned i = 0; i < ids.n; i++) {
        if (!stream_id_parse(ids.at[i], 0, &id, NULL)) {
            stream_reply_invalid_id(call);
            return false;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
    return true;
}

struct stream_id stream_ids_at(struct stream_ids ids, unsigned i)
{
    struct stream_id id;
    (void)stream_id_parse(ids.at[i], 0, &id, NULL);
    return id;
}

void stream_reply_invalid_id(struct store_call *call)
{
    reply_error(call, "ERR Invalid stream ID specified as stream command argument");
}

void stream_reply_syntax(struct store_call *call, const char *container)
{
    reply_error(call, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
                (int)call->argv[1].iov_len, (const char *)call->argv[1].iov_base, container);
}

void stream_reply_no_group(struct store_call *call, struct iovec stream, struct iovec group)
{
    reply_error(call, "NOGROUP No such key '%.*s' or consumer group '%.*s'", (int)stream.iov_len,
                (const char *)stream.iov_base, (int)group.iov_len, (const char *)group.iov_base);
}

bool stream_border_parse(struct store_call *call, struct iovec arg, bool begins, struct stream_id *id)
{
    const char *text = arg.iov_base;
    const bool excluded = arg.iov_len > 1 && text[0] == '(';
    if (arg.iov_len == 1 && (text[0] == '-' || text[0] == '+')) {
        *id = text[0] == '-' ? (struct stream_id){0, 0} : STREAM_ID_MAX;
        return true;
    }
    if (excluded) {
        arg = (struct iovec){.iov_base = (char *)arg.iov_base + 1, .iov_len = arg.iov_len - 1};
    }
    if (!stream_id_parse(arg, begins ? 0 : UINT64_MAX, id, NULL)) {
        stream_reply_invalid_id(call);
        return false;
    }
    if (excluded && !(begins ? stream_id_next(id) : stream_id_previous(id))) {
        reply_error(call, "ERR invalid %s ID for the interval", begins ? "start" : "end");
        return false;
    }
    return true;
}

static unsigned count_fields(const uint8_t *at, const uint8_t *end)
{
    unsigned n = 0;
    struct iovec field;
    for (; at < end; n++) {
        at = packed_read(at, &field);
    }
    return n;
}

void stream_reply_entry(struct store_call *call, struct iovec element)
{
    stream_reply_entry_in(call, element, 2);
}

void stream_reply_entry_in(struct store_call *call, struct iovec element, size_t array_length)
{
    struct stream_id id;
    struct iovec field;
    const uint8_t *end;
    const uint8_t *at = stream_entry_read(element, &id, &end);
    if (call->reply == NULL) {
        return;
    }
    reply_array(call, array_length);
    stream_reply_id(call, id);
    reply_array(call, count_fields(at, end));
    while (at < end && keyspace_should_continue(call->store, sizeof field)) {
        at = packed_read(at, &field);
        reply_bulk(call, field);
    }
}

uint64_t stream_reply_range(struct store_call *call, const struct value *stream, const struct stream_id border[2],
                            struct stream_page page)
{
    struct cursor cursor;
    uint64_t from = 0, end = 0, n = 0;
    struct stream_id behind = border[1];
    if (stream->count > 0 && stream_id_compare(border[0], border[1]) <= 0) {
        (void)stream_seek(stream, border[0], &cursor);
        from = cursor.element.iov_base != NULL ? cursor_rank(&cursor) : stream->count;
        const bool last = !stream_id_next(&behind);
        (void)stream_seek(stream, behind, &cursor);
        end = last || cursor.element.iov_base == NULL ? stream->count : cursor_rank(&cursor);
    }
    const uint64_t all = end > from ? end - from : 0;
    const uint64_t wanted = all < page.count ? all : page.count;
    reply_array(call, wanted);
    bool more = wanted > 0 && value_at(stream, page.backward ? end - 1 : from, &cursor);
    while (more && n < wanted) {
        journal_reply_entry(call, stream, cursor.element, page.extras);
        n++;
        more = (page.backward ? cursor_previous(&cursor) : cursor_next(&cursor)) &&
               keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return n;
}
