/* The format of encrypted files: a header, and libsodium's secretstream (docs/internals/FORMATS.md, Encrypted files).
 * Knows nothing of where files are. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_CIPHER_H
#define LOCKSTEP_LOCKSTEP_STORAGE_CIPHER_H

#include <stdio.h>

#include "cmd/lockstep/storage/keys.h"

#define CIPHER_HEADER_BYTES 64u
#define CIPHER_CHUNK_BYTES 65536u
#define CIPHER_TAG_BYTES 17u /* what each chunk grows by */

enum cipher_status {
    CIPHER_OK,
    CIPHER_DAMAGED,
    CIPHER_NO_KEY,
    CIPHER_PLAIN,       /* the file is not encrypted, and the keys don't allow that */
    CIPHER_NEWER,       /* a newer version wrote the file */
    CIPHER_READ_FAILED, /* errno says why */
    CIPHER_WRITE_FAILED /* errno says why */
};

/* Checks that a file with these first bytes can be read with these keys. `len` is less than a header only if the file
 * is that short. `id` gets the id of its key, or "" if the file is plain or the header can't be read. */
enum cipher_status cipher_check(const struct keys *keys, const void *start, size_t len, char id[KEY_ID_DIGITS + 1]);
/* Writes the content of a file, which may be plain if the keys allow that. After a failure, `out` may have got a part
 * of it, which the caller must discard. */
enum cipher_status cipher_read(const struct keys *keys, FILE *in, FILE *out, char id[KEY_ID_DIGITS + 1]);
/* Gives a stream that encrypts into `out`, which it borrows. fclose writes the last chunk, and fails if any write has.
 * Returns NULL if memory runs out. */
FILE *cipher_open(const struct key *key, FILE *out);
/* Copies the rest of a stream as it is. */
enum cipher_status cipher_copy(FILE *in, FILE *out);

#endif
