#include "cmd/lockstep/s3/read.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_BYTES_MAX ((size_t)128 << 20)
#define TOKEN_MAX 2048u

struct text {
    char *data;
    size_t len;
};

static bool take_cb(void *ctx, const void *bytes, size_t len)
{
    struct text *text = ctx;
    char *longer = text->len + len <= TEXT_BYTES_MAX ? realloc(text->data, text->len + len + 1) : NULL;

    if (longer == NULL) {
        return false;
    }
    memcpy(longer + text->len, bytes, len);
    text->data = longer;
    text->len += len;
    longer[text->len] = '\0';
    return true;
}

static char *get(struct s3 *s3, const char *key, const char *query, size_t *len)
{
    struct text text = {0};
    struct s3_request request = {.method = "GET", .query = query, .take = take_cb, .ctx = &text};
    unsigned attempts = 0;

    s3_select(s3, key);
    do {
        text.len = 0;
        if (s3_try(s3, &request) && take_cb(&text, "", 0)) {
            *len = text.len;
            return text.data;
        }
    } while (s3_waits(&request, ++attempts));
    free(text.data);
    return NULL;
}

char *s3_read(struct s3 *s3, const char *key, size_t *len)
{
    return get(s3, key, NULL, len);
}

static void list_elements(const char *xml, const char *element, const char *prefix,
                          void (*each)(void *, const char *, const char *), void *ctx)
{
    const size_t len = strlen(prefix);
    char tag[16], etag[S3_ETAG_MAX], key[S3_KEY_MAX + 1];

    snprintf(tag, sizeof tag, "<%s>", element);
    for (const char *at = strstr(xml, tag); at != NULL; at = strstr(at + 1, tag)) {
        if (s3_xml_find(at, element, key, sizeof key) && strncmp(key, prefix, len) == 0 && key[len] != '\0') {
            key[len + strcspn(key + len, "/")] = '\0';
            each(ctx, key + len, strcmp(element, "Key") == 0 && s3_xml_find(at, "ETag", etag, sizeof etag) ? etag : "");
        }
    }
}

/* ListObjectsV2. */
bool s3_list(struct s3 *s3, const char *prefix, void (*each)(void *ctx, const char *name, const char *etag), void *ctx)
{
    char token[TOKEN_MAX] = "", encoded_token[3 * TOKEN_MAX + 4], encoded[3 * S3_KEY_MAX + 4];
    char query[sizeof encoded_token + sizeof encoded + 64];

    (void)s3_encode(prefix, false, encoded, sizeof encoded);
    for (bool has_more = true; has_more;) {
        (void)s3_encode(token, false, encoded_token, sizeof encoded_token);
        snprintf(query, sizeof query, "%s%s%sdelimiter=%%2F&list-type=2&prefix=%s",
                 token[0] != '\0' ? "continuation-token=" : "", encoded_token, token[0] != '\0' ? "&" : "", encoded);
        char *xml = get(s3, "", query, &(size_t){0});
        if (xml == NULL) {
            return false;
        }
        list_elements(xml, "Key", prefix, each, ctx);
        list_elements(xml, "Prefix", prefix, each, ctx);
        has_more = s3_xml_find(xml, "NextContinuationToken", token, sizeof token) && token[0] != '\0';
        free(xml);
    }
    return true;
}
