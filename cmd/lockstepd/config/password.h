/* Passwords of clients. Only hashes of them are kept: # and the SHA-256 in hexadecimal, as in Redis. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_PASSWORD_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_PASSWORD_H

#include <stdbool.h>
#include <sys/uio.h>

#define PASSWORD_HASH_BYTES 66u /* with a NUL */
#define PASSWORD_BYTES_MAX 511u /* a longer one never matches, so that clients can't keep a node busy hashing */

/* Hashes a password. A text that is already a hash is copied unchanged, and so is "", which means no password. */
void password_hash(const char *password, char hash[PASSWORD_HASH_BYTES]);
/* Hashes any password, even an empty one or one that looks like a hash. */
void password_hash_bytes(struct iovec password, char hash[PASSWORD_HASH_BYTES]);
/* Compares in constant time. */
bool password_hashes_equal(const char a[PASSWORD_HASH_BYTES], const char b[PASSWORD_HASH_BYTES]);

#endif
