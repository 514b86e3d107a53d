#include "cmd/lockstep/storage/storage.h"

#include <stdarg.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/storage/backend.h"

bool storage_fail(struct storage *s, const char *format, ...)
{
    char text[STORAGE_ERROR_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    memcpy(s->error, text, sizeof text);
    s->failure = STORAGE_FAILED;
    return false;
}

bool storage_fail_file(struct storage *s, enum storage_failure failure, const char *file, const char *why)
{
    (void)(s->name[0] != '\0' ? storage_fail(s, "%s/%s: %s", s->name, file, why) : storage_fail(s, "%s", why));
    s->failure = failure;
    return false;
}

char *storage_path(struct storage *s, const char *file)
{
    (void)snprintf(s->path, sizeof s->path, "%s%s%s", s->name, s->name[0] != '\0' ? "/" : "", file);
    return s->path;
}

bool storage_temporary(struct storage *s, const char *file, const char *name, char path[PATH_MAX])
{
    char error[S3_ERROR_MAX];

    if (s->scratch[0] == '\0' && s->spool.dir[0] == '\0' && !spool_open(&s->spool, name, error)) {
        return storage_fail_file(s, STORAGE_FAILED, file, error);
    }
    (void)snprintf(path, PATH_MAX, "%s/%s", s->scratch[0] != '\0' ? s->scratch : s->spool.dir, name);
    (void)unlink(path);
    return true;
}

bool storage_init(struct storage *s, const char *name)
{
    char error[S3_ERROR_MAX] = "write a directory, or s3://BUCKET/PREFIX/";
    struct s3_name any;
    size_t len = strlen(name);

    *s = (struct storage){.backend = &storage_directory};
    while (len > 1 && name[len - 1] == '/') {
        len--;
    }
    if (len == 0 || len >= sizeof s->name) {
        return storage_fail(s, "the name of a directory or prefix has 1 to %zu bytes", sizeof s->name - 1);
    }
    memcpy(s->name, name, len);
    if (strstr(name, "://") == NULL) {
        return true;
    }
    s->backend = &storage_bucket;
    s->s3 = s3_name_parse(storage_path(s, "file"), &any) ? s3_new(&any, error) : NULL;
    return s->s3 != NULL || storage_fail(s, "%s: %s", name, error);
}

bool storage_name_is_remote(const char *name)
{
    return s3_is_name(name);
}

bool storage_init_absolute(struct storage *s, const char *name)
{
    char error[S3_ERROR_MAX] = S3_NAME_RULE;
    struct s3_name any;

    *s = (struct storage){.backend = s3_is_name(name) ? &storage_bucket : &storage_directory};
    if (!storage_is_remote(s)) {
        return true;
    }
    (void)snprintf(s->path, sizeof s->path, "%s%s", name, name[strlen(name) - 1] == '/' ? "file" : "");
    s->s3 = s3_name_parse(s->path, &any) ? s3_new(&any, error) : NULL;
    return s->s3 != NULL || storage_fail(s, "%s", error);
}

void storage_fini(struct storage *s)
{
    if (s->copy[0] != '\0') { /* the copy is unencrypted, and must not stay in a scratch directory */
        (void)unlink(s->copy);
        s->copy[0] = '\0';
    }
    spool_close(&s->spool);
    s3_free(s->s3);
    s->s3 = NULL;
}

bool storage_is_remote(const struct storage *s)
{
    return s->backend == &storage_bucket;
}

uint64_t storage_requests(const struct storage *s)
{
    return s->s3 != NULL ? s3_last(s->s3)->requests : 0;
}

uint64_t storage_time_ms(const struct storage *s)
{
    return wall_ms() + (s->s3 != NULL ? (uint64_t)s3_last(s->s3)->clock_ahead_ms : 0);
}

bool storage_may_change(struct storage *s)
{
    return s->lease_until_ms == NULL || now_ms() < *s->lease_until_ms ||
           storage_fail(s, "%s: the writer's lease has not been renewed in time", s->name);
}

bool storage_list(struct storage *s, const char *folder, storage_each *each, void *ctx)
{
    return s->backend->list(s, folder, "", each, ctx);
}

bool storage_list_stem(struct storage *s, const char *stem, storage_each *each, void *ctx)
{
    return s->backend->list(s, "", stem, each, ctx);
}

bool storage_has(struct storage *s, const char *file)
{
    return s->backend->has(s, file);
}

bool storage_remove(struct storage *s, const char *file)
{
    return storage_may_change(s) && (s->backend->remove(s, file) || s->failure == STORAGE_ABSENT);
}

bool storage_can_put(struct storage *s, const char *file)
{
    return s->backend->can_put(s, file);
}

bool storage_make_durable(struct storage *s, const char *file)
{
    return s->backend->settle == NULL || s->backend->settle(s, file);
}

char *storage_read(struct storage *s, const char *file, size_t *len)
{
    return s->backend->read(s, file, len);
}

bool storage_put_plain(struct storage *s, const char *file, const char *path)
{
    return storage_may_change(s) && s->backend->put(s, file, path, STORAGE_NEW);
}

json_t *storage_read_json(struct storage *s, const char *file)
{
    size_t len;
    char *text = s->backend->read(s, file, &len);
    json_t *object = text != NULL ? json_loadb(text, len, 0, NULL) : NULL;

    if (text != NULL && object == NULL) {
        (void)storage_fail_file(s, STORAGE_DAMAGED, file, "it is damaged");
    }
    free(text);
    return object;
}

bool storage_write_json(struct storage *s, const char *file, json_t *object)
{
    char *text = json_dumps(object, JSON_COMPACT);
    const bool ok = (text != NULL || storage_fail(s, "out of memory")) && storage_may_change(s) &&
                    s->backend->write(s, file, text, text != NULL ? strlen(text) : 0);

    free(text);
    json_decref(object);
    return ok;
}

bool storage_touch(struct storage *s, const char *file)
{
    return storage_may_change(s) && s->backend->write(s, file, "", 0);
}
