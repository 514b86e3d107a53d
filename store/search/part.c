#include "store/search/part.h"

void part_fail(struct part_reader *part, const char *error)
{
    if (part->error.iov_base == NULL) {
        part->error = arg_of(error);
    }
}

struct reply_element part_take(struct part_reader *part, enum reply_kind kind, enum reply_kind other)
{
    struct reply_element element;
    if (part->error.iov_base == NULL && part->reader.left > 0) {
        reply_next(&part->reader, &element);
        if (element.kind == kind || element.kind == other) {
            return element;
        }
        if (element.kind == REPLY_ERROR) {
            part->error = element.text;
        }
    }
    part_fail(part, PART_MALFORMED);
    return (struct reply_element){.kind = kind, .text = arg_of("")};
}

void part_take_array(struct part_reader *part, size_t n)
{
    if (part_take(part, REPLY_ARRAY, REPLY_ARRAY).n != n) {
        part_fail(part, PART_MALFORMED);
    }
}

uint64_t part_take_number(struct part_reader *part)
{
    return (uint64_t)part_take(part, REPLY_INTEGER, REPLY_INTEGER).integer;
}

struct iovec part_take_text(struct part_reader *part)
{
    return part_take(part, REPLY_BULK, REPLY_BULK).text;
}

bool part_check(const struct part_reader *part, struct search_error *error)
{
    if (part->error.iov_base != NULL) {
        const struct iovec text =
            part->error.iov_len > 0 && term_head_of(part->error) != 0 ? part->error : arg_of(PART_MALFORMED);
        search_fail(error, "%.*s", (int)text.iov_len, (const char *)text.iov_base);
    }
    return search_ok(error);
}

void part_record_init(struct reply_record *record)
{
    reply_record_init(record);
    record->max = PART_BYTES_MAX;
}

void part_record_send(const struct reply_record *record, struct search_error *error, struct store_reply *to)
{
    if (record->failed) {
        search_fail(error, record->lacks_memory ? QUERY_NO_MEMORY : "ERR the result exceeds 256 MiB");
    }
    if (search_ok(error)) {
        reply_play_bytes(record->data, record->len, to);
    } else {
        for (char *at = error->text; (at = strpbrk(at, "\r\n")) != NULL;) { /* it may quote a client's words */
            *at = ' ';
        }
        to->ops->error(to, error->text, strlen(error->text));
    }
}
