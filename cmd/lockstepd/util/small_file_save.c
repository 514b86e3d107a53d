#include "cmd/lockstepd/util/small_file_save.h"

#include <errno.h>

#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/small_file.h"

static bool write_cb(const char *dir, const char *name, const void *text, size_t len)
{
    (void)len;
    return small_file_write(dir, name, text);
}

bool small_file_save(const char *dir, const char *name, const char *text)
{
    errno = disk_work_write(write_cb, dir, name, text, strlen(text) + 1);
    return errno == 0 || errno == EINPROGRESS;
}
