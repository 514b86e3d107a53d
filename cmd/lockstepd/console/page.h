/* The files of cmd/lockstepd/console/page/, which the build puts into the program (cmake/embed.cmake). */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_PAGE_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_PAGE_H

#include <stddef.h>

struct page_file {
    const char *name; /* such as "console.css"; NULL ends the list */
    const unsigned char *bytes;
    size_t len;
};
extern const struct page_file page_files[];

#endif
