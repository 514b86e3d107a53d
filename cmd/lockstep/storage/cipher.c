#include "cmd/lockstep/storage/cipher.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <sodium.h>
#include <string.h>
#include <xxhash.h>

#define MAGIC "\x89LSTPENC"
#define VERSION 1u
#define TAG_MORE crypto_secretstream_xchacha20poly1305_TAG_MESSAGE
#define TAG_LAST crypto_secretstream_xchacha20poly1305_TAG_FINAL

struct header {
    char magic[8];
    uint64_t version;
    char id[KEY_ID_DIGITS];
    uint8_t nonce[crypto_secretstream_xchacha20poly1305_HEADERBYTES];
    uint64_t sum; /* a checksum, which tells a damaged key id from the id of another key */
};
static_assert(sizeof(struct header) == CIPHER_HEADER_BYTES, "no padding");
static_assert(CIPHER_TAG_BYTES == crypto_secretstream_xchacha20poly1305_ABYTES, "as in the library");
static_assert(KEY_BYTES == crypto_secretstream_xchacha20poly1305_KEYBYTES, "as in the library");

struct stream {
    crypto_secretstream_xchacha20poly1305_state state;
    struct header header; /* the additional data of each chunk */
    FILE *out;
    int write_errno; /* the errno of the first failed write */
    size_t len;      /* the number of bytes that wait in `plain` */
    uint8_t plain[CIPHER_CHUNK_BYTES], sealed[CIPHER_CHUNK_BYTES + CIPHER_TAG_BYTES];
};

/* The header's checksum leaves out the magic, so that either one identifies the file if the other is damaged. */
static uint64_t sum_of(const struct header *h)
{
    return htole64(XXH3_64bits((const char *)h + sizeof h->magic, offsetof(struct header, sum) - sizeof h->magic));
}

enum cipher_status cipher_check(const struct keys *keys, const void *start, size_t len, char id[KEY_ID_DIGITS + 1])
{
    struct header h = {0};

    id[0] = '\0';
    memcpy(&h, start, len < sizeof h ? len : sizeof h);
    const bool has_magic = len > 0 && memcmp(h.magic, MAGIC, len < sizeof h.magic ? len : sizeof h.magic) == 0;
    const bool has_sum = len >= sizeof h && h.sum == sum_of(&h);
    if (!has_magic && !has_sum) {
        /* A file that does not begin like a plain one has a damaged header. Without keys, the file's reader decides. */
        const bool is_plain = keys->n == 0 || memcmp(h.magic, "LSTP", 4) == 0 || memcmp(h.magic, "{\"", 2) == 0;
        return !is_plain ? CIPHER_DAMAGED : keys->allows_plain ? CIPHER_OK : CIPHER_PLAIN;
    }
    if (!has_magic || !has_sum) {
        return CIPHER_DAMAGED;
    }
    if (le64toh(h.version) != VERSION) {
        return CIPHER_NEWER;
    }
    memcpy(id, h.id, sizeof h.id);
    id[sizeof h.id] = '\0';
    if (strspn(id, "0123456789abcdef") != sizeof h.id) {
        id[0] = '\0';
        return CIPHER_DAMAGED;
    }
    return keys_find(keys, id) != NULL ? CIPHER_OK : CIPHER_NO_KEY;
}

enum cipher_status cipher_copy(FILE *in, FILE *out)
{
    uint8_t chunk[CIPHER_CHUNK_BYTES];

    while (!feof(in)) {
        const size_t len = fread(chunk, 1, sizeof chunk, in);
        if (ferror(in)) {
            return CIPHER_READ_FAILED;
        }
        if (fwrite(chunk, 1, len, out) != len) {
            return CIPHER_WRITE_FAILED;
        }
    }
    return CIPHER_OK;
}

