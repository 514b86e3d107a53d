#include "cmd/lockstep/client/connection.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/array.h"
#include "base/error.h"
#include "net/scan/resp_scan.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/options.h"
#include "net/tls/client.h"
#include "cmd/files/saved_text.h"

#define READ_BYTES 16384u
#define SLOWEST_BYTES_PER_MS 64u /* minimum rate at which a long reply must arrive */

struct connection {
    redisContext *redis;
    struct tls_keys *keys; /* NULL without TLS, as is `tls` */
    struct tls_client *tls;
    struct resp_scan_stream skip;
    char *data; /* bytes received; those from reply_end on are not scanned yet */
    size_t capacity, received, reply_end;
    unsigned answer_ms; /* the timeout for a reply, or 0 for no limits */
    size_t bytes_max;
    bool has_answered;   /* the server has sent a byte */
    char complaint[150]; /* the last reply, if it was an error: a server that closes the connection has said why */
    char error[CONNECTION_ERROR_MAX];
};

static struct connection_login other_login;
static bool uses_other_login;

void connection_use(const struct connection_login *login)
{
    uses_other_login = login != NULL;
    other_login = uses_other_login ? *login : (struct connection_login){0};
}

const char *connection_user(void)
{
    const char *user = uses_other_login ? other_login.user : getenv(CONNECTION_USER_VARIABLE);
    return user != NULL && user[0] != '\0' ? user : "default";
}

/* Returns the password from the environment. It is not an argument, since every user of the machine can see those. */
static const char *given_password(void)
{
    return uses_other_login ? other_login.password : getenv(CONNECTION_PASSWORD_VARIABLE);
}

const char *connection_password_flaw(const char *password)
{
    return saved_text_secret_flaw(password);
}

void connection_login_failure(const char *reply, size_t len, char error[CONNECTION_ERROR_MAX])
{
    const bool is_wrong = len >= 9 && strncmp(reply, "WRONGPASS", 9) == 0;
    const char *flaw = is_wrong ? connection_password_flaw(given_password()) : NULL;

    snprintf(error, CONNECTION_ERROR_MAX, "%s: %.*s%s%s",
             is_wrong ? "the password in " CONNECTION_PASSWORD_VARIABLE " is refused" : CONNECTION_LOGIN_FAILED,
             len < 150 ? (int)len : 150, reply, flaw != NULL ? " The password has " : "", flaw != NULL ? flaw : "");
}

/* Sends AUTH without the password's trailing line break, as nodes drop it from password files, too. If that is
 * rejected, tries again with it, for a password that really ends so. Returns false if there is no reply. */
static bool send_auth(struct connection *connection, const char *password, struct reply_item *reply)
{
    size_t len = strlen(password);
    while (len > 0 && (password[len - 1] == '\n' || password[len - 1] == '\r')) {
        len--;
    }
    char *line = password[len] != '\0' ? strndup(password, len) : NULL;
    const char *words[] = {"AUTH", connection_user(), line != NULL ? line : password};
    bool answered = connection_call(connection, 3, words, reply);
    if (answered && line != NULL && reply_has_code(reply, "WRONGPASS")) {
        words[2] = password;
        answered = connection_call(connection, 3, words, reply);
    }
    free(line);
    return answered;
}

static bool send_password(struct connection *connection, unsigned timeout_ms, bool *is_loading,
                          char error[CONNECTION_ERROR_MAX])
{
    const char *password = given_password();
    if (password == NULL || password[0] == '\0') {
        return true;
    }
    struct reply_item reply = {0};
    connection_limit(connection, timeout_ms, CONNECTION_ANSWER_BYTES);
    const bool answered = send_auth(connection, password, &reply), ok = answered && !reply_is_error(&reply);
    *is_loading = answered && reply_has_code(&reply, "LOADING");
    if (!ok) {
        connection_login_failure(answered ? reply.text : connection->error,
                                 answered ? reply.len : strlen(connection->error), error);
    }
    connection_limit(connection, 0, 0);
    return ok;
}

