/* A set of files for one host, which is either written to a directory, or sent over ssh as a tar archive. There
 * remote.sh, which is part of each archive, acts on them. So the remote command line is always the same, and neither
 * names nor secrets pass through a shell. Functions that fail have printed why. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_HOST_BUNDLE_H
#define LOCKSTEP_LOCKSTEP_HOST_BUNDLE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#define BUNDLE_FILES_MAX 12u
#define BUNDLE_HASH_BYTES 65u

/* remote.sh and the template unit, which the build puts into the program (cmake/embed.cmake). */
struct bundle_file {
    const char *name;
    const unsigned char *bytes;
    size_t len;
};
extern const struct bundle_file bundle_files[];
enum { BUNDLE_SCRIPT, BUNDLE_UNIT };

/* Zero-initialize this struct. Borrows all that is added. */
struct bundle {
    struct bundle_file files[BUNDLE_FILES_MAX];
    unsigned n;
};
void bundle_add(struct bundle *bundle, const char *path, const void *bytes, size_t len);
/* Maps a file for as long as the process runs, and adds it as `path`. */
bool bundle_add_file(struct bundle *bundle, const char *path, const char *source);
/* Computes the SHA-256 of the bytes, in hexadecimal. */
void bundle_hash(const void *bytes, size_t len, char hash[BUNDLE_HASH_BYTES]);

/* Writes the files below DIR/HOST. */
bool bundle_write(const struct bundle *bundle, const char *dir, const char *host);
/* Replaces a file atomically. */
bool bundle_write_file(const char *path, unsigned mode, const void *bytes, size_t len);

/* Runs an action of remote.sh on a host of hosts.json. `arguments` are lines, as the action describes them. Gives the
 * lines NAME=VALUE that it has printed, as an object (json_decref), or NULL if the action has failed. */
json_t *bundle_run(const struct bundle *bundle, const json_t *host, const char *action, const char *arguments);

#endif
