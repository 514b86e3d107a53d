/* Files under a directory or a prefix in object storage, for all backups and archives. A file appears whole and
 * durably, or not at all. Names are relative. Knows nothing of what the files mean.
 *
 * Folders are made as needed, but the directory itself never is: it may be on a volume that has been unmounted.
 *
 * A function that returns false or NULL has set `error` and `failure`. Blocks. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_STORAGE_H
#define LOCKSTEP_LOCKSTEP_STORAGE_STORAGE_H

#include <jansson.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "cmd/lockstep/storage/cipher.h"
#include "cmd/lockstep/storage/spool.h"

#define STORAGE_ERROR_MAX 1000u
#define STORAGE_FILE_MAX 128u /* the size of a relative name */
#define STORAGE_SCRATCH_MAX 1024u
#define STORAGE_PART "part-" /* an unfinished copy of FILE is FILE.part-XXXXXX */

enum storage_failure {
    STORAGE_FAILED, /* proves nothing about the file */
    STORAGE_ABSENT,
    STORAGE_EXISTS,
    STORAGE_DAMAGED,
    STORAGE_NEWER, /* a newer version wrote the file, which may be intact */
    STORAGE_FULL,
    STORAGE_NO_MEMORY, /* the data of the file, which may be intact, does not fit */
    STORAGE_DENIED,    /* this user has no access. Object storage reports it only for storage_check_key */
    STORAGE_KEY,       /* the key file is missing or unreadable, lacks the file's key, or does not allow a plain file */
    STORAGE_EXPIRED    /* the credentials have expired, and only a new process can get others: a service should end */
};

struct storage {
    /* public, read only */
    char name[S3_KEY_MAX - STORAGE_FILE_MAX]; /* the directory or prefix, without a trailing slash */
    char error[STORAGE_ERROR_MAX];
    enum storage_failure failure;
    uint64_t stamp;                  /* fingerprint of the file that was stored last */
    char key_id[KEY_ID_DIGITS + 1];  /* the key of the last data file read or stored; "": it is plain */
    char start[CIPHER_HEADER_BYTES]; /* that file's first bytes, after storage_check_key */
    /* public */
    bool is_for_group;    /* the owner's group may read new folders, and the files of storage_put_bytes */
    bool has_opened_data; /* the user may read data files; set by those who open them */
    bool shows_progress;  /* show the progress of uploads */
    /* public; a service sets these (scratch.h, claim.h) */
    char scratch[STORAGE_SCRATCH_MAX];      /* a local directory of this process alone; "": a spool is used */
    char staging[STORAGE_SCRATCH_MAX];      /* for a directory's unfinished files; "": they are beside their targets */
    const _Atomic uint64_t *lease_until_ms; /* nothing is written or removed after this time (now_ms); NULL: no limit */
    uid_t owner;                            /* the owner of new files; 0: the user of this process */
    gid_t group;
    /* private */
    const struct storage_backend *backend;
    struct s3 *s3;
    struct spool spool;
    char path[PATH_MAX], copy[PATH_MAX];
};

/* `stamp` is a fingerprint that changes when the file is written. It is 0 for a folder, or if the storage has none. */
typedef void storage_each(void *ctx, const char *name, uint64_t stamp);

/* Initializes the storage, and reads nothing. Call storage_fini in any case. */
bool storage_init(struct storage *storage, const char *name);
/* Like storage_init, for files that are named in full, as `name` is. In object storage they must share its bucket. No
 * folders are made, and errors don't name the file. */
bool storage_init_absolute(struct storage *storage, const char *name);
/* True if the name is that of an object or a prefix in object storage. */
bool storage_name_is_remote(const char *name);
void storage_fini(struct storage *storage);
bool storage_is_remote(const struct storage *storage);
/* Returns the number of requests to object storage so far. */
uint64_t storage_requests(const struct storage *storage);
/* Returns the time since 1970, by the object storage's clock as of its last response, or else by this host's. */
uint64_t storage_time_ms(const struct storage *storage);

