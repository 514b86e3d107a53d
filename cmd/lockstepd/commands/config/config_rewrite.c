/* CONFIG REWRITE: writes the options that CONFIG SET has changed to the configuration file. Reading, writing and
 * syncing may take long on a busy disk, so another thread does it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/config/rewrite.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

/* The copy that is kept in the data directory while the configuration file is overwritten in place. */
static const char copy_name[] = "configuration.new";

struct rewrite {
    struct wait wait; /* must be first */
    struct sessions *owner;
    struct disk_work work;
    bool working;
    bool abandoned; /* the client has gone, so this struct is freed when the work ends */
    struct config_changes changes;
    char password[PASSWORD_HASH_BYTES]; /* the password with which the node starts once the file is written */
    int error;                          /* errno */
    char path[4096];
    char data_dir[4096];
};

/* A package may put the file into a directory that belongs to root, as /etc does. Then the file is written in place. If
 * the power fails meanwhile, the whole text is in the data directory. */
static bool write_in_place(const struct rewrite *r, const char *dir, const char *name, const char *text)
{
    char path[sizeof r->path + 1], copy[sizeof r->data_dir + sizeof copy_name];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    if (access(path, W_OK) != 0 || !small_file_write(r->data_dir, copy_name, text) ||
        !small_file_overwrite(dir, name, text)) {
        return false;
    }
    (void)snprintf(copy, sizeof copy, "%s/%s", r->data_dir, copy_name);
    (void)unlink(copy);
    return true;
}

static int rewrite_file(struct rewrite *r, const char *dir, const char *name)
{
    char *old = calloc(1, CONFIG_FILE_BYTES_MAX + 1), *text = NULL;
    int error = ENOMEM;

    if (old == NULL) {
        return error;
    }
    if (!small_file_read(dir, name, old, CONFIG_FILE_BYTES_MAX + 1)) {
        error = errno;
    } else {
        text = config_rewrite(old, &r->changes);
        error = text == NULL ? ENOMEM : small_file_replace(dir, name, text) ? 0 : errno;
        if (error == EACCES || error == EPERM) {
            error = write_in_place(r, dir, name, text) ? 0 : errno;
        }
    }
    free(text);
    free(old);
    return error;
}

static void work_cb(uv_work_t *work)
{
    struct rewrite *r = work->data;
    char *slash = strrchr(r->path, '/'); /* the path is absolute */

    *slash = '\0';
    r->error = rewrite_file(r, r->path[0] != '\0' ? r->path : "/", slash + 1);
}

static void done_cb(uv_work_t *work, int status)
{
    struct rewrite *r = work->data;

    r->working = false;
    r->owner->services->rewriting = false;
    if (status == 0 && r->error == 0) {
        memcpy(r->owner->permissions->configured_password, r->password, sizeof r->password);
        memcpy(r->owner->config->rewritten, r->owner->config->given, sizeof r->owner->config->given);
        r->owner->config->n_rewrites++;
    }
    if (r->abandoned) {
        free(r);
        return;
    }
    struct call call = wait_call(&r->wait);
    if (status == 0 && r->error == 0) {
        call_ok(&call);
    } else {
        call_error(&call, "ERR Rewriting config file: %s", strerror(r->error));
    }
    wait_end(&r->wait);
}

static void begin_cb(struct wait *wait)
{
    struct rewrite *r = (struct rewrite *)wait;

    if (r->owner->services->rewriting) {
        struct call call = wait_call(wait);
        call_error(&call, "ERR Rewriting config file: another client is doing so");
        wait_end(wait);
        return;
    }
    r->work.work.data = r;
    r->working = true;
    r->owner->services->rewriting = true;
    disk_work_queue(r->owner->loop, &r->work, work_cb, done_cb);
}

static void release_cb(struct wait *wait)
{
    struct rewrite *r = (struct rewrite *)wait;

    r->abandoned = r->working;
    if (!r->working) {
        free(r);
    }
}

void run_config_rewrite(struct call *call)
{
    const struct config *config = call->session->owner->config;
    struct rewrite *r;

    if (config->file == NULL) {
        call_error(call, "ERR The server is running without a config file");
        return;
    }
    if (config->pool != NULL) {
        call_error(call, "ERR all nodes of this host share their config file: edit it, or the operator's options.conf");
        return;
    }
    r = calloc(1, sizeof *r);
    if (r == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    r->owner = call->session->owner;
    (void)snprintf(r->path, sizeof r->path, "%s", config->file);
    (void)snprintf(r->data_dir, sizeof r->data_dir, "%s", config->dir);
    config_changes_get(config, &r->changes);
    const struct permissions *permissions = r->owner->permissions;
    const struct config_option *password = config_option_find("requirepass");
    const bool keeps_inheriting = permissions->inherits && permissions->users.standard->revision == 0;
    if (keeps_inheriting) {
        config_changes_omit(&r->changes, password);
    }
    memcpy(r->password,
           keeps_inheriting || config_is_flag(config, password) ? permissions->configured_password : config->password,
           sizeof r->password);
    r->wait = (struct wait){.begin = begin_cb, .release = release_cb, .deadline_ms = WAIT_NO_DEADLINE};
    session_wait(call->session, &r->wait);
}
