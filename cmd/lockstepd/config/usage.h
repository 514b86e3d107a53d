/* What `lockstepd --help` prints, and the exit codes of the process. */
#ifndef LOCKSTEP_LOCKSTEPD_CONFIG_USAGE_H
#define LOCKSTEP_LOCKSTEPD_CONFIG_USAGE_H

/* The values of sysexits.h. */
enum exit_status {
    EXIT_OK = 0,
    EXIT_USAGE = 64,
    EXIT_PORT = 69,
    EXIT_FAIL_STOP = 70,
    EXIT_SYSTEM = 71,
    EXIT_CANNOT_CREATE = 73,
    EXIT_IO = 74,
    EXIT_PERMISSION = 77,
    EXIT_CONFIG = 78
};

struct exit_meaning {
    enum exit_status status;
    const char *meaning; /* whole sentences */
};

/* Returns row `i` of the table of exit codes, or NULL after the last. */
const struct exit_meaning *exit_meaning_at(unsigned i);

void usage_print(void);

#endif