/* Decrypts all chunks. The last chunk is never full, so bytes after it are read as a part of it, and spoil its tag. */
static enum cipher_status pull_chunks(struct stream *s, FILE *in, FILE *out)
{
    for (uint8_t tag = TAG_MORE; tag == TAG_MORE;) {
        const size_t len = fread(s->sealed, 1, sizeof s->sealed, in);
        if (ferror(in)) {
            return CIPHER_READ_FAILED;
        }
        if (len < CIPHER_TAG_BYTES ||
            crypto_secretstream_xchacha20poly1305_pull(&s->state, s->plain, NULL, &tag, s->sealed, len,
                                                       (const uint8_t *)&s->header, sizeof s->header) != 0 ||
            tag != (len == sizeof s->sealed ? TAG_MORE : TAG_LAST)) {
            return CIPHER_DAMAGED;
        }
        if (fwrite(s->plain, 1, len - CIPHER_TAG_BYTES, out) != len - CIPHER_TAG_BYTES) {
            return CIPHER_WRITE_FAILED;
        }
    }
    return CIPHER_OK;
}

enum cipher_status cipher_read(const struct keys *keys, FILE *in, FILE *out, char id[KEY_ID_DIGITS + 1])
{
    struct stream s;
    const size_t len = fread(&s.header, 1, sizeof s.header, in);
    enum cipher_status status = ferror(in) ? CIPHER_READ_FAILED : cipher_check(keys, &s.header, len, id);

    if (status != CIPHER_OK) {
        return status;
    }
    if (id[0] == '\0') {
        return fwrite(&s.header, 1, len, out) == len ? cipher_copy(in, out) : CIPHER_WRITE_FAILED;
    }
    const uint8_t *secret = keys_find(keys, id)->secret;
    const bool has_begun = crypto_secretstream_xchacha20poly1305_init_pull(&s.state, s.header.nonce, secret) == 0;
    status = has_begun ? pull_chunks(&s, in, out) : CIPHER_DAMAGED;
    sodium_memzero(&s.state, sizeof s.state);
    return status;
}

static void emit(struct stream *s, const void *bytes, size_t len)
{
    if (s->write_errno == 0 && fwrite(bytes, 1, len, s->out) != len) {
        s->write_errno = errno != 0 ? errno : EIO;
    }
}

/* A failure of libsodium counts as a failed write, so nothing more is emitted. */
static void note_result(struct stream *s, int result)
{
    if (result != 0 && s->write_errno == 0) {
        s->write_errno = EIO;
    }
}

static void push_chunk(struct stream *s, const void *plain, size_t len)
{
    note_result(s, crypto_secretstream_xchacha20poly1305_push(&s->state, s->sealed, NULL, plain, len,
                                                              (const uint8_t *)&s->header, sizeof s->header,
                                                              len == CIPHER_CHUNK_BYTES ? TAG_MORE : TAG_LAST));
    emit(s, s->sealed, len + CIPHER_TAG_BYTES);
    s->len = 0;
}

static ssize_t write_cb(void *ctx, const char *bytes, size_t len)
{
    struct stream *s = ctx;

    for (size_t at = 0, n; at < len; at += n) {
        n = len - at < sizeof s->plain - s->len ? len - at : sizeof s->plain - s->len;
        if (n == sizeof s->plain) {
            push_chunk(s, bytes + at, n);
            continue;
        }
        memcpy(s->plain + s->len, bytes + at, n);
        s->len += n;
        if (s->len == sizeof s->plain) {
            push_chunk(s, s->plain, s->len);
        }
    }
    errno = s->write_errno;
    return s->write_errno == 0 ? (ssize_t)len : 0;
}

static int close_cb(void *ctx)
{
    struct stream *s = ctx;

    push_chunk(s, s->plain, s->len);
    const int reason = s->write_errno;
    sodium_memzero(&s->state, sizeof s->state);
    free(s);
    errno = reason;
    return reason == 0 ? 0 : EOF;
}

FILE *cipher_open(const struct key *key, FILE *out)
{
    struct stream *s = calloc(1, sizeof *s);
    FILE *file = s != NULL ? fopencookie(s, "w", (cookie_io_functions_t){.write = write_cb, .close = close_cb}) : NULL;

    if (file == NULL) {
        free(s);
        return NULL;
    }
    (void)setvbuf(file, NULL, _IONBF, 0);
    s->out = out;
    s->header.version = htole64(VERSION);
    memcpy(s->header.magic, MAGIC, sizeof s->header.magic);
    memcpy(s->header.id, key->id, sizeof s->header.id);
    note_result(s, crypto_secretstream_xchacha20poly1305_init_push(&s->state, s->header.nonce, key->secret));
    s->header.sum = sum_of(&s->header);
    emit(s, &s->header, sizeof s->header);
    return file;
}
