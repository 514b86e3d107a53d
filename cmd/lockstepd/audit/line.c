#include "cmd/lockstepd/audit/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstepd/util/json.h"
#include "store/arg.h"

static void put_text(struct resp_buffer *line, struct iovec text)
{
    static const char more[] = "...";
    char shown[AUDIT_TEXT_MAX + sizeof more];
    size_t len = AUDIT_TEXT_MAX;

    if (text.iov_len <= AUDIT_TEXT_MAX) {
        json_bytes(line, text);
        return;
    }
    while (len > AUDIT_TEXT_MAX - 4 && (((const unsigned char *)text.iov_base)[len] & 0xc0) == 0x80) {
        len--; /* don't cut inside a UTF-8 character */
    }
    memcpy(shown, text.iov_base, len);
    memcpy(shown + len, more, sizeof more);
    json_bytes(line, (struct iovec){shown, len + sizeof more - 1});
}

void audit_line_begin(struct resp_buffer *line, const struct audit_head *head)
{
    const time_t seconds = (time_t)(head->time_ms / 1000);
    char stamp[32], text[96];
    struct tm parts;

    (void)gmtime_r(&seconds, &parts);
    (void)strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", &parts);
    (void)snprintf(text, sizeof text, "{\"time\":\"%s.%03uZ\",\"node\":%" PRIu64, stamp,
                   (unsigned)(head->time_ms % 1000), head->node);
    resp_buffer_append_text(line, text);
    if (head->user.iov_len > 0) {
        audit_line_text(line, "user", head->user);
    }
    if (head->client != NULL) {
        audit_line_text(line, "client", arg_of(head->client));
    }
    audit_line_text(line, "event", arg_of(head->event));
    json_put_name(line, "details");
    resp_buffer_append_text(line, "{");
}

void audit_line_text(struct resp_buffer *line, const char *name, struct iovec text)
{
    json_put_name(line, name);
    put_text(line, text);
}

void audit_line_number(struct resp_buffer *line, const char *name, uint64_t number)
{
    json_put_name(line, name);
    resp_buffer_append_number(line, number);
}

void audit_line_list_begin(struct resp_buffer *line, const char *name)
{
    json_open_array(line, name);
}

void audit_line_list_add(struct resp_buffer *line, struct iovec text)
{
    json_separate(line);
    put_text(line, text);
}

void audit_line_list_end(struct resp_buffer *line)
{
    resp_buffer_append_text(line, "]");
}

void audit_line_end(struct resp_buffer *line)
{
    resp_buffer_append_text(line, "}}\n");
}
