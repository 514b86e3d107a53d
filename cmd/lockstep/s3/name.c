#include "cmd/lockstep/s3/name.h"

#include <stdio.h>
#include <string.h>

#define SCHEME "s3://"
#define UNRESERVED "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~" /* RFC 3986, section 2.3 */

bool s3_is_name(const char *text)
{
    return strncmp(text, SCHEME, sizeof SCHEME - 1) == 0;
}

bool s3_name_parse(const char *text, struct s3_name *name)
{
    const char *bucket = text + sizeof SCHEME - 1;
    const size_t bucket_len = s3_is_name(text) ? strcspn(bucket, "/") : 0;
    const char *key = bucket + bucket_len + 1;

    if (bucket_len < 3 || bucket_len > S3_BUCKET_MAX || strspn(bucket, UNRESERVED) < bucket_len ||
        bucket[bucket_len] == '\0') {
        return false;
    }
    const size_t key_len = strlen(key);
    if (key_len == 0 || key_len > S3_KEY_MAX || key[key_len - 1] == '/') {
        return false;
    }
    memcpy(name->bucket, bucket, bucket_len);
    name->bucket[bucket_len] = '\0';
    memcpy(name->key, key, key_len + 1);
    return true;
}

bool s3_encode(const char *text, bool keeps_slashes, char *to, size_t size)
{
    size_t len = 0;

    for (; *text != '\0'; text++) {
        const bool plain = strchr(UNRESERVED, *text) != NULL || (keeps_slashes && *text == '/');
        if (len + 4 > size) {
            return false;
        }
        len += (size_t)(plain ? snprintf(to + len, size - len, "%c", *text)
                              : snprintf(to + len, size - len, "%%%02X", (unsigned char)*text));
    }
    to[len] = '\0';
    return true;
}

/* Each partition of AWS has its own domain (partitions.json in Amazon's SDKs). GovCloud shares the usual one. */
static const char *domain_of(const char *region)
{
    static const struct {
        const char *prefix, *domain;
    } partitions[] = {
        {"cn-", "amazonaws.com.cn"}, {"eusc-", "amazonaws.eu"},     {"eu-isoe-", "cloud.adc-e.uk"},
        {"us-iso-", "c2s.ic.gov"},   {"us-isob-", "sc2s.sgov.gov"}, {"us-isof-", "csp.hci.ic.gov"},
    };

    for (size_t i = 0; i < sizeof partitions / sizeof partitions[0]; i++) {
        if (strncmp(region, partitions[i].prefix, strlen(partitions[i].prefix)) == 0) {
            return partitions[i].domain;
        }
    }
    return "amazonaws.com";
}

void s3_sts_url(const char *endpoint, const char *region, char url[S3_URL_MAX])
{
    if (endpoint != NULL) {
        (void)snprintf(url, S3_URL_MAX, "%s", endpoint);
    } else {
        (void)snprintf(url, S3_URL_MAX, "https://sts.%s.%s/", region, domain_of(region));
    }
}

/* Amazon wants the bucket in the host name, but its certificate covers only one more label, so a bucket with dots goes
 * into the path. So do buckets on other servers, which know only their own host name. */
bool s3_url(const struct s3_name *name, const char *endpoint, const char *region, const char *query,
            char url[S3_URL_MAX])
{
    char key[3 * S3_KEY_MAX + 4];
    int len;

    if (!s3_encode(name->key, true, key, sizeof key)) {
        return false;
    }
    const char *mark = query[0] != '\0' ? "?" : "";
    if (endpoint != NULL) {
        const size_t host = strlen(endpoint), slash = host > 0 && endpoint[host - 1] == '/' ? 1 : 0;
        len =
            snprintf(url, S3_URL_MAX, "%.*s/%s/%s%s%s", (int)(host - slash), endpoint, name->bucket, key, mark, query);
    } else if (strchr(name->bucket, '.') != NULL) {
        len = snprintf(url, S3_URL_MAX, "https://s3.%s.%s/%s/%s%s%s", region, domain_of(region), name->bucket, key,
                       mark, query);
    } else {
        len = snprintf(url, S3_URL_MAX, "https://%s.s3.%s.%s/%s%s%s", name->bucket, region, domain_of(region), key,
                       mark, query);
    }
    return len > 0 && len < (int)S3_URL_MAX;
}