/* Both set the error, and return false. The arguments may point into `error`. */
bool storage_fail(struct storage *storage, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool storage_fail_file(struct storage *storage, enum storage_failure failure, const char *file, const char *why);

/* Lists a folder; "" is the top. A folder that does not exist is empty. The order is unspecified. In object storage,
 * the folder between two adjacent slashes has the name "/". */
bool storage_list(struct storage *storage, const char *folder, storage_each *each, void *ctx);
/* Lists the top-level names that begin with `stem`, without that stem. Other objects cost no requests. */
bool storage_list_stem(struct storage *storage, const char *stem, storage_each *each, void *ctx);
/* True if the file exists. If it does not, `failure` is STORAGE_ABSENT. */
bool storage_has(struct storage *storage, const char *file);
/* Removes a file, and also succeeds if there is none. Needs no free space. */
bool storage_remove(struct storage *storage, const char *file);

/* --- Data files, which are written once --- */

/* True if this process has a key file (keys.h). Then data files are encrypted, and plain copies are only in `scratch`
 * or a spool. */
bool storage_encrypts(void);

/* Returns the path of the file or of a local copy, which is valid until the next call of any function here. */
const char *storage_get(struct storage *storage, const char *file);
/* Moves the synced local file `path` to `file`, which must not exist. For a directory, both are in one file system. */
bool storage_put(struct storage *storage, const char *file, const char *path);

enum storage_mode {
    STORAGE_NEW, /* fails if the file exists: of several processes that create it, one succeeds */
    STORAGE_ANY, /* replaces a file, but never an object */
    STORAGE_OLD  /* replaces the file, and keeps its owner and mode; fails if it is gone */
};
/* Like storage_put, with a mode. If the storage encrypts, `path` may be in any file system, and need not be synced. */
bool storage_put_as(struct storage *storage, const char *file, const char *path, enum storage_mode mode);
struct storage_filler {
    /* Writes the content. Returns false after setting the storage's error, or after a failed write. */
    bool (*fill)(struct storage *storage, const char *file, void *ctx, FILE *out);
    void *ctx;
};
/* Stores a file without making a plain copy. The storage must encrypt. */
bool storage_put_stream(struct storage *storage, const char *file, const struct storage_filler *filler,
                        enum storage_mode mode);
/* Fails early where storage_put would, as far as this process may know that. */
bool storage_can_put(struct storage *storage, const char *file);
/* Copies the content to `path`, a file in a spool. After a failure, that file does not exist. */
bool storage_copy(struct storage *storage, const char *file, const char *path);

/* Gives the content (free) of a file of at most 128 MiB. */
char *storage_get_bytes(struct storage *storage, const char *file, size_t *len);
/* Stores the bytes as with STORAGE_NEW, but fails on a storage that says that it can't exclude other hosts.
 * STORAGE_EXISTS may also mean that the answer to a first attempt was lost. */
bool storage_put_bytes(struct storage *storage, const char *file, const void *data, size_t len);
/* For a file that exists: makes its name durable, since its creator may have died, and deletes unfinished copies beside
 * it. */
bool storage_make_durable(struct storage *storage, const char *file);

/* Reads only the header, and sets `key_id` and `start`. Fails as storage_get would for that header. */
bool storage_check_key(struct storage *storage, const char *file);
/* Encrypts a file anew with the first key, atomically. Its stamp changes. The storage must encrypt. */
bool storage_rewrap(struct storage *storage, const char *file);

/* --- Control files, which hold no keys or values --- */

/* Reads a control file, and gives its content (free). */
char *storage_read(struct storage *storage, const char *file, size_t *len);
/* Like storage_put, but never encrypts. */
bool storage_put_plain(struct storage *storage, const char *file, const char *path);
/* Gives the object that the file holds (json_decref). */
json_t *storage_read_json(struct storage *storage, const char *file);
/* Replaces the file with `object`, which it takes even after a failure. */
bool storage_write_json(struct storage *storage, const char *file, json_t *object);
/* Creates an empty file, which most storages allow even when they are full. It may not survive a power cut. */
bool storage_touch(struct storage *storage, const char *file);

#endif
