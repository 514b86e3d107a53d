#include "cmd/files/restored_dir.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

bool restored_dir_is_unfinished(const char *dir)
{
    static const char *const markers[] = {RESTORED_MARKER_MOVING, RESTORED_MARKER_WRITING, RESTORED_MARKER_NAME};
    char path[PATH_MAX + sizeof RESTORED_MARKER_WRITING];

    for (size_t i = 0; i < sizeof markers / sizeof markers[0]; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", dir, markers[i]);
        if (access(path, F_OK) == 0) {
            return true;
        }
    }
    return false;
}
