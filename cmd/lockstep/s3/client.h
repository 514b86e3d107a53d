/* Requests to an object storage that speaks the protocol of Amazon S3, one after the other. libcurl sends them. All
 * clients of a process share its credentials and the storage's endpoint (credentials/cache.h). A request that fails for
 * a transient reason is retried. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CLIENT_H
#define LOCKSTEP_LOCKSTEP_S3_CLIENT_H

#include <stdint.h>

#include "cmd/lockstep/s3/error.h"
#include "cmd/lockstep/s3/name.h"

#define S3_ETAG_MAX 128u

struct s3;

struct s3_request {
    /* public */
    const char *method; /* GET, PUT, ... */
    const char *query;  /* the encoded query, sorted by name; NULL: none */
    const void *body;
    size_t body_bytes;
    const char *header; /* a condition, "if-...: value" in lower case; NULL: none */
    uint64_t from;      /* for GET: the offset of the first byte to read */
    bool connects;      /* use a new connection: on a reused one, libcurl may silently retry the request */
    const char *wants;  /* the answer must be XML with this element, such as "/UploadId"; NULL: any answer */
    /* For GET, receives the content, but no error responses. Returns false to end the request. If it is NULL, the
     * content goes to `text`. */
    bool (*take)(void *ctx, const void *bytes, size_t len);
    void *ctx;
    /* public, set by s3_try: what the storage has answered. `take` may read the first three. */
    long status;   /* the HTTP status; 0: there was no complete response */
    uint64_t size; /* the size of the body, or for HEAD of the object; also 0 if it is unknown */
    char etag[S3_ETAG_MAX];
    char found[1024]; /* the text of `wants` */
    char code[80];    /* the error code; "": none */
    char text[16384]; /* the response body, truncated if it is longer */
    size_t text_len;
    unsigned attempts; /* set by s3_call */
    /* private */
    char region[64]; /* the bucket's region; "": unknown */
};

/* Creates a client, and copies `name`. A process's first call gets the credentials. On failure, returns NULL, and
 * `error` says what is missing. */
struct s3 *s3_new(const struct s3_name *name, char error[S3_ERROR_MAX]);
void s3_free(struct s3 *s3); /* NULL is fine */
/* Directs later requests to this object of the same bucket, or to the bucket itself if `key` is "". */
void s3_select(struct s3 *s3, const char *key);

/* Makes one attempt, and a second one if the credentials were refused and there are new ones. */
bool s3_try(struct s3 *s3, struct s3_request *request);
/* True if another attempt may succeed. In that case, first sleeps for a back-off that grows with `attempts`. */
bool s3_waits(const struct s3_request *request, unsigned attempts);
#define S3_ATTEMPTS 5u
/* Makes up to S3_ATTEMPTS attempts. The request must have no `take`. */
bool s3_call(struct s3 *s3, struct s3_request *request);
/* Returns why the last request failed. */
const char *s3_error(const struct s3 *s3);

enum s3_refusal {
    S3_OTHER,  /* any other failure, or none */
    S3_ABSENT, /* the object is missing, not its bucket, as far as the response shows */
    S3_EXISTS,
    S3_FULL,
    S3_EXPIRED /* credentials from the environment have expired; only a new process can get others */
};
struct s3_outcome {
    enum s3_refusal refusal; /* the result of the last call or transfer since s3_select */
    char etag[S3_ETAG_MAX];  /* the ETag of the object that was stored or read; "": unknown */
    int64_t clock_ahead_ms;  /* how far the storage's clock is ahead, accurate to a second */
    uint64_t requests;       /* the number of requests so far */
};
const struct s3_outcome *s3_last(const struct s3 *s3);
/* Sets s3_last and s3_error for an operation whose failure is not that of its last request. Returns false. */
bool s3_give_up(struct s3 *s3, enum s3_refusal refusal, const char *why);

/* Makes the running request fail, and all later ones except DELETE. Call it from a signal handler. */
void s3_interrupt(void);

#endif