/* --- TLS --------------------------------------------------------------------------------------------------------- */

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

bool connection_uses_tls(void)
{
    if (uses_other_login) {
        return other_login.tls != NULL;
    }
    const char *value = variable(CONNECTION_TLS_VARIABLE);
    return value != NULL ? strcmp(value, "no") != 0
                         : variable(CONNECTION_CACERT_VARIABLE) != NULL || variable(CONNECTION_CERT_VARIABLE) != NULL;
}

struct tls_settings connection_tls_settings(void)
{
    return (struct tls_settings){.cert_file = variable(CONNECTION_CERT_VARIABLE),
                                 .key_file = variable(CONNECTION_KEY_VARIABLE),
                                 .ca_file = variable(CONNECTION_CACERT_VARIABLE),
                                 .auth = TLS_AUTH_YES};
}

struct tls_keys *connection_tls_keys(char error[TLS_ERROR_MAX])
{
    if (uses_other_login) {
        return tls_keys_new(other_login.tls, error);
    }
    const struct tls_settings settings = connection_tls_settings();
    if ((settings.cert_file == NULL) != (settings.key_file == NULL)) {
        snprintf(error, TLS_ERROR_MAX, "give both --cert and --key, or neither");
        return NULL;
    }
    return tls_keys_new(&settings, error);
}

/* Runs the TLS handshake, and takes ownership of `keys`. If `keys` is NULL, fails with the reason that is in `why`. */
static bool tls_begin(struct connection *connection, struct tls_keys *keys, const char *host, unsigned timeout_ms,
                      char why[TLS_ERROR_MAX], char error[CONNECTION_ERROR_MAX])
{
    connection->keys = keys;
    if (connection->keys != NULL) {
        connection->tls = tls_client_open(connection->redis->fd, connection->keys, host, timeout_ms, why);
    }
    if (connection->tls == NULL) {
        snprintf(error, CONNECTION_ERROR_MAX, "TLS failed: %.250s", why);
    }
    return connection->tls != NULL;
}

static struct connection *connect_to(const struct address *address, unsigned timeout_ms,
                                     char error[CONNECTION_ERROR_MAX])
{
    struct timeval timeout = {.tv_sec = (time_t)(timeout_ms / 1000),
                              .tv_usec = (suseconds_t)(timeout_ms % 1000) * 1000};
    struct connection *connection = calloc(1, sizeof(*connection));
    if (connection == NULL) {
        snprintf(error, CONNECTION_ERROR_MAX, "not enough memory");
        return NULL;
    }
    connection->redis = redisConnectWithTimeout(address->host, (int)address->port, timeout);
    if (connection->redis == NULL || connection->redis->err != 0) {
        snprintf(error, CONNECTION_ERROR_MAX, "cannot connect: %.200s",
                 connection->redis == NULL ? "not enough memory" : connection->redis->errstr);
        connection_close(connection);
        return NULL;
    }
    redisEnableKeepAlive(connection->redis);
    resp_scan_init(&connection->skip);
    return connection;
}

struct connection *connection_open_foreign(const struct address *address, const struct tls_settings *tls,
                                           unsigned timeout_ms, char error[CONNECTION_ERROR_MAX])
{
    struct connection *connection = connect_to(address, timeout_ms, error);
    char why[TLS_ERROR_MAX] = "";
    if (connection != NULL && tls != NULL &&
        !tls_begin(connection, tls_keys_new(tls, why), address->host, timeout_ms, why, error)) {
        connection_close(connection);
        return NULL;
    }
    return connection;
}

static struct connection *log_in(const struct address *address, unsigned timeout_ms, bool *is_loading,
                                 char error[CONNECTION_ERROR_MAX])
{
    struct connection *connection = connect_to(address, timeout_ms, error);
    char why[TLS_ERROR_MAX] = "";
    if (connection == NULL) {
        return NULL;
    }
    if ((connection_uses_tls() &&
         !tls_begin(connection, connection_tls_keys(why), address->host, timeout_ms, why, error)) ||
        !send_password(connection, timeout_ms, is_loading, error)) {
        connection_close(connection);
        return NULL;
    }
    return connection;
}

