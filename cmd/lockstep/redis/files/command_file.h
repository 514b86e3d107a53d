/* Reads the commands that follow the snapshot in an append-only file or in a replication stream. The file may still
 * grow. Knows nothing of what the commands mean. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_FILES_COMMAND_FILE_H
#define LOCKSTEP_LOCKSTEP_REDIS_FILES_COMMAND_FILE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Zero-initialize this struct, and set `fd` and `at`. */
struct command_file {
    /* public */
    int fd;      /* borrowed */
    uint64_t at; /* where the next command begins */
    /* The last command's arguments, valid until the next call. The caller may change them, and add one. */
    struct iovec *argv;
    unsigned argc;
    /* private */
    size_t argv_capacity;
    char *data; /* from `begin` to `len`: the bytes of the file from `at` on */
    size_t begin, len, capacity;
};

enum command_file_next {
    COMMAND_FILE_COMMAND,
    COMMAND_FILE_END, /* no whole command is left. If `at` is below the end, one is cut off there */
    COMMAND_FILE_MALFORMED,
    COMMAND_FILE_FAILED /* errno says why */
};
/* Reads the next command before offset `end`. Skips empty lines, and annotations such as "#TS:1700000000". */
enum command_file_next command_file_next(struct command_file *file, uint64_t end);
void command_file_fini(struct command_file *file);

#endif
