#include "cmd/lockstep/s3/xml.h"

#include <ctype.h>
#include <expat.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

struct walk {
    XML_Parser parser;
    s3_xml_each *each;
    void *ctx;
    bool failed; /* expat may still call handlers after it was stopped */
    char path[512];
    char text[16384];
    size_t text_len;
};

static void reject(struct walk *w)
{
    w->failed = true;
    (void)XML_StopParser(w->parser, XML_FALSE);
}

/* Rejects a document with a DTD, so that there are never entities to expand. */
static void doctype_cb(void *walk, const char *name, const char *system_id, const char *public_id, int has_subset)
{
    (void)name, (void)system_id, (void)public_id, (void)has_subset;
    reject(walk);
}

static void start_cb(void *walk, const char *name, const char **attributes)
{
    struct walk *w = walk;
    const char *colon = strrchr(name, ':');
    const size_t len = strlen(w->path), room = sizeof w->path - len;

    (void)attributes;
    w->text_len = 0;
    if ((size_t)snprintf(w->path + len, room, "/%s", colon != NULL ? colon + 1 : name) >= room) {
        reject(w);
    }
}

static void text_cb(void *walk, const char *text, int len)
{
    struct walk *w = walk;

    if ((size_t)len >= sizeof w->text - w->text_len) {
        reject(w);
        return;
    }
    memcpy(w->text + w->text_len, text, (size_t)len);
    w->text_len += (size_t)len;
}

static void end_cb(void *walk, const char *name)
{
    struct walk *w = walk;

    (void)name;
    w->text[w->text_len] = '\0';
    w->text_len = 0;
    if (w->failed || (w->each != NULL && !w->each(w->ctx, w->path, w->text))) {
        reject(w);
        return;
    }
    *strrchr(w->path, '/') = '\0';
}

bool s3_xml_walk(const char *xml, size_t len, s3_xml_each *each, void *ctx)
{
    struct walk w = {.parser = XML_ParserCreate(NULL), .each = each, .ctx = ctx};

    if (w.parser == NULL) {
        return false;
    }
    /* Servers keep a slow request alive with blanks, which XML does not allow before its declaration. */
    for (; len > 0 && isspace((unsigned char)*xml); len--) {
        xml++;
    }
    XML_SetUserData(w.parser, &w);
    XML_SetStartDoctypeDeclHandler(w.parser, doctype_cb);
    XML_SetElementHandler(w.parser, start_cb, end_cb);
    XML_SetCharacterDataHandler(w.parser, text_cb);
    const bool ok = len <= INT_MAX && XML_Parse(w.parser, xml, (int)len, XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(w.parser);
    return ok && !w.failed;
}

struct search {
    const char *suffix;
    char *text;
    size_t size;
};

static bool search_cb(void *ctx, const char *path, const char *text)
{
    const struct search *s = ctx;
    const size_t len = strlen(path), suffix_len = strlen(s->suffix);

    if (s->text[0] != '\0' || len < suffix_len || strcmp(path + len - suffix_len, s->suffix) != 0) {
        return true;
    }
    return (size_t)snprintf(s->text, s->size, "%s", text) < s->size;
}

bool s3_xml_find(const char *xml, size_t len, const char *suffix, char *text, size_t size)
{
    text[0] = '\0';
    if (len > 0 && !s3_xml_walk(xml, len, search_cb, &(struct search){suffix, text, size})) {
        text[0] = '\0';
    }
    return text[0] != '\0';
}
