#include "cmd/files/mirror_file.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

const struct mirrored_file mirrored_files[MIRRORED_FILES] = {
    {.name = "groups", .may_be_edited = true},
    {.name = "users"},
    {.name = "password"},
    {.name = "repositories"},
    {.name = "renewal"},
    {.name = "restored"},
    {.name = "spare", .may_be_removed = true},
    {.name = "spare-id"},
    {.name = "pool", .may_be_removed = true},
    {.name = "pool-founding"},
    {.name = "nodes", .is_of_group = true},
    {.name = "joined", .is_of_group = true},
    {.name = "uuid", .is_of_group = true},
    {.name = "history", .is_of_group = true},
    {.name = "lost", .is_of_group = true},
    {.name = "inherited", .is_of_group = true},
};

const struct mirrored_file *mirror_find(const char *name)
{
    for (unsigned i = 0; i < MIRRORED_FILES; i++) {
        if (strcmp(mirrored_files[i].name, name) == 0) {
            return &mirrored_files[i];
        }
    }
    return NULL;
}

void mirror_format_sum(const char *bytes, size_t len, char sum[MIRROR_SUM_BYTES + 1])
{
    (void)snprintf(sum, MIRROR_SUM_BYTES + 1, "%016" PRIx64 " ", (uint64_t)XXH3_64bits(bytes, len));
}

struct text {
    char *bytes; /* NUL-terminated */
    size_t len;
    time_t modified_s;
    int error;
};

static struct text read_text(const char *dir, const char *prefix, const char *name)
{
    struct text text = {0};
    char path[PATH_MAX];
    struct stat st;

    (void)snprintf(path, sizeof path, "%.4000s/%s%s", dir, prefix, name);
    FILE *file = fopen(path, "re");
    if (file == NULL || fstat(fileno(file), &st) != 0) {
        text.error = errno;
    } else {
        const size_t size = st.st_size < MIRROR_FILE_BYTES_MAX ? (size_t)st.st_size : (size_t)MIRROR_FILE_BYTES_MAX;
        text.modified_s = st.st_mtime;
        text.bytes = calloc(1, size + 1);
        text.len = text.bytes != NULL ? fread(text.bytes, 1, size, file) : 0;
        text.error = text.bytes == NULL ? ENOMEM : ferror(file) ? EIO : 0;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return text;
}

static enum mirror_pair compare_pair(const struct mirrored_file *file, const struct text *mirror,
                                     const struct text *own)
{
    char sum[MIRROR_SUM_BYTES + 1], head[64];

    if (mirror->bytes == NULL || mirror->error != 0 || (own->error != 0 && own->error != ENOENT)) {
        return mirror->error == ENOENT ? MIRROR_PAIR_ABSENT : MIRROR_PAIR_UNREADABLE;
    }
    if (mirror->len < MIRROR_SUM_BYTES) {
        return MIRROR_PAIR_BAD_MIRROR;
    }
    const char *rest = mirror->bytes + MIRROR_SUM_BYTES;
    const size_t len = mirror->len - MIRROR_SUM_BYTES;
    const size_t head_len = (size_t)snprintf(head, sizeof head, MIRROR_FORMAT "1 %s\n", file->name);
    mirror_format_sum(rest, len, sum);
    if (memcmp(sum, mirror->bytes, MIRROR_SUM_BYTES) != 0) {
        return MIRROR_PAIR_BAD_MIRROR;
    }
    if (strncmp(rest, head, head_len) != 0) {
        return strncmp(rest, head, strlen(MIRROR_FORMAT "1 ")) != 0 ? MIRROR_PAIR_NEWER : MIRROR_PAIR_BAD_MIRROR;
    }
    if (own->bytes == NULL) {
        return file->may_be_removed ? MIRROR_PAIR_OK : MIRROR_PAIR_BAD_FILE;
    }
    const bool is_same = own->len == len - head_len && memcmp(own->bytes, rest + head_len, own->len) == 0;
    return is_same || (file->may_be_edited && own->modified_s > mirror->modified_s) ? MIRROR_PAIR_OK
                                                                                    : MIRROR_PAIR_BAD_FILE;
}

enum mirror_pair mirror_pair_inspect(const char *dir, const struct mirrored_file *file)
{
    const struct text mirror = read_text(dir, MIRROR_PREFIX, file->name), own = read_text(dir, "", file->name);
    const enum mirror_pair pair = compare_pair(file, &mirror, &own);

    free(mirror.bytes);
    free(own.bytes);
    errno = mirror.error != 0 ? mirror.error : own.error;
    return pair;
}
