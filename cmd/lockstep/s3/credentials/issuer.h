/* Gets temporary credentials over HTTP: from STS for a web identity, or from a container's endpoint. Keeps no
 * connection, and reads token files anew each time. Blocks. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_ISSUER_H
#define LOCKSTEP_LOCKSTEP_S3_CREDENTIALS_ISSUER_H

#include "cmd/lockstep/s3/credentials/keys.h"
#include "cmd/lockstep/s3/name.h"

struct aws_issuer {
    char url[S3_URL_MAX];
    const char *ca_bundle; /* NULL: use the system's CA certificates */
    const char *token_file;
    const char *token;          /* the container's token, used if there is no token file; NULL: none */
    const char *role, *session; /* only for STS; `session` may be NULL */
    unsigned timeout_ms;        /* the timeout for all attempts together */
};

bool aws_issuer_ask_sts(const struct aws_issuer *issuer, struct aws_keys *keys, char error[S3_ERROR_MAX]);
bool aws_issuer_ask_container(const struct aws_issuer *issuer, struct aws_keys *keys, char error[S3_ERROR_MAX]);

/* Builds the URL of a container's endpoint, from `relative` or, if that is NULL, from `full`. Plain HTTP is allowed
 * only to loopback addresses and the agents of ECS and EKS. Pure: resolves no name. */
bool aws_issuer_container_url(const char *relative, const char *full, char url[S3_URL_MAX], char error[S3_ERROR_MAX]);

#endif
