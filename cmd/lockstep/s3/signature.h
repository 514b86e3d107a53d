/* Signature version 4 of a request to Amazon S3. libcurl can sign, too, but version 8.14 does it wrongly if the query
 * has a "+", as the id of an upload may. */
#ifndef LOCKSTEP_LOCKSTEP_S3_SIGNATURE_H
#define LOCKSTEP_LOCKSTEP_S3_SIGNATURE_H

#include <curl/curl.h>
#include <stdbool.h>

#define SIGNATURE_HASH_MAX 65u /* with the NUL */
#define SIGNATURE_MD5_MAX 25u

struct signature_input {
    const char *key, *secret, *region;
    const char *time;                 /* as in the header x-amz-date */
    const char *method, *path;        /* as they are sent */
    const char *query;                /* encoded, and sorted by name */
    const struct curl_slist *headers; /* "name: value", sorted, with names in lower case */
    const char *body_hash;
};

/* Computes SHA-256 in hexadecimal digits. Returns false if memory runs out. */
bool signature_hash(const void *bytes, size_t len, char hash[SIGNATURE_HASH_MAX]);
/* Computes the value of the header Content-MD5. Returns false if OpenSSL is configured without MD5. */
bool signature_md5(const void *bytes, size_t len, char md5[SIGNATURE_MD5_MAX]);
/* Gives the value of the header Authorization, for free(). Returns NULL if memory runs out. */
char *signature_authorization(const struct signature_input *in);

#endif
