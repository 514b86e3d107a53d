/* Requests to an object storage that speaks the protocol of Amazon S3, one after the other. libcurl sends them.
 * Credentials and the place of the storage come from the environment, under the names that Amazon's own tools use.
 *
 * A request that fails for a reason that may pass is tried again. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_S3_CLIENT_H
#define LOCKSTEP_LOCKSTEP_S3_CLIENT_H

#include <stdint.h>

#include "cmd/lockstep/s3/name.h"

#define S3_ERROR_MAX 1000u
#define S3_ETAG_MAX 128u

struct s3;

struct s3_request {
    /* public */
    const char *method; /* GET, PUT, ... */
    const char *query;  /* encoded, sorted by name; NULL: none */
    const void *body;
    size_t body_bytes;
    const char *header; /* a condition, "if-...: value" in lower case; NULL: none */
    uint64_t from;      /* GET: the content from this byte on */
    bool connects;      /* on a connection of its own: on an old one, libcurl repeats a request without telling */
    /* GET: takes the content. Answers of errors don't come here. False ends the request. NULL: see `text`. */
    bool (*take)(void *ctx, const void *bytes, size_t len);
    void *ctx;
    /* public, set by s3_try: what the storage has answered */
    long status;   /* 0: nothing */
    uint64_t size; /* of the content; HEAD: of the object */
    char etag[S3_ETAG_MAX];
    char text[4096];   /* the content, cut if it is longer */
    unsigned attempts; /* set by s3_call */
    /* private */
    size_t text_len;
    char region[64]; /* of the bucket; "": not told */
};

/* Reads the environment. NULL: `error` says what is missing. The name is copied. */
struct s3 *s3_new(const struct s3_name *name, char error[S3_ERROR_MAX]);
void s3_free(struct s3 *s3); /* NULL is fine */
/* Later requests are about this object of the same bucket; "": about the bucket. */
void s3_select(struct s3 *s3, const char *key);

/* One attempt. True: the status is 2xx. */
bool s3_try(struct s3 *s3, struct s3_request *request);
/* May another attempt succeed? Then waits before it; longer after more attempts. */
bool s3_waits(const struct s3_request *request, unsigned attempts);
#define S3_ATTEMPTS 5u
/* Up to S3_ATTEMPTS attempts. For requests without `take`. */
bool s3_call(struct s3 *s3, struct s3_request *request);
/* Why the last request failed. */
const char *s3_error(const struct s3 *s3);

enum s3_refusal {
    S3_OTHER, /* or none */
    S3_ABSENT,
    S3_EXISTS,
    S3_FULL,
    S3_EXPIRED /* the credentials have, and can't be renewed */
};
struct s3_outcome {
    enum s3_refusal refusal; /* of the last call or transfer since s3_select */
    char etag[S3_ETAG_MAX];  /* of the object that it has stored; "": unknown */
    int64_t clock_ahead_ms;  /* of the storage, to a second */
    uint64_t requests;       /* so far */
};
const struct s3_outcome *s3_last(const struct s3 *s3);

/* From a signal handler: the request that is under way fails, and so do all others but DELETE. */
void s3_interrupt(void);

/* The text between <name> and </name>, with its entities decoded. False: there is none. */
bool s3_xml_find(const char *xml, const char *name, char *text, size_t size);

#endif
