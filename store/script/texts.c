#include "store/script/texts.h"

#include <assert.h>
#include <sha1.h>
#include <stdlib.h>
#include <string.h>

#include "store/entry/allocate.h"
#include "store/keyspace/digest/digest.h"

#define OVERHEAD_BYTES 64u

struct script_row {
    uint64_t revision, owner;
    enum script_origin origin;
    size_t name_len, text_len;
    char bytes[]; /* the name, followed by the text */
};

void script_sha(struct iovec text, char sha[SCRIPT_SHA_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    uint8_t digest[SHA1_DIGEST_LENGTH];
    SHA1_CTX context;
    SHA1Init(&context);
    SHA1Update(&context, text.iov_base, text.iov_len);
    SHA1Final(digest, &context);
    for (size_t i = 0; i < sizeof digest; i++) {
        sha[2 * i] = digits[digest[i] >> 4];
        sha[2 * i + 1] = digits[digest[i] & 15];
    }
}

static struct iovec name_of(const struct script_row *row)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)row->bytes, .iov_len = row->name_len};
}

static struct script_text view(const struct script_row *row)
{
    return (struct script_text){
        .name = name_of(row),
        .text = {.iov_base = (void *)(uintptr_t)(row->bytes + row->name_len), .iov_len = row->text_len},
        .origin = row->origin,
        .revision = row->revision,
        .owner = row->owner};
}

size_t script_text_bytes(const struct script_text *text)
{
    return text->name.iov_len + text->text.iov_len + OVERHEAD_BYTES;
}

static struct script_row *row_new(const struct script_text *from)
{
    const size_t bytes = sizeof(struct script_row) + from->name.iov_len + from->text.iov_len;
    struct script_row *row = must_malloc(bytes);
    row->revision = from->revision;
    row->owner = from->owner;
    row->origin = from->origin;
    row->name_len = from->name.iov_len;
    row->text_len = from->text.iov_len;
    memcpy(row->bytes, from->name.iov_base, from->name.iov_len);
    if (from->text.iov_len > 0) {
        memcpy(row->bytes + from->name.iov_len, from->text.iov_base, from->text.iov_len);
    }
    return row;
}

/* Compares two names. Each EVAL looks up several, so this omits arg_compare's check for NULL, which names never are. */
static int compare(struct iovec a, struct iovec b)
{
    const int order = memcmp(a.iov_base, b.iov_base, a.iov_len < b.iov_len ? a.iov_len : b.iov_len);
    return order != 0 ? order : (a.iov_len > b.iov_len) - (a.iov_len < b.iov_len);
}