bool connection_is_loading(const struct address *address, unsigned timeout_ms)
{
    char error[CONNECTION_ERROR_MAX];
    bool is_loading = false;

    connection_close(log_in(address, timeout_ms, &is_loading, error));
    return is_loading;
}

struct connection *connection_open(const struct address *address, unsigned timeout_ms, bool reads_too,
                                   char error[CONNECTION_ERROR_MAX])
{
    struct connection *connection = log_in(address, timeout_ms, &(bool){false}, error);

    if (connection != NULL && reads_too) {
        connection_limit(connection, timeout_ms, CONNECTION_ANSWER_BYTES);
    }
    return connection;
}

void connection_limit(struct connection *connection, unsigned answer_ms, size_t bytes_max)
{
    const struct timeval timeout = {.tv_sec = (time_t)(answer_ms / 1000),
                                    .tv_usec = (suseconds_t)(answer_ms % 1000) * 1000};
    redisSetTimeout(connection->redis, timeout);
    connection->answer_ms = answer_ms;
    connection->bytes_max = bytes_max;
}

void connection_close(struct connection *connection)
{
    if (connection == NULL) {
        return;
    }
    tls_client_free(connection->tls);
    tls_keys_free(connection->keys);
    if (connection->redis != NULL) {
        redisFree(connection->redis);
    }
    free(connection->data);
    free(connection);
}

bool connection_send(struct connection *connection, int argc, const char *const *argv, const size_t *lens)
{
    char *command = NULL;
    /* hiredis takes pointers to non-const pointers, but doesn't write through them. */
    const long long len = redisFormatCommandArgv(&command, argc, (const char **)(uintptr_t)argv, lens);
    if (len < 0) {
        return FAIL(connection->error, "not enough memory");
    }
    const bool ok = connection_write(connection, command, (size_t)len);
    redisFreeCommand(command);
    return ok;
}

/* A node's other ports close a connection that begins with RESP, and so does a port that expects TLS. */
static const char *port_hint(const struct connection *connection)
{
    if (connection->has_answered) {
        return "";
    }
    return connection->tls != NULL
               ? ". Is this the port for clients, and not that of the console or for peers?"
               : ". Is this the port for clients, and not that of the console or for peers? Does it need TLS?";
}

static bool connection_failed(struct connection *connection)
{
    const bool by_tls = connection->tls != NULL && errno == EPROTO;
    return FAIL(connection->error, "connection lost: %.250s",
                by_tls ? tls_client_error(connection->tls) : strerror(errno));
}

