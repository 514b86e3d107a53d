#include "cmd/lockstep/host/bundle.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/sha.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/files/durable.h"
#include "cmd/files/staged_file.h"
#include "cmd/lockstep/terminal.h"
#include "cmd/topology/report/address.h"
#include "cmd/topology/report/object.h"

#define TAR_BLOCK 512u
#define OUTPUT_BYTES 16384u
#define SSH_FAILED 255

/* The command that runs on the host. It is one line without nested single quotes, so that every login shell passes it
 * on unchanged. */
static const char remote_command[] =
    "sh -c 'umask 077; d=$(mktemp -d) || exit; end() { rm -rf \"$d\"; }; trap end EXIT; "
    "trap exit HUP PIPE TERM; cd \"$d\" && tar -xmf - && sh remote.sh'";

void bundle_add(struct bundle *bundle, const char *path, const void *bytes, size_t len)
{
    assert(bundle->n < BUNDLE_FILES_MAX);
    bundle->files[bundle->n++] = (struct bundle_file){path, bytes, len};
}

static bool fail(const char *path)
{
    fprintf(stderr, "lockstep host: %s: %s\n", path, strerror(errno));
    return false;
}

bool bundle_add_file(struct bundle *bundle, const char *path, const char *source)
{
    const int fd = open(source, O_RDONLY | O_CLOEXEC);
    const void *bytes = MAP_FAILED;
    struct stat status = {0};

    if (fd < 0) {
        return fail(source);
    }
    if (fstat(fd, &status) == 0) {
        bytes = status.st_size > 0 ? mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0) : "";
    }
    const bool ok = bytes != MAP_FAILED || fail(source);
    (void)close(fd);
    if (ok) {
        bundle_add(bundle, path, bytes, (size_t)status.st_size);
    }
    return ok;
}

void bundle_hash(const void *bytes, size_t len, char hash[BUNDLE_HASH_BYTES])
{
    unsigned char sum[SHA256_DIGEST_LENGTH] = {0};

    (void)SHA256(bytes, len, sum);
    hex_format(hash, sum, sizeof sum);
}

bool bundle_write_file(const char *path, unsigned mode, const void *bytes, size_t len)
{
    struct staged_file file;

    return (staged_file_open(&file, path, ".new", mode) &&
            staged_file_finish(&file, fwrite(bytes, 1, len, file.out) == len)) ||
           fail(path);
}

bool bundle_write(const struct bundle *bundle, const char *dir, const char *host)
{
    for (const struct bundle_file *file = bundle->files; file < bundle->files + bundle->n; file++) {
        char path[PATH_MAX];
        const int len = snprintf(path, sizeof path, "%s/%s/%s", dir, host, file->name);
        if (len >= (int)sizeof path) {
            errno = ENAMETOOLONG;
            return fail(dir);
        }
        for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
            *slash = '\0';
            (void)mkdir(path, slash <= path + strlen(dir) ? 0700 : 0755); /* writing the file reports a failure */
            *slash = '/';
        }
        if (!bundle_write_file(path, strstr(file->name, "etc/") != NULL ? 0600 : 0644, file->bytes, file->len)) {
            return false;
        }
    }
    return true;
}

/* The format is ustar (POSIX, pax). The checksum counts its own field as blanks. */
static bool write_member(int fd, const struct bundle_file *file)
{
    static const char zeros[TAR_BLOCK];
    char header[TAR_BLOCK] = {0};
    unsigned sum = 0;

    (void)snprintf(header, 100, "%s", file->name);
    (void)snprintf(header + 100, 100, "0000600 0000000 0000000 %011zo 00000000001         0", file->len);
    memcpy(header + 257,
           "ustar\0"
           "00",
           9);
    for (size_t i = 0; i < sizeof header; i++) {
        sum += (unsigned char)header[i];
    }
    (void)snprintf(header + 148, 8, "%06o", sum & 0777777);
    return fd_write_all(fd, header, sizeof header) && fd_write_all(fd, file->bytes, file->len) &&
           fd_write_all(fd, zeros, (TAR_BLOCK - file->len % TAR_BLOCK) % TAR_BLOCK);
}

