/* An HTTP server for pages that are made from memory, such as health checks. Owns its port and its connections.
 * libmicrohttpd reads and writes HTTP, without a thread of its own. Knows nothing of what the pages say. Loop thread
 * only.
 *
 * Methods are GET and HEAD, and POST for some paths. The body of a request is ignored. A connection that gets no answer
 * for HTTP_IDLE_MS is closed, so slow or silent clients can't keep others out. */
#ifndef LOCKSTEP_NET_HTTP_HTTP_SERVER_H
#define LOCKSTEP_NET_HTTP_HTTP_SERVER_H

#include <uv.h>

#include <stdbool.h>
#include <stddef.h>

#define HTTP_CONNECTIONS_MAX 32u /* further connections are closed at once */
#define HTTP_REQUEST_BYTES_MAX 8192u
#define HTTP_QUERY_MAX 8u
#define HTTP_IDLE_MS 10000u

/* "/ready?prefix=a:&write" has the path "/ready" and two parameters: "prefix" with the value "a:", and "write" with "".
 */
struct http_request {
    const char *path;
    bool is_post;
    const char *host, *authorization, *cookie; /* the values of these headers, or "" if they are missing */
    char peer[64];                             /* address of the client, without its port; an IPv6 one in brackets */
    struct http_param {
        const char *name, *value;
    } query[HTTP_QUERY_MAX];
    unsigned n_query;
};

struct http_header {
    const char *name, *value;
};

#define HTTP_COOKIE_BYTES 160u

struct http_answer {
    unsigned status;  /* such as 200 */
    const char *type; /* such as "text/plain"; static */
    char *body;       /* malloc'd, and taken by the server; NULL if memory is exhausted */
    size_t len;
    const void *constant;              /* bytes that are never freed, to be sent instead of `body` */
    const struct http_header *headers; /* a static array of further headers, ended by one without a name, or NULL */
    char cookie[HTTP_COOKIE_BYTES];    /* the value of Set-Cookie, or "" for none */
};

struct http_config {
    uv_loop_t *loop;
    const char *host;         /* numeric addresses, separated by blanks */
    unsigned port;            /* 0 chooses any free port */
    bool https;               /* serve HTTPS, with the certificate of http_keys.h */
    const char *const *posts; /* a static, NULL-terminated array of the paths that take POST, or NULL */
    void *ctx;
    /* Make the answer to a request, which is borrowed until return. Must not close the server. */
    struct http_answer (*answer)(void *ctx, const struct http_request *request);
    void (*paused)(void *ctx, const char *why); /* called when accepting pauses for a second */
};

struct http_server;

/* Returns 0, or a libuv error; then *error, a static text, says what to do, and `*server` is NULL. */
int http_server_open(const struct http_config *config, struct http_server **server, const char **error);
unsigned http_server_port(const struct http_server *server);
/* Close the server and all its connections. The memory is freed by the loop. */
void http_server_close(struct http_server *server);

#endif
