/* A blocking connection to one server, with or without TLS. hiredis connects and formats commands; replies are read
 * here, because hiredis 0.14 can't read RESP3. Owns the socket and the bytes of the last reply. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_CONNECTION_H
#define LOCKSTEP_LOCKSTEP_CLIENT_CONNECTION_H

#include <stdbool.h>
#include <stddef.h>

#include "cmd/lockstep/options.h"
#include "cmd/lockstep/client/reply.h"
#include "net/tls/keys.h"

#define CONNECTION_ERROR_MAX 300
/* This environment variable holds the password for all connections. If it is not set, no password is sent. */
#define CONNECTION_PASSWORD_VARIABLE "LOCKSTEP_PASSWORD"
/* This variable names the user whose password it is. The user is `default` unless it is set. */
#define CONNECTION_USER_VARIABLE "LOCKSTEP_USER"
const char *connection_user(void);
/* Says why a rejected password may be mistyped, as a phrase that follows "has". Returns NULL if no flaw is apparent. */
const char *connection_password_flaw(const char *password);
/* connection_login_failure explains the server's error reply to AUTH. The explanation begins with this prefix, unless
 * the password is wrong. */
#define CONNECTION_LOGIN_FAILED "can't log in"
void connection_login_failure(const char *reply, size_t len, char error[CONNECTION_ERROR_MAX]);
/* LOCKSTEP_TLS is "yes" or "no", for all connections to nodes. The others name PEM files, and imply TLS if it is unset.
 * The options --tls, --cacert, --cert and --key set these variables. */
#define CONNECTION_TLS_VARIABLE "LOCKSTEP_TLS"
#define CONNECTION_CACERT_VARIABLE "LOCKSTEP_CACERT"
#define CONNECTION_CERT_VARIABLE "LOCKSTEP_CERT"
#define CONNECTION_KEY_VARIABLE "LOCKSTEP_KEY"

struct connection_login {
    const char *user, *password;    /* NULL stands for `default`, and for no password */
    const struct tls_settings *tls; /* is NULL for a connection without TLS */
};
/* Makes connection_open log in with `login` (to a second cluster) instead of the environment variables, until a call
 * with NULL. Borrows what the fields point to. No other thread may be connecting to nodes meanwhile. */
void connection_use(const struct connection_login *login);

struct connection; /* opaque */

/* Connects and logs in. `timeout_ms` limits that, and with `reads_too` also each later reply (see connection_limit).
 * Gives the connection (connection_close), or returns NULL with the reason in `error`. */
struct connection *connection_open(const struct address *address, unsigned timeout_ms, bool reads_too,
                                   char error[CONNECTION_ERROR_MAX]);
/* True if the node answers AUTH with -LOADING: it is running, but has not loaded its users yet. */
bool connection_is_loading(const struct address *address, unsigned timeout_ms);
/* Connects to a server that is not a node of the cluster, so it is not sent the cluster's password. The connection uses
 * TLS with the settings `tls`, unless those are NULL. */
struct connection *connection_open_foreign(const struct address *address, const struct tls_settings *tls,
                                           unsigned timeout_ms, char error[CONNECTION_ERROR_MAX]);
void connection_close(struct connection *connection);
bool connection_uses_tls(void);
/* Returns the files that the environment variables name, for TLS_CLIENT. */
struct tls_settings connection_tls_settings(void);
/* Loads those files, and gives the keys (tls_keys_free). Returns NULL with the reason in `error`. */
struct tls_keys *connection_tls_keys(char error[TLS_ERROR_MAX]);
#define CONNECTION_ANSWER_BYTES ((size_t)1024 * 1024)
/* Limits each later reply to `bytes_max` bytes, and to `answer_ms` from the call that waits for it. A long reply gets
 * another second for each 64 KiB that have arrived, since the network may be slow. A new connection allows
 * CONNECTION_ANSWER_BYTES. If `answer_ms` is 0, neither limit applies. */
void connection_limit(struct connection *connection, unsigned answer_ms, size_t bytes_max);
/* Waits at most `ms` for the first bytes of a reply. */
bool connection_has_answer(struct connection *connection, unsigned ms);

/* When one of the following functions returns false, connection_error says why, and the connection can't be used any
 * more. What they read is borrowed until the next call. */

/* Sends one command. `lens` may be NULL if the arguments end with a NUL. */
bool connection_send(struct connection *connection, int argc, const char *const *argv, const size_t *lens);
/* Sends bytes that are complete commands already. */
bool connection_write(struct connection *connection, const char *data, size_t len);
/* Reads one reply, and points the cursor at it. */
bool connection_read(struct connection *connection, struct reply_cursor *cursor);
/* Reads any bytes that have arrived, whether or not they are RESP. */
bool connection_read_bytes(struct connection *connection, const char **data, size_t *len);
/* Sends one command, and points the cursor at its reply. */
bool connection_ask(struct connection *connection, int argc, const char *const *argv, struct reply_cursor *cursor);
/* Sends one command, and reads the first item of its reply. */
bool connection_call(struct connection *connection, int argc, const char *const *argv, struct reply_item *item);
const char *connection_error(const struct connection *connection);

#endif