/* The index at which the text is, or would be inserted. */
static unsigned index_of(const struct script_texts *texts, struct iovec name, bool *found)
{
    unsigned low = 0, high = texts->n;
    *found = false;
    while (low < high) {
        const unsigned middle = low + (high - low) / 2;
        const int order = compare(name_of(texts->rows[middle]), name);
        if (order == 0) {
            *found = true;
            return middle;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return low;
}

bool script_texts_at(const struct script_texts *texts, unsigned i, struct script_text *text)
{
    if (i >= texts->n) {
        return false;
    }
    *text = view(texts->rows[i]);
    return true;
}

bool script_texts_find(const struct script_texts *texts, struct iovec name, struct script_text *text)
{
    bool found;
    const unsigned place = index_of(texts, name, &found);
    return found && script_texts_at(texts, place, text);
}

static void remove_at(struct script_texts *texts, unsigned place)
{
    const struct script_text old = view(texts->rows[place]);
    texts->bytes -= script_text_bytes(&old);
    texts->digests -= digest_script(&old);
    texts->n_evaluated -= old.origin == SCRIPT_EVALUATED ? 1 : 0;
    texts->n_libraries -= old.origin == SCRIPT_LIBRARY ? 1 : 0;
    texts->n_indexes -= old.origin == SCRIPT_INDEX ? 1 : 0;
    texts->library_digests -= old.origin == SCRIPT_LIBRARY ? digest_script(&old) : 0;
    free(texts->rows[place]);
    texts->n--;
    memmove(texts->rows + place, texts->rows + place + 1, (texts->n - place) * sizeof(struct script_row *));
}

void script_texts_remove(struct script_texts *texts, struct iovec name)
{
    bool found;
    const unsigned place = index_of(texts, name, &found);
    if (found) {
        remove_at(texts, place);
    }
}

void script_texts_flush(struct script_texts *texts, bool libraries)
{
    for (unsigned i = texts->n; i > 0; i--) {
        const enum script_origin origin = texts->rows[i - 1]->origin;
        if (libraries ? origin == SCRIPT_LIBRARY : script_origin_is_script(origin)) {
            remove_at(texts, i - 1);
        }
    }
}

bool script_text_is_valid(const struct script_text *text)
{
    const size_t len = text->name.iov_len;
    switch (text->origin) {
    case SCRIPT_EVALUATED:
    case SCRIPT_LOADED:
        return len == SCRIPT_SHA_BYTES;
    case SCRIPT_LIBRARY:
        return len > 1 && len <= SCRIPT_LIBRARY_NAME_MAX + 1 && ((const char *)text->name.iov_base)[0] == ':';
    case SCRIPT_INDEX:
        return len > 1 && len <= SCRIPT_INDEX_NAME_MAX + 1 && *(const char *)text->name.iov_base == SCRIPT_INDEX_MARK;
    }
    return false;
}

/* Returns the total size above which texts of EVAL are evicted, if the stored texts take `bytes`. */
static size_t limit_for(size_t bytes)
{
    return bytes > SCRIPT_TEXTS_BYTES_MAX ? SCRIPT_TEXTS_BYTES_LIMIT : SCRIPT_TEXTS_BYTES_MAX;
}

bool script_texts_is_aging(const struct script_texts *texts, const struct script_text *text)
{
    unsigned n_newer = 0;
    size_t newer_bytes = 0, older_bytes = 0;
    if (text->origin != SCRIPT_EVALUATED ||
        (texts->n_evaluated <= SCRIPT_EVALUATED_MAX / 2 && texts->bytes <= SCRIPT_TEXTS_BYTES_MAX / 2)) {
        return false;
    }
    for (unsigned i = 0; i < texts->n; i++) {
        const struct script_text other = view(texts->rows[i]);
        if (other.origin == SCRIPT_EVALUATED && other.revision > text->revision) {
            n_newer++;
            newer_bytes += script_text_bytes(&other);
        } else if (other.origin == SCRIPT_EVALUATED && other.revision < text->revision) {
            older_bytes += script_text_bytes(&other);
        }
    }
    /* The bytes that can be added before `text` is evicted. */
    const size_t bytes_left = limit_for(texts->bytes) - texts->bytes + older_bytes;
    return n_newer >= SCRIPT_EVALUATED_MAX / 2 || newer_bytes > bytes_left;
}

static void remove_oldest(struct script_texts *texts)
{
    unsigned oldest = texts->n;
    for (unsigned i = 0; i < texts->n; i++) {
        if (texts->rows[i]->origin == SCRIPT_EVALUATED &&
            (oldest == texts->n || texts->rows[i]->revision < texts->rows[oldest]->revision)) {
            oldest = i;
        }
    }
    assert(oldest < texts->n);
    remove_at(texts, oldest);
}

bool script_texts_evict_for(struct script_texts *texts, const struct script_text *text, bool is_admitted)
{
    size_t stay = script_text_bytes(text), own = stay;
    for (unsigned i = 0; i < texts->n; i++) {
        const struct script_text other = view(texts->rows[i]);
        const bool goes = other.origin == SCRIPT_EVALUATED || compare(other.name, text->name) == 0;
        stay += goes ? 0 : script_text_bytes(&other);
        own += goes || other.owner != text->owner ? 0 : script_text_bytes(&other);
    }
    if (!script_texts_allow(stay, is_admitted ? 0 : own)) {
        return false;
    }
    script_texts_remove(texts, text->name);
    while (texts->bytes + script_text_bytes(text) > limit_for(stay)) {
        remove_oldest(texts);
    }
    return true;
}

void script_texts_put(struct script_texts *texts, const struct script_text *text)
{
    bool found;
    struct script_row *row = row_new(text);
    script_texts_remove(texts, text->name);
    if (text->origin == SCRIPT_EVALUATED && texts->n_evaluated == SCRIPT_EVALUATED_MAX) {
        remove_oldest(texts);
    }
    texts->rows = must_reserve(texts->rows, texts->n, &texts->capacity, sizeof(struct script_row *));
    const unsigned place = index_of(texts, name_of(row), &found);
    memmove(texts->rows + place + 1, texts->rows + place, (texts->n - place) * sizeof(struct script_row *));
    texts->rows[place] = row;
    texts->n++;
    const struct script_text added = view(row);
    texts->bytes += script_text_bytes(&added);
    texts->digests += digest_script(&added);
    texts->n_evaluated += added.origin == SCRIPT_EVALUATED ? 1 : 0;
    texts->n_libraries += added.origin == SCRIPT_LIBRARY ? 1 : 0;
    texts->n_indexes += added.origin == SCRIPT_INDEX ? 1 : 0;
    texts->library_digests += added.origin == SCRIPT_LIBRARY ? digest_script(&added) : 0;
}

void script_texts_fini(struct script_texts *texts)
{
    for (unsigned i = 0; i < texts->n; i++) {
        free(texts->rows[i]);
    }
    free(texts->rows);
    *texts = (struct script_texts){0};
}

void script_texts_replace(struct script_texts *texts, struct script_texts *other)
{
    script_texts_fini(texts);
    *texts = *other;
    *other = (struct script_texts){0};
}
