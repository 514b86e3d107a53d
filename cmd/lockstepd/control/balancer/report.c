#include "cmd/lockstepd/control/balancer/report.h"

#include <assert.h>

#define ROW_VALUE_MAX (((uint64_t)1 << 40) - 1)
#define NUMBER_BYTES_MAX ((size_t)10)

/* Writes `number` as unsigned LEB128. Returns the end of the output. */
static inline uint8_t *encode(uint8_t *to, uint64_t number)
{
    for (; number >= 0x80; number >>= 7) {
        *to++ = (uint8_t)(number | 0x80);
    }
    *to = (uint8_t)number;
    return to + 1;
}

static void put(struct resp_buffer *out, uint64_t number)
{
    uint8_t bytes[NUMBER_BYTES_MAX];

    resp_buffer_append(out, bytes, (size_t)(encode(bytes, number) - bytes));
}

static uint8_t take_byte(struct report_reader *reader)
{
    uint8_t *at = reader->rest.iov_base;

    if (reader->rest.iov_len == 0) {
        reader->is_malformed = true;
        return 0;
    }
    reader->rest = (struct iovec){.iov_base = at + 1, .iov_len = reader->rest.iov_len - 1};
    return *at;
}

static uint64_t take(struct report_reader *reader)
{
    uint64_t number = 0;

    for (unsigned shift = 0; shift < 64; shift += 7) {
        const uint8_t byte = take_byte(reader);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return number;
        }
    }
    reader->is_malformed = true;
    return 0;
}

void report_write_head(struct report_writer *writer, const struct shard_report *report)
{
    put(writer->out, REPORT_NUMBERS);
    for (unsigned i = 0; i < REPORT_NUMBERS; i++) {
        put(writer->out, report->numbers[i]);
    }
    put(writer->out, strlen(report->aborted_why));
    resp_buffer_append_text(writer->out, report->aborted_why);
}

void report_write_row(struct report_writer *writer, const struct report_row *row)
{
    uint8_t *to = (uint8_t *)resp_buffer_reserve(writer->out, 3 * NUMBER_BYTES_MAX);

    assert(row->slot >= writer->next_slot);
    if (to != NULL) {
        writer->out->len +=
            (size_t)(encode(encode(encode(to, row->slot - writer->next_slot), row->bytes), row->load) - to);
    }
    writer->next_slot = row->slot + 1;
}

bool report_read_head(struct report_reader *reader, struct shard_report *report)
{
    *report = (struct shard_report){0};
    for (uint64_t i = 0, n = take(reader); i < n && !reader->is_malformed; i++) {
        const uint64_t number = take(reader);
        if (i < REPORT_NUMBERS) {
            report->numbers[i] = number;
        }
    }
    for (uint64_t i = 0, n = take(reader); i < n && !reader->is_malformed; i++) {
        const uint8_t byte = take_byte(reader);
        if (i + 1 < sizeof report->aborted_why) {
            report->aborted_why[i] = (char)(byte >= ' ' && byte <= '~' ? byte : '?');
        }
    }
    reader->is_malformed |= report->numbers[REPORT_MOVE_TARGET] >= STORE_SHARDS_MAX;
    return !reader->is_malformed;
}

bool report_read_row(struct report_reader *reader, struct report_row *row)
{
    if (reader->is_malformed || reader->rest.iov_len == 0) {
        return false;
    }
    const uint64_t gap = take(reader);
    const uint64_t bytes = take(reader);
    const uint64_t load = take(reader);
    if (reader->is_malformed || gap >= KEY_SLOTS - reader->next_slot) {
        reader->is_malformed = true;
        return false;
    }
    *row = (struct report_row){.slot = reader->next_slot + (unsigned)gap,
                               .bytes = bytes < ROW_VALUE_MAX ? bytes : ROW_VALUE_MAX,
                               .load = load < ROW_VALUE_MAX ? load : ROW_VALUE_MAX};
    reader->next_slot = row->slot + 1;
    return true;
}

bool report_check_rows(struct report_reader reader)
{
    struct report_row row;

    while (report_read_row(&reader, &row)) {
    }
    return !reader.is_malformed;
}
