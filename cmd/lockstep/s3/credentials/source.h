/* Chooses the source of credentials in the order of Amazon's SDKs, and asks it. The choice is final: if the source
 * fails, the next one would be another identity. Blocks. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_SOURCE_H
#define LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_SOURCE_H

#include "cmd/lockstep/s3/credentials/keys.h"

enum aws_source_kind { AWS_ENVIRONMENT, AWS_WEB_IDENTITY, AWS_FILES, AWS_PROCESS, AWS_CONTAINER };

struct aws_source {
    /* public, read only */
    enum aws_source_kind kind;
    const char *region;
    const char *endpoint;  /* the storage's endpoint; NULL: Amazon's */
    const char *ca_bundle; /* NULL: use the system's CA certificates */
    /* private */
    struct json_t *profile;
    const char *token_file, *role, *session;
};

/* Reads variables and files, and contacts nothing. Call aws_source_fini in any case. */
bool aws_source_init(struct aws_source *source, char error[S3_ERROR_MAX]);
void aws_source_fini(struct aws_source *source);
/* Gets credentials from the source. After a failure, `keys` is unspecified. */
bool aws_source_fetch(const struct aws_source *source, unsigned timeout_ms, struct aws_keys *keys,
                      char error[S3_ERROR_MAX]);

#endif
