#include "cmd/lockstep/s3/page.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstep/s3/client.h"
#include "cmd/lockstep/s3/xml.h"

#define ROOT "/ListBucketResult"

struct parse {
    struct s3_page *page;
    char key[S3_KEY_MAX + 1], etag[S3_ETAG_MAX]; /* from the <Contents> element that is being parsed */
    char truncated[sizeof "false"];
};

static bool set_once(char *field, size_t size, const char *text)
{
    return field[0] == '\0' && (size_t)snprintf(field, size, "%s", text) < size;
}

static bool report(struct parse *p)
{
    const size_t len = strlen(p->page->prefix);

    if (p->key[0] == '\0' || strncmp(p->key, p->page->prefix, len) != 0) {
        return false;
    }
    char *name = p->key + len;
    name[name[0] == '/' ? 1 : strcspn(name, "/")] = '\0';
    if (name[0] != '\0' && p->page->each != NULL) { /* consoles create an object with the folder's own name */
        p->page->each(p->page->ctx, name, p->etag);
    }
    p->key[0] = p->etag[0] = '\0';
    return true;
}

static bool element_cb(void *ctx, const char *path, const char *text)
{
    struct parse *p = ctx;

    if (strcmp(path, ROOT "/Contents/Key") == 0) {
        return set_once(p->key, sizeof p->key, text);
    }
    if (strcmp(path, ROOT "/Contents/ETag") == 0) {
        return set_once(p->etag, sizeof p->etag, text);
    }
    if (strcmp(path, ROOT "/Contents") == 0) {
        return report(p);
    }
    if (strcmp(path, ROOT "/CommonPrefixes/Prefix") == 0) {
        return set_once(p->key, sizeof p->key, text) && report(p);
    }
    if (strcmp(path, ROOT "/IsTruncated") == 0) {
        return set_once(p->truncated, sizeof p->truncated, text);
    }
    if (strcmp(path, ROOT "/NextContinuationToken") == 0) {
        return set_once(p->page->next, sizeof p->page->next, text);
    }
    return strncmp(path, ROOT "/", sizeof ROOT) == 0 ? strcmp(path, ROOT "/Error") != 0 : strcmp(path, ROOT) == 0;
}

bool s3_page_parse(struct s3_page *page, const char *xml, size_t len)
{
    struct parse p = {.page = page};

    page->next[0] = '\0';
    if (!s3_xml_walk(xml, len, element_cb, &p)) {
        return false;
    }
    /* A token is followed whatever IsTruncated says: one more request is better than a missed object. */
    return page->next[0] != '\0' || p.truncated[0] == '\0' || strcasecmp(p.truncated, "false") == 0;
}