bool connection_write(struct connection *connection, const char *data, size_t len)
{
    if (connection->tls != NULL) {
        return tls_client_send(connection->tls, data, len) || connection_failed(connection);
    }
    while (len > 0) {
        const ssize_t n = send(connection->redis->fd, data, len, MSG_NOSIGNAL);
        if (n < 0 && errno != EINTR) {
            return connection_failed(connection);
        }
        data += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Waits until the socket has bytes, or an error for recv to report. Returns false at `until_ms`. */
static bool wait_until(const struct connection *connection, uint64_t until_ms)
{
    struct pollfd fd = {.fd = connection->redis->fd, .events = POLLIN};
    if (connection->tls != NULL && tls_client_has_more(connection->tls)) {
        return true;
    }
    for (;;) {
        const uint64_t now = now_ms(), left = now < until_ms ? until_ms - now : 0;
        const int n = poll(&fd, 1, until_ms == UINT64_MAX ? -1 : left < INT_MAX ? (int)left : INT_MAX);
        if (n == 0 || errno != EINTR || n > 0) {
            return n != 0;
        }
    }
}

bool connection_has_answer(struct connection *connection, unsigned ms)
{
    return connection->received > connection->reply_end || wait_until(connection, now_ms() + ms);
}

/* Waits for more of a reply that has been awaited since `since_ms`. Returns false if the reply exceeds its limits. */
static bool connection_wait(struct connection *connection, uint64_t since_ms)
{
    const uint64_t ms = connection->answer_ms + connection->received / SLOWEST_BYTES_PER_MS;
    if (connection->answer_ms != 0 && connection->received > connection->bytes_max) {
        return FAIL(connection->error, "the answer is too long");
    }
    if (!wait_until(connection, connection->answer_ms != 0 ? since_ms + ms : UINT64_MAX)) {
        return FAIL(connection->error, "no answer within %llu ms%s", (unsigned long long)ms,
                    options_has("timeout-ms") ? " (--timeout-ms)" : "");
    }
    return true;
}

/* Receives more of a reply. `since_ms` is when the wait for that reply began. */
static bool connection_receive(struct connection *connection, uint64_t since_ms)
{
    if (connection->capacity - connection->received < READ_BYTES &&
        !ARRAY_RESIZE(connection->data, connection->capacity, connection->capacity * 2 + READ_BYTES)) {
        return FAIL(connection->error, "not enough memory for the reply");
    }
    for (;;) {
        if (!connection_wait(connection, since_ms)) {
            return false;
        }
        char *to = connection->data + connection->received;
        const size_t room = connection->capacity - connection->received;
        const ssize_t n = connection->tls != NULL ? tls_client_recv(connection->tls, to, room)
                                                  : recv(connection->redis->fd, to, room, 0);
        if (n > 0) {
            connection->received += (size_t)n;
            connection->has_answered = true;
            return true;
        }
        if (n < 0 && (errno == EINTR || (connection->tls != NULL && errno == EAGAIN))) {
            continue;
        }
        if (n < 0) {
            return connection_failed(connection);
        }
        return FAIL(connection->error, "connection lost: closed by the server%s%s",
                    connection->complaint[0] != '\0' ? " after: " : port_hint(connection), connection->complaint);
    }
}

static void drop_reply(struct connection *connection)
{
    connection->received -= connection->reply_end;
    if (connection->received > 0) {
        memmove(connection->data, connection->data + connection->reply_end, connection->received);
    }
    connection->reply_end = 0;
}

bool connection_read_bytes(struct connection *connection, const char **data, size_t *len)
{
    drop_reply(connection);
    if (connection->received == 0 && !connection_receive(connection, now_ms())) {
        return false;
    }
    *data = connection->data;
    *len = connection->reply_end = connection->received;
    return true;
}

bool connection_read(struct connection *connection, struct reply_cursor *cursor)
{
    drop_reply(connection);
    const uint64_t since_ms = now_ms();
    size_t seen = 0;
    for (;;) {
        if (seen < connection->received) {
            enum resp_scan_result event;
            seen += resp_scan_feed(&connection->skip, connection->data + seen, connection->received - seen, &event);
            if (event == RESP_SCAN_BAD) {
                return FAIL(connection->error, "the server's reply is not RESP");
            }
            if (event == RESP_SCAN_DONE) {
                connection->reply_end = seen;
                reply_begin(cursor, connection->data, seen);
                return true;
            }
        }
        if (!connection_receive(connection, since_ms)) {
            return false;
        }
    }
}

bool connection_ask(struct connection *connection, int argc, const char *const *argv, struct reply_cursor *cursor)
{
    return connection_send(connection, argc, argv, NULL) && connection_read(connection, cursor);
}

bool connection_call(struct connection *connection, int argc, const char *const *argv, struct reply_item *item)
{
    struct reply_cursor cursor;
    if (!connection_ask(connection, argc, argv, &cursor)) {
        return false;
    }
    if (!reply_read(&cursor, item)) {
        return FAIL(connection->error, "the server's reply is not RESP");
    }
    snprintf(connection->complaint, sizeof(connection->complaint), "%.*s",
             reply_is_error(item) && item->len < INT_MAX ? (int)item->len : 0, item->text != NULL ? item->text : "");
    return true;
}

const char *connection_error(const struct connection *connection)
{
    return connection->error;
}