static bool write_archive(int fd, const struct bundle *bundle)
{
    static const char end[2 * TAR_BLOCK];
    bool ok = write_member(fd, &bundle_files[BUNDLE_SCRIPT]);

    for (unsigned i = 0; ok && i < bundle->n; i++) {
        ok = write_member(fd, &bundle->files[i]);
    }
    return ok && fd_write_all(fd, end, sizeof end) && lseek(fd, 0, SEEK_SET) == 0;
}

/* Returns the exit status of ssh, or -1 with errno. On a terminal, ssh may ask about a host key or for a password. */
static int run_ssh(const json_t *host, int input, int output)
{
    char target[ADDRESS_TEXT_MAX + 64];
    const char *user = object_text(host, "user");
    const char *const words[] = {"ssh",
                                 "-T",
                                 "-oConnectTimeout=10",
                                 "-oServerAliveInterval=10",
                                 terminal_can_ask() ? "-oBatchMode=no" : "-oBatchMode=yes",
                                 "--",
                                 target,
                                 remote_command,
                                 NULL};
    char *argv[sizeof words / sizeof *words];
    posix_spawn_file_actions_t actions;
    int status = 0;
    pid_t pid;

    (void)snprintf(target, sizeof target, "%s%s%s", user, user[0] != '\0' ? "@" : "", object_text(host, "host"));
    memcpy((void *)argv, (const void *)words, sizeof words);
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
    (void)posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    (void)posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
    errno = posix_spawnp(&pid, "ssh", &actions, NULL, argv, environ);
    const bool has_run = errno == 0 && waitpid(pid, &status, 0) == pid;
    (void)posix_spawn_file_actions_destroy(&actions);
    return !has_run ? -1 : WIFEXITED(status) ? WEXITSTATUS(status) : SSH_FAILED;
}

/* Parses the output of remote.sh. Its lines are marked, to tell them from those of a login script or a banner. */
static json_t *read_output(int fd, const char *host, int status)
{
    static const char mark[] = "lockstep ";
    char text[OUTPUT_BYTES], *rest = NULL;
    const off_t size = lseek(fd, 0, SEEK_END);
    const ssize_t len = pread(fd, text, sizeof text - 1, size < (off_t)sizeof text ? 0 : size + 1 - (off_t)sizeof text);
    json_t *facts = json_object();

    text[len > 0 ? len : 0] = '\0';
    for (char *line = strtok_r(text, "\r\n", &rest); line != NULL; line = strtok_r(NULL, "\r\n", &rest)) {
        char *value = strchr(line, '=');
        if (strncmp(line, mark, strlen(mark)) == 0 && value != NULL) {
            *value = '\0';
            (void)json_object_set_new(facts, line + strlen(mark), json_string(value + 1));
        } else if (status != 0) {
            fprintf(stderr, "lockstep host: %s: %s\n", host, line);
        }
    }
    if (status == 0 && object_is(facts, "done", "yes")) {
        return facts;
    }
    if (status == SSH_FAILED || status == 0 || len <= 0) {
        fprintf(stderr, "lockstep host: %s: can't run commands there over ssh\n", host);
    }
    json_decref(facts);
    return NULL;
}

json_t *bundle_run(const struct bundle *bundle, const json_t *host, const char *action, const char *arguments)
{
    const int input = memfd_create("archive", MFD_CLOEXEC), output = memfd_create("output", MFD_CLOEXEC);
    struct bundle all = *bundle;
    char request[4096];
    json_t *facts = NULL;

    (void)snprintf(request, sizeof request, "%s\n%u\n%u\n%s\n", action, (unsigned)object_number(host, "port"),
                   (unsigned)object_number(host, "nodes"), arguments);
    bundle_add(&all, "request", request, strlen(request));
    (void)fflush(stdout);
    const int status = input >= 0 && output >= 0 && write_archive(input, &all) ? run_ssh(host, input, output) : -1;
    if (status < 0) {
        (void)fail("can't run ssh");
    } else {
        facts = read_output(output, object_text(host, "host"), status);
    }
    for (unsigned i = 0; i < 2; i++) {
        const int fd = i == 0 ? input : output;
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    return facts;
}
