#include "cmd/lockstep/storage/keys.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/files/saved_text.h"

#define KEY_DIGITS ((size_t)2 * KEY_BYTES)
#define KDF_CONTEXT "lockstep"
enum { SUBKEY_ID = 1, SUBKEY_SECRET = 2 };

struct text {
    char data[KEYS_FILE_BYTES_MAX + 1];
    size_t len;
};

static bool fail(const char *path, const char *why, char error[KEYS_ERROR_MAX])
{
    (void)snprintf(error, KEYS_ERROR_MAX, "key file %.300s: %.250s", path, why);
    return false;
}

/* Reads a key file, and strips its byte order mark. Returns what is wrong, or NULL. */
static const char *text_read(struct text *text, const char *path)
{
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ssize_t n = -1;

    text->len = 0;
    while (fd >= 0 && (n = pread(fd, text->data + text->len, sizeof text->data - text->len, (off_t)text->len)) > 0) {
        text->len += (size_t)n;
    }
    const char *why = n < 0 && errno == ESPIPE                     ? "it is read again and again, so it can't be a pipe"
                      : n < 0                                      ? strerror(errno)
                      : text->len > KEYS_FILE_BYTES_MAX            ? "it is too long for a key file"
                      : saved_text_is_utf16(text->data, text->len) ? "it is UTF-16: save it as UTF-8"
                                                                   : NULL;
    if (fd >= 0) {
        (void)close(fd);
    }
    const size_t mark = saved_text_mark_bytes(text->data, text->len);
    text->len -= mark;
    memmove(text->data, text->data + mark, text->len);
    return why;
}

static bool key_parse(struct key *key, const char *digits, size_t len)
{
    uint8_t master[KEY_BYTES], id[crypto_kdf_BYTES_MIN];
    const bool ok =
        len == KEY_DIGITS && sodium_hex2bin(master, sizeof master, digits, len, NULL, NULL, NULL) == 0 &&
        crypto_kdf_derive_from_key(id, sizeof id, SUBKEY_ID, KDF_CONTEXT, master) == 0 &&
        crypto_kdf_derive_from_key(key->secret, sizeof key->secret, SUBKEY_SECRET, KDF_CONTEXT, master) == 0 &&
        sodium_bin2hex(key->id, sizeof key->id, id, KEY_ID_DIGITS / 2) != NULL;

    sodium_memzero(master, sizeof master);
    return ok;
}

/* Returns what is wrong with the line, or NULL. The message never quotes the line, which may be most of a key. */
static const char *line_parse(struct keys *keys, const char *line, size_t len)
{
    const char *comment = memchr(line, '#', len);

    len = comment != NULL ? (size_t)(comment - line) : len;
    for (; len > 0 && (line[0] == ' ' || line[0] == '\t'); len--) {
        line++;
    }
    while (len > 0 && (line[len - 1] == ' ' || line[len - 1] == '\t')) {
        len--;
    }
    if (len == 0 || (len == strlen(KEYS_ALLOW_PLAIN) && memcmp(line, KEYS_ALLOW_PLAIN, len) == 0)) {
        keys->allows_plain = keys->allows_plain || len > 0;
        return NULL;
    }
    if (keys->n == KEYS_MAX) {
        return "one key too many: remove those that no file needs (lockstep key list)";
    }
    if (key_parse(&keys->at[keys->n], line, len)) {
        keys->n++;
        return NULL;
    }
    const char *lookalike = saved_text_lookalike(line, len);
    return lookalike != NULL ? lookalike
                             : "neither a key of 64 hex digits, as lockstep key new makes it, nor " KEYS_ALLOW_PLAIN;
}

static bool text_parse(struct keys *keys, const struct text *text, char error[KEYS_ERROR_MAX])
{
    char why[200];

    for (size_t at = 0, number = 1; at < text->len; number++) {
        size_t end = at;
        while (end < text->len && text->data[end] != '\n' && text->data[end] != '\r') {
            end++;
        }
        const char *fault = line_parse(keys, text->data + at, end - at);
        if (fault != NULL) {
            (void)snprintf(why, sizeof why, "line %zu has %s", number, fault);
            return fail(keys->path, why, error);
        }
        at = end + (end + 1 < text->len && memcmp(text->data + end, "\r\n", 2) == 0 ? 2 : 1);
    }
    return true;
}

