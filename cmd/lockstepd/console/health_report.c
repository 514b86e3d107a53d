#include "cmd/lockstepd/console/health_report.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* The header of a report on the wire. The warnings follow it, and then the view. */
struct wire_report {
    uint32_t warning_bytes, level, level_max;
    uint16_t counts[WARNING_SEVERITIES];
    uint8_t is_checked, protection;
    uint16_t rehearsal; /* 1 + the minutes from the last good rehearsal to the restore point; 0 if there is none */
    uint32_t restore_point_s;
};
static_assert(sizeof(struct wire_report) == 24, "wire format");

/* The header of a warning on the wire. Its code, title and text follow, and then the text, host and command of each
 * step. Each of these ends with a NUL. */
struct wire_warning {
    uint64_t node;
    uint8_t severity, hurts, n_steps, unused[5];
};
static_assert(sizeof(struct wire_warning) == 16, "wire format");

static void write_text(struct resp_buffer *out, const char *text)
{
    resp_buffer_append(out, text, strlen(text) + 1);
}

static void write_warning(struct resp_buffer *out, const struct warning *w)
{
    const struct wire_warning head = {
        .node = w->node, .severity = (uint8_t)w->severity, .hurts = w->hurts, .n_steps = (uint8_t)w->n_steps};

    resp_buffer_append(out, &head, sizeof head);
    write_text(out, w->code);
    write_text(out, w->title);
    write_text(out, w->text);
    for (unsigned i = 0; i < w->n_steps; i++) {
        write_text(out, w->steps[i].text);
        write_text(out, w->steps[i].host);
        write_text(out, w->steps[i].command);
    }
}

void health_report_write(struct resp_buffer *out, const struct warnings *warnings, struct state_levels levels,
                         unsigned protection, uint64_t restore_point_s, uint64_t rehearsal_s)
{
    const uint64_t minutes = rehearsal_s < restore_point_s ? restore_point_s / 60 - rehearsal_s / 60 : 0;
    struct wire_report head = {.level = levels.used,
                               .level_max = levels.known,
                               .is_checked = warnings->is_checked,
                               .protection = (uint8_t)protection,
                               .rehearsal = (uint16_t)(rehearsal_s == 0       ? 0
                                                       : minutes < UINT16_MAX ? minutes + 1
                                                                              : UINT16_MAX),
                               .restore_point_s = (uint32_t)restore_point_s};
    const size_t start = out->len;

    for (unsigned i = 0; i < WARNING_SEVERITIES; i++) {
        head.counts[i] = (uint16_t)warnings->counts[i];
    }
    resp_buffer_append(out, &head, sizeof head);
    for (unsigned i = 0; i < warnings->n && out->len - start < HEALTH_REPORT_WARNING_BYTES; i++) {
        write_warning(out, &warnings->at[i]);
    }
    if (!out->failed) {
        head.warning_bytes = (uint32_t)(out->len - start - sizeof head);
        memcpy(out->data + start, &head, sizeof head);
    }
}

static void skip(struct iovec *rest, size_t len)
{
    assert(len <= rest->iov_len);
    *rest = (struct iovec){(char *)rest->iov_base + len, rest->iov_len - len};
}

static bool read_bytes(struct iovec *rest, void *to, size_t len)
{
    if (rest->iov_len < len) {
        return false;
    }
    memcpy(to, rest->iov_base, len);
    skip(rest, len);
    return true;
}

/* Reads one text. A text that is too long, as from a later version, is left out rather than truncated, since a
 * truncated command might mean something else. */
static bool read_text(struct iovec *rest, char *to, size_t size)
{
    const size_t len = strnlen(rest->iov_base, rest->iov_len);

    if (len == rest->iov_len) {
        return false;
    }
    (void)snprintf(to, size, "%s", len < size ? (const char *)rest->iov_base : "");
    skip(rest, len + 1);
    return true;
}

bool health_report_next(struct iovec *rest, struct warning *w)
{
    struct wire_warning head;
    struct warning_step step;

    if (!read_bytes(rest, &head, sizeof head) || head.severity >= WARNING_SEVERITIES) {
        return false;
    }
    *w =
        (struct warning){.severity = (enum warning_severity)head.severity, .node = head.node, .hurts = head.hurts != 0};
    bool ok = read_text(rest, w->code, sizeof w->code) && read_text(rest, w->title, sizeof w->title) &&
              read_text(rest, w->text, sizeof w->text);
    for (unsigned i = 0; ok && i < head.n_steps; i++) {
        ok = read_text(rest, step.text, sizeof step.text) && read_text(rest, step.host, sizeof step.host) &&
             read_text(rest, step.command, sizeof step.command);
        if (ok && w->n_steps < WARNING_STEPS_MAX) {
            w->steps[w->n_steps++] = step;
        }
    }
    return ok;
}

bool health_report_has(const struct health_report *report, const char *code, uint64_t node)
{
    struct iovec rest = report != NULL ? report->warnings : (struct iovec){0};
    struct warning w;

    while (health_report_next(&rest, &w)) {
        if (w.node == node && strcmp(w.code, code) == 0) {
            return true;
        }
    }
    return false;
}

bool health_report_read(struct health_report *report, struct iovec bytes)
{
    struct wire_report head;
    struct warning warning;

    if (bytes.iov_len > HEALTH_REPORT_BYTES_MAX || !read_bytes(&bytes, &head, sizeof head) ||
        head.warning_bytes > bytes.iov_len) {
        return false;
    }
    *report = (struct health_report){.is_checked = head.is_checked != 0,
                                     .levels = {.used = head.level, .known = head.level_max},
                                     .protection = head.protection,
                                     .restore_point_s = head.restore_point_s,
                                     .warnings = {bytes.iov_base, head.warning_bytes},
                                     .view = bytes};
    if (head.rehearsal != 0 && head.rehearsal <= head.restore_point_s / 60) {
        report->rehearsal_s = (uint64_t)(head.restore_point_s / 60 + 1 - head.rehearsal) * 60;
    }
    skip(&report->view, head.warning_bytes);
    for (unsigned i = 0; i < WARNING_SEVERITIES; i++) {
        report->counts[i] = head.counts[i];
    }
    for (struct iovec rest = report->warnings; rest.iov_len > 0;) {
        if (!health_report_next(&rest, &warning) || head.counts[warning.severity]-- == 0) {
            return false;
        }
    }
    return true;
}
