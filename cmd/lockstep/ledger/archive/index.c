#include "cmd/lockstep/ledger/archive/index.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define NAME_DIGEST_DIGITS 16
#define REMEDY "restore it from a copy, or remove it and run lockstep ledger archive --once --reindex"

static uint64_t number_in(const char *link)
{
    return strtoull(link, NULL, 10);
}

/* Returns the digest in a link, or "" if the link is invalid. */
static const char *digest_in(const char *link)
{
    const char *colon = strchr(link, ':');
    return colon != NULL && strspn(colon + 1, "0123456789abcdef") == TRAILER_DIGEST_MAX - 1 ? colon + 1 : "";
}

static const char *name_of(const char *link, char name[STORAGE_FILE_MAX])
{
    const size_t len = strcspn(segment_name(number_in(link), name), ".");
    snprintf(name + len, STORAGE_FILE_MAX - len, "-%.*s.index", NAME_DIGEST_DIGITS, digest_in(link));
    return name;
}

bool index_file_read(struct segments *s, const char *link, struct lines *content)
{
    char name[STORAGE_FILE_MAX], digest[TRAILER_DIGEST_MAX] = "none";
    if (segments_read_file(s, name_of(link, name), content)) {
        trailer_digest_of(content, digest);
    } else if (s->client->is_transient) {
        return false;
    }
    return strcmp(digest, digest_in(link)) == 0 ||
           ledger_client_fail(s->client, "%s/%s is missing, damaged or edited: " REMEDY, s->storage.name, name);
}

bool index_file_write(struct segments *s, uint64_t number, const struct lines *content, char link[INDEX_LINK_MAX])
{
    char name[STORAGE_FILE_MAX], digest[TRAILER_DIGEST_MAX];
    trailer_digest_of(content, digest);
    snprintf(link, INDEX_LINK_MAX, "%" PRIu64 ":%s", number, digest);
    return segments_add_file(s, name_of(link, name), content);
}

bool index_node_read(struct segments *s, const char *link, struct index_node *node)
{
    struct lines room = {0};
    struct record r;
    const bool is_intact = index_file_read(s, link, &node->content);
    const bool ok =
        is_intact && record_from_lines(&r, &node->content, &(size_t){0}, &room) && record_has(&r, "type", "node");
    if (is_intact && !ok) {
        s->has_newer_index = true;
        ledger_client_fail(s->client, "%s: the index is from a newer version of lockstep: use that version",
                           s->storage.name);
    }
    if (ok) {
        *node = (struct index_node){.number = number_in(link),
                                    .n = record_number(&r, "n"),
                                    .ms = record_number(&r, "ms"),
                                    .chain = chain_of(&r, "hash", record_number(&r, "n")),
                                    .first = record_number(&r, "first"),
                                    .checkpoint = record_number(&r, "checkpoint"),
                                    .due_bytes = record_number(&r, "due"),
                                    .watermark_ms = record_number(&r, "watermark"),
                                    .late = record_number(&r, "late"),
                                    .content = node->content};
        snprintf(node->link, sizeof node->link, "%s", link);
        snprintf(node->digest, sizeof node->digest, "%.*s", RECORD_SHOWN(record_get(&r, "sha256")));
    }
    free(room.data);
    return ok;
}

/* Reads the node's next link to an earlier node. The oldest link comes first. */
static bool next_link(const struct index_node *node, size_t *at, char link[INDEX_LINK_MAX], uint64_t *ms)
{
    struct lines room = {0};
    struct record r;
    bool found = false;
    while (!found && record_from_lines(&r, &node->content, at, &room)) {
        snprintf(link, INDEX_LINK_MAX, "%.*s", RECORD_SHOWN(record_get(&r, "link")));
        *ms = record_number(&r, "ms");
        found = record_has(&r, "type", "earlier") && number_in(link) > 0 && number_in(link) < node->number;
    }
    free(room.data);
    return found;
}

static void add_link(struct lines *to, const char *link, uint64_t ms)
{
    char digits[RECORD_DIGITS_MAX];
    struct record r = {0};
    record_append(&r, "type", request_arg("earlier"));
    record_append(&r, "link", request_arg(link));
    record_append(&r, "ms", record_digits(digits, ms));
    record_to_json(to, &r);
}

/* Writes an index node. For each power of two, it links to the last node whose number is a multiple of that power. */
bool index_node_write(struct segments *s, struct index_node *node, const struct index_node *previous,
                      const struct lines *parts)
{
    char digits[7][RECORD_DIGITS_MAX], link[INDEX_LINK_MAX];
    struct chain_text text;
    struct record r = {0};
    uint64_t ms;
    record_append(&r, "type", request_arg("node"));
    record_append(&r, "sha256", request_arg(node->digest));
    record_append(&r, "n", record_digits(digits[0], node->n));
    record_append(&r, "ms", record_digits(digits[1], node->ms));
    chain_append(&r, &node->chain, &text);
    record_append(&r, "first", record_digits(digits[2], node->first));
    record_append(&r, "checkpoint", record_digits(digits[3], node->checkpoint));
    record_append(&r, "due", record_digits(digits[4], node->due_bytes));
    if (node->watermark_ms > 0) {
        record_append(&r, "watermark", record_digits(digits[6], node->watermark_ms));
    }
    if (node->late > 0) {
        record_append(&r, "late", record_digits(digits[5], node->late));
    }
    record_to_json(&node->content, &r);
    for (size_t at = 0; next_link(previous, &at, link, &ms);) {
        if (__builtin_ctzll(number_in(link)) > __builtin_ctzll(previous->number)) {
            add_link(&node->content, link, ms);
        }
    }
    if (previous->link[0] != '\0') {
        add_link(&node->content, previous->link, previous->ms);
    }
    lines_add(&node->content, parts->data, parts->len);
    return index_file_write(s, node->number, &node->content, node->link);
}

bool index_init(struct index *index, struct segments *segments, const char *seal)
{
    index->depth = index_node_read(segments, seal, &index->path[0]);
    return index->depth > 0;
}

void index_fini(struct index *index)
{
    for (unsigned i = 0; i < INDEX_DEPTH_MAX; i++) {
        free(index->path[i].content.data);
    }
}

bool index_covers(const struct index *index, uint64_t number)
{
    return index->depth > 0 && number >= index->path[0].first && number <= index->path[0].number;
}

const struct index_node *index_seek(struct index *index, struct segments *segments, uint64_t number, uint64_t ms)
{
    char link[INDEX_LINK_MAX];
    unsigned i = 0;
    uint64_t link_ms;
    for (size_t at = 0; i + 1 < INDEX_DEPTH_MAX && next_link(&index->path[i], &at, link, &link_ms);) {
        if (number_in(link) < number || link_ms < ms) {
            continue;
        }
        at = 0;
        if (++i == index->depth || strcmp(index->path[i].link, link) != 0) {
            index->depth = i;
            if (!index_node_read(segments, link, &index->path[i])) {
                return NULL;
            }
            index->depth++;
        }
    }
    return &index->path[i];
}
