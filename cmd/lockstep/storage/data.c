/* The data files of storage.h: encrypts what goes to a backend, and decrypts what comes from it. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/files/private_file.h"
#include "cmd/lockstep/storage/backend.h"

bool storage_encrypts(void)
{
    return keys_path() != NULL;
}

static bool read_keys(struct storage *s, const char *file, struct keys *keys)
{
    char error[KEYS_ERROR_MAX];

    return keys_init(keys, keys_path(), error) || storage_fail_file(s, STORAGE_KEY, file, error);
}

/* Returns true for CIPHER_OK, and reports any other status as the storage's error. */
static bool check_cipher_status(struct storage *s, const char *file, enum cipher_status status)
{
    char why[STORAGE_ERROR_MAX];

    switch (status) {
    case CIPHER_OK:
        return true;
    case CIPHER_DAMAGED:
        return storage_fail_file(s, STORAGE_DAMAGED, file,
                                 "the encrypted file is damaged: it was changed or cut short. Use another copy");
    case CIPHER_NO_KEY:
        (void)snprintf(why, sizeof why, "it is encrypted with the key %s: %s%.300s", s->key_id,
                       storage_encrypts() ? "add that key to the key file " : "name the key file with --",
                       storage_encrypts() ? keys_path() : KEYS_OPTION " or " KEYS_VARIABLE);
        return storage_fail_file(s, STORAGE_KEY, file, why);
    case CIPHER_PLAIN:
        (void)snprintf(why, sizeof why,
                       "it is not encrypted, so anybody could have put it there. If it is from before encryption, add "
                       "the line " KEYS_ALLOW_PLAIN " to %.300s, and encrypt it with lockstep key rewrap",
                       keys_path());
        return storage_fail_file(s, STORAGE_KEY, file, why);
    case CIPHER_NEWER:
        return storage_fail_file(s, STORAGE_NEWER, file, "a newer version has encrypted it: use that version");
    case CIPHER_READ_FAILED:
        return storage_fail_file(s, STORAGE_FAILED, file, strerror(errno));
    case CIPHER_WRITE_FAILED:
        break;
    }
    (void)snprintf(why, sizeof why, "can't write a temporary copy: %s. TMPDIR names another directory",
                   strerror(errno));
    return storage_fail_file(s, STORAGE_FAILED, file, why);
}

/* --- Reading ----------------------------------------------------------------------------------------------------- */

static bool check(struct storage *s, const char *file, const void *start, size_t len)
{
    struct keys keys;
    const bool ok =
        read_keys(s, file, &keys) && check_cipher_status(s, file, cipher_check(&keys, start, len, s->key_id));

    keys_fini(&keys);
    return ok;
}

bool storage_check_key(struct storage *s, const char *file)
{
    size_t len = sizeof s->start;

    s->key_id[0] = '\0';
    memset(s->start, 0, sizeof s->start);
    return s->backend->peek(s, file, s->start, &len) && check(s, file, s->start, len);
}

/* Decrypts `in` to `out`. Fails if `out` is NULL, which means that it could not be opened. */
static bool decrypt(struct storage *s, const char *file, FILE *in, FILE *out)
{
    struct keys keys;

    if (out == NULL) {
        return check_cipher_status(s, file, CIPHER_WRITE_FAILED);
    }
    const bool ok = read_keys(s, file, &keys) && check_cipher_status(s, file, cipher_read(&keys, in, out, s->key_id));
    keys_fini(&keys);
    return ok;
}

/* Decrypts `in` to `out`, and closes both streams. */
static bool decrypt_and_close(struct storage *s, const char *file, FILE *in, FILE *out)
{
    bool ok = decrypt(s, file, in, out);

    if (out != NULL && fclose(out) != 0 && ok) {
        ok = check_cipher_status(s, file, CIPHER_WRITE_FAILED);
    }
    (void)fclose(in);
    return ok;
}

/* Opens `path`, which the backend's `get` has returned and which may be NULL. */
static FILE *open_got(struct storage *s, const char *file, const char *path)
{
    FILE *in = path != NULL ? fopen(path, "re") : NULL;

    if (in != NULL) {
        (void)setvbuf(in, NULL, _IONBF, 0);
    } else if (path != NULL) {
        (void)(storage_is_remote(s) ? check_cipher_status(s, file, CIPHER_READ_FAILED) : storage_fail_errno(s, file));
    }
    return in;
}

/* Opens a stored file for reading. A downloaded copy is unlinked at once, so it vanishes when the stream is closed. */
static FILE *open_stored(struct storage *s, const char *file)
{
    const char *path = s->backend->get(s, file);
    FILE *in = open_got(s, file, path);

    if (in != NULL && storage_is_remote(s)) {
        (void)unlink(path);
    }
    return in;
}

static bool copy_out(struct storage *s, const char *file, const char *path)
{
    FILE *in = open_stored(s, file);
    const bool ok = in != NULL && decrypt_and_close(s, file, in, private_file_create(path));

    if (!ok) {
        (void)unlink(path);
    }
    return ok;
}

const char *storage_get(struct storage *s, const char *file)
{
    if (storage_encrypts()) {
        return storage_temporary(s, file, "plain", s->copy) && copy_out(s, file, s->copy) ? s->copy : NULL;
    }
    const char *path = s->backend->get(s, file);
    FILE *in = open_got(s, file, path);
    if (in == NULL) {
        return NULL;
    }
    const size_t len = fread(s->start, 1, sizeof s->start, in);
    const bool ok = ferror(in) ? check_cipher_status(s, file, CIPHER_READ_FAILED) : check(s, file, s->start, len);
    (void)fclose(in);
    return ok ? path : NULL;
}

