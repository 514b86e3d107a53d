/* Splits the file of --config into its lines of `option value`. Knows no option. One thread. */
#ifndef LOCKSTEP_SYNC_SETTINGS_FILE_H
#define LOCKSTEP_SYNC_SETTINGS_FILE_H

#include <stddef.h>

#define SETTINGS_FILE_BYTES_MAX ((size_t)256 * 1024)

struct settings_file {
    /* public, read only */
    unsigned line;     /* number of the line that was read last */
    const char *error; /* a static text, or NULL. It never quotes the file, which has passwords */
    /* private */
    char *rest;
};

/* Borrows and overwrites `text`, which has a zero after its `len` bytes. */
void settings_file_init(struct settings_file *file, char *text, size_t len);
/* Returns the next option's name, or NULL at the end or after an error. `*value` is NULL if the line has none. */
char *settings_file_next(struct settings_file *file, char **value);

#endif
