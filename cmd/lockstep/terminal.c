#include "cmd/lockstep/terminal.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/durable.h"

#define CHUNK_BYTES 1024u

/* --- The filter --------------------------------------------------------------------------------------------------- */

/* Returns the length of the UTF-8 character that begins with `first`, or 0 if none can begin with it. */
static size_t character_bytes(unsigned char first)
{
    return first < 0x80 ? 1 : first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : first < 0xf5 ? 4 : 0;
}

/* Returns the code point of the UTF-8 character in `len` bytes, where `len` comes from character_bytes. */
static uint32_t decode(const unsigned char *bytes, size_t len)
{
    static const unsigned char first_bits[] = {0, 0x7f, 0x1f, 0x0f, 0x07};
    uint32_t code = bytes[0] & first_bits[len];

    for (size_t i = 1; i < len; i++) {
        code = code << 6 | (bytes[i] & 0x3fu);
    }
    return code;
}

static bool is_printable(const unsigned char *bytes, size_t len)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000}; /* overlong encodings are invalid */
    const uint32_t code = decode(bytes, len);

    if (len == 1) {
        return code == '\n' || code == '\t' || (code >= 0x20 && code != 0x7f);
    }
    return code >= least[len] && code >= 0xa0 && code <= 0x10ffff && (code < 0xd800 || code > 0xdfff) &&
           !(code >= 0x200e && code <= 0x200f) && !(code >= 0x2028 && code <= 0x202e) &&
           !(code >= 0x2066 && code <= 0x2069);
}

static size_t put_escaped(char *out, const unsigned char *bytes, size_t len)
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < len; i++) {
        const char escaped[] = {'\\', 'x', digits[bytes[i] >> 4], digits[bytes[i] & 15]};
        memcpy(out + 4 * i, escaped, sizeof escaped);
    }
    return 4 * len;
}

/* Filters one more byte. Returns how many bytes were written to `out`. */
static size_t take(struct terminal_filter *f, unsigned char byte, char *out)
{
    size_t done = 0;

    if (f->n_held > 0 && f->held[0] == '\r') { /* the end of a line is \r\n in INFO */
        done = byte == '\n' ? 0 : put_escaped(out, f->held, 1);
        f->n_held = 0;
    } else if (f->n_held > 0 && (byte & 0xc0) != 0x80) { /* the character is not complete, and never will be */
        done = put_escaped(out, f->held, f->n_held);
        f->n_held = 0;
    }
    f->held[f->n_held++] = byte;
    const size_t want = character_bytes(f->held[0]);
    if (byte == '\r' || f->n_held < want) {
        return done;
    }
    if (want > 0 && is_printable(f->held, want)) {
        memcpy(out + done, f->held, want);
        done += want;
    } else {
        done += put_escaped(out + done, f->held, f->n_held);
    }
    f->n_held = 0;
    return done;
}

size_t terminal_filter(struct terminal_filter *filter, const char *text, size_t len, char *out)
{
    size_t done = 0;

    for (size_t i = 0; i < len; i++) {
        done += take(filter, (unsigned char)text[i], out + done);
    }
    return done;
}

int terminal_json_cb(const char *text, size_t len, void *file)
{
    const unsigned char *bytes = (const unsigned char *)text;
    size_t written = 0;

    for (size_t at = 0, n; at < len && (n = character_bytes(bytes[at])) > 0 && n <= len - at; at += n) {
        if (!is_printable(bytes + at, n)) {
            (void)fwrite(text + written, 1, at - written, file);
            fprintf(file, "\\u%04X", (unsigned)decode(bytes + at, n));
            written = at + n;
        }
    }
    return fwrite(text + written, 1, len - written, file) == len - written ? 0 : -1;
}

/* --- The streams -------------------------------------------------------------------------------------------------- */

struct guarded {
    int fd;
    struct terminal_filter filter;
};

static struct guarded guarded_out = {.fd = STDOUT_FILENO}, guarded_err = {.fd = STDERR_FILENO};
static FILE *unguarded;

/* Writes the filtered text. Returns 0 on an error, as the C library expects. */
static ssize_t write_cb(void *cookie, const char *text, size_t len)
{
    struct guarded *g = cookie;
    char out[TERMINAL_GROWTH * (CHUNK_BYTES + 4)];

    for (size_t at = 0; at < len; at += CHUNK_BYTES) {
        const size_t n = len - at < CHUNK_BYTES ? len - at : CHUNK_BYTES;
        if (!fd_write_all(g->fd, out, terminal_filter(&g->filter, text + at, n, out))) {
            return 0;
        }
    }
    return (ssize_t)len;
}

static FILE *guard(struct guarded *g, FILE *stream, int buffering)
{
    FILE *guarded = fopencookie(g, "w", (cookie_io_functions_t){.write = write_cb});

    if (guarded == NULL) {
        return stream;
    }
    (void)setvbuf(guarded, NULL, buffering, BUFSIZ);
    return guarded;
}

void terminal_guard(void)
{
    unguarded = stdout;
    stdout = guard(&guarded_out, stdout, isatty(STDOUT_FILENO) == 1 ? _IOLBF : _IOFBF);
    stderr = guard(&guarded_err, stderr, _IONBF);
}

FILE *terminal_unguarded(void)
{
    return unguarded != NULL ? unguarded : stdout;
}

void terminal_clear(void)
{
    if (isatty(STDOUT_FILENO) == 1) {
        (void)fflush(stdout);
        (void)dprintf(STDOUT_FILENO, "\033[H\033[J");
    }
}

void terminal_divert(bool on)
{
    (void)fflush(stdout);
    guarded_out.fd = on ? STDERR_FILENO : STDOUT_FILENO;
}

/* A background job would be stopped by reading from the terminal. */
bool terminal_can_ask(void)
{
    const pid_t foreground = tcgetpgrp(STDIN_FILENO);

    return isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 && (foreground <= 0 || foreground == getpgrp());
}
