/* CONFIG REWRITE: the text of a configuration file with the values that are in force. Comments, the order of the lines
 * and what CONFIG SET can't change stay as they are. Pure; any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_REWRITE_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_REWRITE_H

#include "cmd/lockstepd/config/config.h"

#define CONFIG_FILE_BYTES_MAX ((size_t)1024 * 1024)
#define CONFIG_CHANGES_MAX 80u         /* options that CONFIG SET changes */
#define CONFIG_CHANGED_BYTES_MAX 4096u /* no such option has a longer value, with its NUL */

/* The values in force of all options that CONFIG SET changes. The struct is too large for the stack. */
struct config_changes {
    /* private */
    struct {
        const struct config_option *option;
        char value[CONFIG_CHANGED_BYTES_MAX];
        bool add;      /* write the option even if the file does not have it */
        bool included; /* an included file has it, and is not changed: the value must come after the include */
    } at[CONFIG_CHANGES_MAX];
    unsigned n;
};

void config_changes_get(const struct config *config, struct config_changes *changes);
/* Leaves this option as it is in the file, whether the file has it or not. */
void config_changes_omit(struct config_changes *changes, const struct config_option *option);
/* Gives the rewritten text (free), or NULL if memory runs out. Values that are not in `text` yet go to the end, unless
 * they are the defaults or the cluster keeps them. */
char *config_rewrite(const char *text, const struct config_changes *changes);

#endif
