/* Decodes one answer to ListObjectsV2. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_S3_PAGE_H
#define LOCKSTEP_LOCKSTEP_S3_PAGE_H

#include <stdbool.h>
#include <stddef.h>

#define S3_TOKEN_MAX 2048u

struct s3_page {
    const char *prefix;                                          /* the prefix that was listed */
    void (*each)(void *ctx, const char *name, const char *etag); /* as for s3_list; NULL: only checks */
    void *ctx;
    char next[S3_TOKEN_MAX]; /* result: the continuation token; "": this is the last page */
};

/* Parses a page, which must be complete and for this prefix. `each` may be called before a failure, so check first. */
bool s3_page_parse(struct s3_page *page, const char *xml, size_t len);

#endif
