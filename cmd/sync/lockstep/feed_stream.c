#include "cmd/sync/lockstep/feed_stream.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"

static bool read_text(struct reply_cursor *cursor, struct iovec *text)
{
    struct reply_item item = {0};
    const bool ok = reply_read(cursor, &item) && item.type == '$' && !item.is_null;

    *text = reply_item_bytes(&item);
    return ok;
}

bool stream_item_read(struct reply_cursor *cursor, struct stream_item *item)
{
    struct reply_item whole, fields;
    struct iovec id;

    if (!reply_read(cursor, &whole) || !read_text(cursor, &id) || id.iov_len >= sizeof item->id ||
        !reply_read(cursor, &fields) || fields.type != '*' || fields.integer % 2 != 0 ||
        (uint64_t)fields.integer / 2 > STREAM_FIELDS_MAX) {
        return false;
    }
    memcpy(item->id, id.iov_base, id.iov_len);
    item->id[id.iov_len] = '\0';
    item->n_fields = (unsigned)fields.integer / 2;
    for (unsigned i = 0; i < item->n_fields; i++) {
        if (!read_text(cursor, &item->fields[i].name) || !read_text(cursor, &item->fields[i].value)) {
            return false;
        }
    }
    return true;
}

struct iovec stream_item_field(const struct stream_item *item, const char *name)
{
    return fields_find(item->fields, item->n_fields, name);
}

uint64_t stream_bytes_number(struct iovec value)
{
    char text[24] = "";

    if (value.iov_base != NULL && value.iov_len < sizeof text) {
        memcpy(text, value.iov_base, value.iov_len);
    }
    return strtoull(text, NULL, 10);
}

uint64_t stream_item_number(const struct stream_item *item, const char *name)
{
    return stream_bytes_number(stream_item_field(item, name));
}

void stream_item_add(const struct stream_item *item, struct iovec key, struct batch *batch)
{
    batch_add(batch, &(struct change){.kind = CHANGE_EVENT,
                                      .key = key,
                                      .value = request_arg(item->id),
                                      .fields = item->fields,
                                      .n_fields = item->n_fields});
}
