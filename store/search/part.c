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
    if (part->error.iov_base == NULL && reply_try_next(&part->reader, &element) && element.n <= part->reader.left) {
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

bool part_has_next(const struct part_reader *part, enum reply_kind kind)
{
    return part->reader.left > 0 && part->reader.at[0] == kind;
}

void part_unpack(struct part_reader *part)
{
    if (part_has_next(part, REPLY_BULK)) {
        const struct iovec content = part_take_text(part);
        part->reader = (struct reply_reader){content.iov_base, content.iov_len};
    }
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

bool part_record_check(const struct reply_record *record, struct search_error *error)
{
    if (record->failed) {
        search_fail(error, record->lacks_memory ? QUERY_NO_MEMORY : PART_TOO_LARGE);
    }
    for (char *at = error->text; (at = strpbrk(at, "\r\n")) != NULL;) { /* the error may quote client input */
        *at = ' ';
    }
    return search_ok(error);
}
