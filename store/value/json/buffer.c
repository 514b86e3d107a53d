#include "store/value/json/buffer.h"

#include <stdlib.h>

#include "base/array.h"

#define FIRST_BYTES 512u

const char *json_status_text(enum json_status status)
{
    static const char *const texts[] = {
#define JSON_STATUS(constant, text) text,
        JSON_STATUSES(JSON_STATUS)
#undef JSON_STATUS
    };
    return texts[status];
}

void json_buffer_fini(struct json_buffer *buffer)
{
    if (buffer->data != NULL) {
        free(buffer->data);
    }
    *buffer = (struct json_buffer){0};
}

bool json_buffer_grow(struct json_buffer *buffer, size_t more)
{
    if (buffer->status != JSON_OK) {
        return false;
    }
    if (more >= JSON_BUFFER_BYTES_MAX - buffer->len) {
        buffer->status = JSON_TOO_LONG;
        return false;
    }
    size_t capacity = buffer->capacity > 0 ? 2 * buffer->capacity : FIRST_BYTES;
    capacity = capacity > buffer->len + more ? capacity : buffer->len + more + 1;
    capacity = capacity < JSON_BUFFER_BYTES_MAX ? capacity : JSON_BUFFER_BYTES_MAX;
    if (!ARRAY_RESIZE(buffer->data, buffer->capacity, capacity)) {
        buffer->status = JSON_NO_MEMORY;
        return false;
    }
    return true;
}
