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
/* The environment variable with the password for all connections; not set: none. */
#define CONNECTION_PASSWORD_VARIABLE "LOCKSTEP_PASSWORD"
/* The user whose password it is; not set: `default`. */
#define CONNECTION_USER_VARIABLE "LOCKSTEP_USER"
const char *connection_user(void);
/* A reason why a rejected password may be mistyped, as a phrase that follows "has". NULL: none is apparent. */
const char *connection_password_flaw(const char *password);
/* Explains the server's error reply to AUTH. Unless the password is wrong, the explanation has this prefix. */
#define CONNECTION_LOGIN_FAILED "can't log in"
void connection_login_failure(const char *reply, size_t len, char error[CONNECTION_ERROR_MAX]);
/* LOCKSTEP_TLS is "yes" or "no", for all connections to nodes. The others name PEM files, and imply TLS if it is unset.
 * The options --tls, --cacert, --cert and --key set these variables. */
#define CONNECTION_TLS_VARIABLE "LOCKSTEP_TLS"
#define CONNECTION_CACERT_VARIABLE "LOCKSTEP_CACERT"
#define CONNECTION_CERT_VARIABLE "LOCKSTEP_CERT"
#define CONNECTION_KEY_VARIABLE "LOCKSTEP_KEY"

struct connection_login {
    const char *user, *password;    /* NULL: `default`, and none */
    const struct tls_settings *tls; /* NULL: without TLS */
};
/* Makes connection_open log in with `login` (to a second cluster) instead of the environment variables, until a call
 * with NULL. Borrows what the fields point to. No other thread may be connecting to nodes meanwhile. */
void connection_use(const struct connection_login *login);

struct connection; /* opaque */

/* timeout_ms limits connecting, and with `reads_too` also each answer as a whole: see connection_limit. Returns NULL
 * with the reason in `error`. Free with connection_close. */
struct connection *connection_open(const struct address *address, unsigned timeout_ms, bool reads_too,
                                   char error[CONNECTION_ERROR_MAX]);
/* True if the node answers AUTH with -LOADING: it is running, but has not loaded its users yet. */
bool connection_is_loading(const struct address *address, unsigned timeout_ms);
/* As connection_open, to a server that is no node of the cluster. It is not given the cluster's password, and `tls`
 * says how to speak TLS with it; NULL: not at all. */
struct connection *connection_open_foreign(const struct address *address, const struct tls_settings *tls,
                                           unsigned timeout_ms, char error[CONNECTION_ERROR_MAX]);
void connection_close(struct connection *connection);
bool connection_uses_tls(void);
/* The files that the variables name, for TLS_CLIENT. */
struct tls_settings connection_tls_settings(void);
/* Loads those files. NULL: `error` says why. Free with tls_keys_free. */
struct tls_keys *connection_tls_keys(char error[TLS_ERROR_MAX]);
#define CONNECTION_ANSWER_BYTES ((size_t)1024 * 1024)
/* From now on an answer has at most `bytes_max`, and is complete `answer_ms` after the call that waits for it. Long
 * answers get more time, since the network may be slow: a second for each 64 KiB that have arrived. A new connection
 * has CONNECTION_ANSWER_BYTES. answer_ms 0: no limits. */
void connection_limit(struct connection *connection, unsigned answer_ms, size_t bytes_max);
/* Waits at most `ms` for the first bytes of a reply. */
bool connection_has_answer(struct connection *connection, unsigned ms);

/* Sends one command. False: connection_error says why, and the connection can't be used any more. */
bool connection_send(struct connection *connection, int argc, const char *const *argv, const size_t *lens);
/* Sends bytes that are complete commands already. */
bool connection_write(struct connection *connection, const char *data, size_t len);
/* Reads one reply, and points the cursor at it. The reply is borrowed until the next call. Fails like connection_send.
 */
bool connection_read(struct connection *connection, struct reply_cursor *cursor);
/* Reads any bytes that have arrived, RESP or not; borrowed until the next call. False: as for connection_send. */
bool connection_read_bytes(struct connection *connection, const char **data, size_t *len);
/* Sends one command, and points the cursor at its reply, which is borrowed until the next call. False: as for
 * connection_send. */
bool connection_ask(struct connection *connection, int argc, const char *const *argv, struct reply_cursor *cursor);
/* Sends one command and reads the first item of its reply. The text of the item is borrowed until the next call. */
bool connection_call(struct connection *connection, int argc, const char *const *argv, struct reply_item *item);
const char *connection_error(const struct connection *connection);

#endif
