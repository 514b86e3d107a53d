/* This node's certificate, for its ports. Owns the keys that net/tls/ works with, and reads the files again when they
 * change. If a new file is not good, the old certificate stays, and the log says why. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_CERTIFICATES_H
#define LOCKSTEP_LOCKSTEPD_NODE_CERTIFICATES_H

#include "cmd/lockstepd/config/config.h"
#include "net/tls/keys.h"

struct certificates;

/* Loads the files that the configuration, which is borrowed, names. On failure it returns NULL, and `error`
 * (CONFIG_ERROR_MAX bytes) says what is wrong with them. */
struct certificates *certificates_new(const struct config *config, char *error);
void certificates_free(struct certificates *certificates);

/* True if every client must present a certificate. */
static inline bool certificates_are_compulsory(const struct config *config)
{
    return config->port == 0 && config->tls_auth_clients == TLS_AUTH_YES;
}

/* These return the TLS keys for tls-port and the peer port, or NULL without TLS or if `certificates` is NULL. */
struct tls_keys *certificates_for_clients(const struct certificates *certificates);
struct tls_keys *certificates_for_nodes(const struct certificates *certificates);
/* Copies the peer port's TLS keys for another thread; free them with tls_keys_free. Fails with NULL and `error`. */
struct tls_keys *certificates_copy_for_nodes(const struct certificates *certificates, char error[TLS_ERROR_MAX]);
/* Returns when this node's certificate expires, in seconds since 1970, or 0 if it has no certificate. */
uint64_t certificates_end_s(const struct certificates *certificates);
/* Returns a number that rises each time a new certificate was read. */
unsigned certificates_version(const struct certificates *certificates);

/* Checks the TLS files and options of this configuration without applying them. On failure it returns false, and
 * `error` (CONFIG_ERROR_MAX bytes) says what is wrong. */
bool certificates_try(const struct config *config, char *error);
/* Call it after the configuration's TLS files or TLS options have changed. */
void certificates_change(struct certificates *certificates);
/* Read the files again. Does nothing if `certificates` is NULL. */
void certificates_reload(struct certificates *certificates);
/* Call it often. Once a minute it checks for changed files. */
void certificates_tick(struct certificates *certificates, uint64_t now_ms);

#endif
