/* The last line of an export or of an archive's file: the SHA-256 of all lines before it. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_TRAILER_H
#define LOCKSTEP_LOCKSTEP_LEDGER_TRAILER_H

#include <openssl/evp.h>

#include "cmd/lockstep/ledger/record.h"

#define TRAILER_DIGEST_MAX 65u

/* Gives a running checksum, which EVP_MD_CTX_free frees. */
EVP_MD_CTX *trailer_begin(void);
void trailer_cover(EVP_MD_CTX *sum, const struct lines *lines);
/* Ends the checksum, and writes it in hexadecimal. */
void trailer_digest(EVP_MD_CTX *sum, char digest[TRAILER_DIGEST_MAX]);
/* Computes the checksum of a file in memory, in one call. */
void trailer_digest_of(const struct lines *lines, char digest[TRAILER_DIGEST_MAX]);
void trailer_write(struct lines *to, const char *digest);

#endif