static bool load(struct keys *keys, struct text *text, char error[KEYS_ERROR_MAX])
{
    const char *why = text_read(text, keys->path);

    return why == NULL ? text_parse(keys, text, error) : fail(keys->path, why, error);
}

static bool library_start(const char *path, char error[KEYS_ERROR_MAX])
{
    return sodium_init() >= 0 || fail(path, "libsodium does not start", error);
}

bool keys_init(struct keys *keys, const char *path, char error[KEYS_ERROR_MAX])
{
    struct text text;

    *keys = (struct keys){.path = path, .allows_plain = path == NULL};
    if (path == NULL) {
        return true;
    }
    const bool ok = library_start(path, error) && load(keys, &text, error) &&
                    (keys->n > 0 || fail(path, "it has no key: make one with lockstep key new", error));
    sodium_memzero(&text, sizeof text);
    return ok;
}

void keys_fini(struct keys *keys)
{
    sodium_memzero(keys->at, sizeof keys->at);
}

const struct key *keys_find(const struct keys *keys, const char *id)
{
    for (unsigned i = 0; i < keys->n; i++) {
        if (strcmp(keys->at[i].id, id) == 0) {
            return &keys->at[i];
        }
    }
    return NULL;
}

static char given[PATH_MAX];

const char *keys_given(void)
{
    return given;
}

bool keys_take(void *ctx, char *path)
{
    char error[KEYS_ERROR_MAX] = "out of memory";
    struct keys keys;
    const bool ok = keys_init(&keys, path, error) && setenv(KEYS_VARIABLE, path, 1) == 0;

    (void)ctx;
    (void)snprintf(given, sizeof given, " --" KEYS_OPTION " '%s'", path);
    keys_fini(&keys);
    if (!ok) {
        fprintf(stderr, "lockstep: %s\n", error);
    }
    return ok;
}

const char *keys_path(void)
{
    const char *path = getenv(KEYS_VARIABLE);

    return path != NULL && path[0] != '\0' ? path : NULL;
}

static bool write_rotated(int fd, const char *path, char error[KEYS_ERROR_MAX])
{
    struct {
        struct keys keys;
        struct text old;
        struct key key;
        uint8_t master[KEY_BYTES];
        char line[KEY_DIGITS + 32];
    } w = {.keys = {.path = path}};
    /* lstat, since a dangling link may point to existing keys on an unmounted volume. */
    const bool is_new = lstat(path, &(struct stat){0}) != 0 && errno == ENOENT;

    crypto_kdf_keygen(w.master);
    const bool has_key =
        key_parse(&w.key, sodium_bin2hex(w.line, sizeof w.line, w.master, sizeof w.master), KEY_DIGITS);
    (void)snprintf(w.line + KEY_DIGITS, sizeof w.line - KEY_DIGITS, "  # key %.16s\n", w.key.id);
    const bool ok = (has_key || fail(path, "libsodium can't derive a key", error)) &&
                    (is_new || load(&w.keys, &w.old, error)) &&
                    ((w.keys.n < KEYS_MAX && w.old.len + sizeof w.line <= KEYS_FILE_BYTES_MAX) ||
                     fail(path, "it is full: remove the keys that no file needs (lockstep key list)", error)) &&
                    (((is_new || durable_inherit(fd, path)) && fd_write_all(fd, w.line, strlen(w.line)) &&
                      fd_write_all(fd, w.old.data, w.old.len) && fsync(fd) == 0) ||
                     fail(path, strerror(errno), error));
    sodium_memzero(&w, sizeof w);
    return ok;
}

/* The temporary file also serves as a lock. Otherwise one of two concurrent rotations would lose the other's key. */
bool keys_add(const char *path, char error[KEYS_ERROR_MAX])
{
    char real[PATH_MAX], part[PATH_MAX + 8];

    path = realpath(path, real) != NULL ? real : path;
    (void)snprintf(part, sizeof part, "%s.part", path);
    const int fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno == EEXIST ? fail(part, "it exists: delete it, unless another lockstep key new is running", error)
                               : fail(path, strerror(errno), error);
    }
    const bool ok = library_start(path, error) && write_rotated(fd, path, error) &&
                    (rename_unsynced(part, path) || fail(path, strerror(errno), error));
    (void)close(fd);
    if (!ok) {
        (void)unlink(part);
    }
    return ok && (durable_sync_parent(path) || fail(path, strerror(errno), error));
}
