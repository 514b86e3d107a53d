#include "cmd/lockstep/format.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/terminal.h"

#define TEXT_COLUMNS 80u

void address_format(char text[ADDRESS_TEXT_MAX], const struct address *address)
{
    snprintf(text, ADDRESS_TEXT_MAX, strchr(address->host, ':') != NULL ? "[%s]:%u" : "%s:%u", address->host,
             address->port);
}

void bytes_format(char *text, size_t size, uint64_t bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double value = (double)bytes;
    unsigned unit = 0;

    for (; value >= 1000 && unit < 4; unit++) {
        value /= 1024;
    }
    (void)snprintf(text, size, "%.*f %s", unit > 0, value, units[unit]);
}

const char *span_format(char text[SPAN_BYTES], uint64_t s)
{
    if (s < 60) {
        (void)snprintf(text, SPAN_BYTES, "%" PRIu64 "s", s);
    } else if (s < 3600) {
        (void)snprintf(text, SPAN_BYTES, "%" PRIu64 "m%02" PRIu64 "s", s / 60, s % 60);
    } else if (s < 86400) {
        (void)snprintf(text, SPAN_BYTES, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
    } else {
        (void)snprintf(text, SPAN_BYTES, "%" PRIu64 "d%02" PRIu64 "h", s / 86400, s / 3600 % 24);
    }
    return text;
}

static void json_put(json_t *object, size_t flags)
{
    (void)json_dump_callback(object, terminal_json_cb, stdout, flags);
    putchar('\n');
    json_decref(object);
}

json_t *json_bytes(const void *data, size_t len, bool *binary)
{
    json_t *text = json_stringn(data, len);
    if (text != NULL) {
        return text;
    }
    char *wide = malloc(len * 2 + 1);
    size_t n = 0;
    *binary = true;
    for (size_t i = 0; wide != NULL && i < len; i++) {
        const unsigned char c = ((const unsigned char *)data)[i];
        if (c < 0x80) {
            wide[n++] = (char)c;
        } else {
            wide[n++] = (char)(0xc0 | c >> 6);
            wide[n++] = (char)(0x80 | (c & 0x3f));
        }
    }
    text = wide != NULL ? json_stringn(wide, n) : json_null();
    free(wide);
    return text;
}

json_t *json_from_text(const char *text)
{
    return json_bytes(text, strlen(text), &(bool){false});
}

void json_print(json_t *object)
{
    json_put(object, JSON_INDENT(2));
}

void json_print_line(json_t *object)
{
    json_put(object, JSON_COMPACT);
}

void text_print(const char *text)
{
    size_t column = 0;
    while (*text != '\0') {
        const size_t len = strcspn(text, " ");
        if (column > 0 && column + 1 + len > TEXT_COLUMNS) {
            putchar('\n');
            column = 0;
        }
        column += (size_t)printf("%s%.*s", column > 0 ? " " : "", (int)len, text);
        text += len + strspn(text + len, " ");
    }
    putchar('\n');
}