bool storage_copy(struct storage *s, const char *file, const char *path)
{
    if (storage_is_remote(s) && !storage_encrypts()) {
        const char *download = storage_get(s, file);
        return download != NULL &&
               (rename_unsynced(download, path) || check_cipher_status(s, file, CIPHER_WRITE_FAILED));
    }
    return copy_out(s, file, path);
}

char *storage_get_bytes(struct storage *s, const char *file, size_t *len)
{
    char *stored = s->backend->read(s, file, len), *plain = NULL;
    bool ok = stored != NULL && check(s, file, stored, *len);

    if (ok && s->key_id[0] == '\0') {
        return stored;
    }
    FILE *in = ok ? fmemopen(stored, *len, "r") : NULL;
    ok = ok &&
         (in != NULL ? decrypt_and_close(s, file, in, open_memstream(&plain, len)) : storage_fail(s, "out of memory"));
    free(stored);
    if (!ok) {
        free(plain);
    }
    return ok ? plain : NULL;
}

/* --- Writing ----------------------------------------------------------------------------------------------------- */

/* Reports a failed write. For object storage, it is a local temporary file that has failed. */
static bool fail_write(struct storage *s, const char *file)
{
    return storage_is_remote(s) ? check_cipher_status(s, file, CIPHER_WRITE_FAILED) : storage_fail_errno(s, file);
}

static bool encrypt(struct storage *s, const char *file, const struct storage_filler *filler, FILE *out)
{
    struct keys keys;
    const bool has_keys = read_keys(s, file, &keys);
    assert(storage_encrypts());
    FILE *plain = has_keys ? cipher_open(&keys.at[0], out) : NULL;

    memcpy(s->key_id, keys.at[0].id, sizeof s->key_id);
    keys_fini(&keys);
    if (plain == NULL) {
        return has_keys && storage_fail(s, "out of memory");
    }
    const bool is_filled = filler->fill(s, file, filler->ctx, plain);
    return (fclose(plain) == 0 || fail_write(s, file)) && is_filled;
}

bool storage_put_stream(struct storage *s, const char *file, const struct storage_filler *filler,
                        enum storage_mode mode)
{
    char part[PATH_MAX];
    FILE *out = storage_may_change(s) ? s->backend->stage(s, file, mode, part) : NULL;

    if (out == NULL) {
        return false;
    }
    (void)setvbuf(out, NULL, _IONBF, 0);
    bool ok = encrypt(s, file, filler, out) && (storage_is_remote(s) || fsync(fileno(out)) == 0 || fail_write(s, file));
    if (fclose(out) != 0 && ok) {
        ok = fail_write(s, file);
    }
    ok = ok && storage_may_change(s) && s->backend->put(s, file, part, mode);
    if (!ok) {
        (void)unlink(part);
    }
    return ok;
}

static bool copy_cb(struct storage *s, const char *file, void *in, FILE *out)
{
    return check_cipher_status(s, file, cipher_copy(in, out));
}

bool storage_put_as(struct storage *s, const char *file, const char *path, enum storage_mode mode)
{
    if (!storage_encrypts()) {
        s->key_id[0] = '\0';
        return storage_may_change(s) && s->backend->put(s, file, path, mode);
    }
    FILE *in = fopen(path, "re");
    if (in == NULL) {
        return check_cipher_status(s, file, CIPHER_READ_FAILED);
    }
    const bool ok = storage_put_stream(s, file, &(struct storage_filler){copy_cb, in}, mode);
    (void)fclose(in);
    if (ok || storage_is_remote(s)) { /* remove the local file, as a backend's `put` would */
        (void)unlink(path);
    }
    return ok;
}

bool storage_put(struct storage *s, const char *file, const char *path)
{
    return storage_put_as(s, file, path, STORAGE_NEW);
}

struct bytes {
    const void *data;
    size_t len;
};

static bool bytes_cb(struct storage *s, const char *file, void *ctx, FILE *out)
{
    const struct bytes *bytes = ctx;

    return fwrite(bytes->data, 1, bytes->len, out) == bytes->len || fail_write(s, file);
}

bool storage_put_bytes(struct storage *s, const char *file, const void *data, size_t len)
{
    struct bytes plain = {data, len};
    char *sealed = NULL;
    bool ok = true;

    if (storage_encrypts()) {
        FILE *out = open_memstream(&sealed, &len);
        ok = out != NULL && encrypt(s, file, &(struct storage_filler){bytes_cb, &plain}, out);
        ok = ((out != NULL && fclose(out) == 0) || storage_fail(s, "out of memory")) && ok;
        data = sealed;
    }
    ok = ok && storage_may_change(s) && s->backend->create(s, file, data, len);
    free(sealed);
    return ok;
}

static bool decrypt_cb(struct storage *s, const char *file, void *in, FILE *out)
{
    return decrypt(s, file, in, out);
}

bool storage_rewrap(struct storage *s, const char *file)
{
    FILE *in = open_stored(s, file);

    if (in == NULL) {
        return false;
    }
    const bool ok = storage_put_stream(s, file, &(struct storage_filler){decrypt_cb, in}, STORAGE_OLD);
    (void)fclose(in);
    return ok;
}
