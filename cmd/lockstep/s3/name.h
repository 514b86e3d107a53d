/* Names of objects, s3://BUCKET/KEY, and the URLs at which HTTP reaches them. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_S3_NAME_H
#define LOCKSTEP_LOCKSTEP_S3_NAME_H

#include <stdbool.h>
#include <stddef.h>

#define S3_BUCKET_MAX 63u
#define S3_KEY_MAX 1024u
#define S3_URL_MAX 4096u

struct s3_name {
    char bucket[S3_BUCKET_MAX + 1];
    char key[S3_KEY_MAX + 1];
};

/* True if the text begins with s3://. */
bool s3_is_name(const char *text);
#define S3_NAME_RULE "an object is named s3://BUCKET/NAME, with a NAME that does not end in a slash"
/* Parses a name. Returns false if the bucket or key is missing, too long, or has characters that are not allowed. */
bool s3_name_parse(const char *text, struct s3_name *name);

/* Writes the URL of the object. `endpoint` is "http://HOST:PORT" or the like, or NULL for Amazon's in this region.
 * `query` is encoded already, and may be "". Returns false if the URL is too long. */
bool s3_url(const struct s3_name *name, const char *endpoint, const char *region, const char *query,
            char url[S3_URL_MAX]);
/* Writes the URL of the Security Token Service. */
void s3_sts_url(const char *endpoint, const char *region, char url[S3_URL_MAX]);
/* Percent-encodes the text for a URL. Returns false if the result is too long. */
bool s3_encode(const char *text, bool keeps_slashes, char *to, size_t size);

#endif
