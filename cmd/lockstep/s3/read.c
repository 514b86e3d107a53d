#include "cmd/lockstep/s3/read.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/s3/page.h"

#define TEXT_BYTES_MAX ((size_t)128 << 20)
#define PAGES_MAX 100000u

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

struct listing {
    struct s3_page page;
    json_t *tokens; /* its keys are the continuation tokens that have been followed */
};

static bool check_page(struct s3 *s3, struct listing *l, const struct text *text)
{
    if (!s3_page_parse(&l->page, text->data, text->len)) {
        return s3_give_up(s3, S3_OTHER,
                          "the storage sends an incomplete or malformed listing: try again, or check AWS_ENDPOINT_URL");
    }
    return (json_object_get(l->tokens, l->page.next) == NULL && json_object_size(l->tokens) < PAGES_MAX) ||
           s3_give_up(s3, S3_OTHER, "the storage sends a listing that never ends: check the server and its proxies");
}

/* Checks the size with HEAD if the response was empty or named no length. It may have been truncated unnoticed, and the
 * object would look damaged. */
static bool check_size(struct s3 *s3, const struct s3_request *get, const struct text *text)
{
    struct s3_request head = {.method = "HEAD"};

    if (get->size > 0) {
        return true;
    }
    return s3_try(s3, &head) && (text->len >= head.size ||
                                 s3_give_up(s3, S3_OTHER, "the storage sends only a part of the object: try again"));
}

/* Fetches an object, with retries. If `listing` is not NULL, the response must be its next page. */
static char *get(struct s3 *s3, const char *key, const char *query, struct listing *listing, size_t *len)
{
    struct text text = {0};
    struct s3_request request = {.method = "GET", .query = query, .take = take_cb, .ctx = &text};
    unsigned attempts = 0;

    s3_select(s3, key);
    do {
        text.len = 0;
        if (s3_try(s3, &request) && take_cb(&text, "", 0) &&
            (listing == NULL ? check_size(s3, &request, &text) : check_page(s3, listing, &text))) {
            *len = text.len;
            return text.data;
        }
    } while (s3_waits(&request, ++attempts));
    free(text.data);
    return NULL;
}

char *s3_read(struct s3 *s3, const char *key, size_t *len)
{
    return get(s3, key, NULL, NULL, len);
}

/* Lists the prefix with ListObjectsV2, page by page. */
bool s3_list(struct s3 *s3, const char *prefix, void (*each)(void *ctx, const char *name, const char *etag), void *ctx)
{
    struct listing listing = {.page.prefix = prefix, .tokens = json_object()};
    struct s3_page page = {.prefix = prefix, .each = each, .ctx = ctx};
    char token[3 * S3_TOKEN_MAX + 4], encoded[3 * S3_KEY_MAX + 4], query[sizeof token + sizeof encoded + 64];
    bool ok;

    (void)s3_encode(prefix, false, encoded, sizeof encoded);
    do {
        size_t len = 0;
        (void)s3_encode(page.next, false, token, sizeof token);
        snprintf(query, sizeof query, "%s%s%sdelimiter=%%2F&list-type=2&prefix=%s",
                 token[0] != '\0' ? "continuation-token=" : "", token, token[0] != '\0' ? "&" : "", encoded);
        char *xml = get(s3, "", query, &listing, &len);
        ok = xml != NULL;
        if (ok &&
            (!s3_page_parse(&page, xml, len) || json_object_set_new(listing.tokens, page.next, json_true()) != 0)) {
            ok = s3_give_up(s3, S3_OTHER, "out of memory");
        }
        free(xml);
    } while (ok && page.next[0] != '\0');
    json_decref(listing.tokens);
    return ok;
}
