/* One set of credentials, and the documents in which sources deliver it. Errors never quote a document. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_KEYS_H
#define LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_KEYS_H

#include <stddef.h>
#include <stdint.h>

#include "cmd/lockstep/s3/error.h"

#define AWS_TOKEN_MAX 16384u
#define AWS_DOCUMENT_MAX 65536u

struct aws_keys {
    char key[1024], secret[1024];
    char token[AWS_TOKEN_MAX]; /* "": none */
    uint64_t expires_ms;       /* the expiry time since 1970; 0: unknown */
};

/* Stores the values, which may be NULL, without blanks, quotes and byte order marks around them. Returns false if the
 * key or the secret is missing, or a value is too long or has a line break in it. */
bool aws_keys_set(struct aws_keys *keys, const char *key, const char *secret, const char *token);
/* Like saved_text_secret_flaw, for the first value that has a flaw. `*which` gets its name. */
const char *aws_keys_flaw(const struct aws_keys *keys, const char **which);
/* Sets the expiry from an RFC 3339 time, rounded down to the second. NULL and "" mean no expiry. */
bool aws_keys_set_expiry(struct aws_keys *keys, const char *text);

bool aws_keys_from_process(struct aws_keys *keys, const char *json, size_t len);
bool aws_keys_from_container(struct aws_keys *keys, const char *json, size_t len);
bool aws_keys_from_sts(struct aws_keys *keys, const char *xml, size_t len);

#endif
