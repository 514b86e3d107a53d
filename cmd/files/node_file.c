#include "cmd/files/node_file.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/mirror_file.h"
#include "cmd/files/restored_dir.h"
#include "consensus/env/data_dir.h"

#define HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define HEX8 HEX4 HEX4

static void strip_suffixes(char *name)
{
    static const char *const suffixes[] = {".tmp", ".part", ".new", ".mark", ".stand-in"};

    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        char *dot = NULL;
        while ((dot = strrchr(name, '.')) != NULL && strcmp(dot, suffixes[i]) == 0) {
            *dot = '\0';
        }
    }
}

enum node_file node_file_kind(const char *name)
{
    static const struct {
        const char *pattern;
        enum node_file kind;
    } files[] = {{"state", NODE_FILE_STATE},
                 {"snapshot-" HEX8 HEX8 "-" HEX8 HEX8, NODE_FILE_SNAPSHOT},
                 {"wal-" HEX8, NODE_FILE_LOG},
                 {"damaged-" HEX8 "-" HEX8, NODE_FILE_LOG},
                 {"checkpoint-[ab]", NODE_FILE_LOG},
                 {"quarantined-snapshot", NODE_FILE_LOG},
                 {"quarantined-snapshot-older", NODE_FILE_LOG},
                 {"damaged", NODE_FILE_OTHER},
                 {RESTORED_MARKER_NAME, NODE_FILE_OTHER}};
    char base[NAME_MAX + 1];
    int len = 0;

    (void)snprintf(base, sizeof base, "%s", name);
    strip_suffixes(base);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (fnmatch(files[i].pattern, base, 0) == 0) {
            return files[i].kind;
        }
    }
    const bool is_mirror = strncmp(base, MIRROR_PREFIX, strlen(MIRROR_PREFIX)) == 0;
    const bool is_refused = sscanf(base, "refused-%*[0-9]%n", &len) == 0 && len > 0 && base[len] == '\0';
    return is_refused || data_dir_group_number(base) != 0 ||
                   mirror_find(base + (is_mirror ? strlen(MIRROR_PREFIX) : 0)) != NULL
               ? NODE_FILE_OTHER
               : NODE_FILE_NONE;
}
