/* Reads the command line. Each option has a table row, which also says how its value is checked. Errors go to standard
 * error and name the option. */
#ifndef LOCKSTEP_LOCKSTEP_OPTIONS_H
#define LOCKSTEP_LOCKSTEP_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/topology/report/address.h"

/* Parses a whole number from min to max. The suffixes k, m and g multiply by 10^3, 10^6 and 10^9. */
bool option_u64(const char *option, const char *text, uint64_t min, uint64_t max, uint64_t *value);
bool option_u32(const char *option, const char *text, uint32_t min, uint32_t max, uint32_t *value);
bool option_double(const char *option, const char *text, double min, double max, double *value);

/* Like option_address_parse, but prints a message on failure. */
bool option_address(const char *option, const char *text, struct address *address);
/* Parses several addresses, separated by commas, which are overwritten. Adds them to addresses[*n], up to `max`. */
bool option_address_list(const char *option, char *list, struct address *addresses, unsigned max, unsigned *n);

#define SEEDS_MAX 16u

/* Nodes that are asked who belongs to the cluster. */
struct seeds {
    struct address at[SEEDS_MAX];
    unsigned n;
};
/* The help text of the option that sets the seeds. */
#define SEEDS_TEXT                                                                                                     \
    "  --addr HOST:PORT[,...]  nodes of the cluster; the first that answers names the\n"                               \
    "                          others (default: ports 7379 to 7381 on this machine)\n"

/* One option. Exactly one of the pointers is set; it says what kind of value the option takes. */
struct option_rule {
    const char *name; /* the option's name, without the dashes */
    char letter;      /* its short form, 0: none */
    bool *flag;       /* takes no value; set to true */
    char **text;      /* the value as it stands in argv */
    uint32_t *u32;    /* from `min` to `max` */
    uint64_t *u64;    /* from `min` to `max` */
    uint64_t min, max;
    double *real; /* from `low` to `high` */
    double low, high;
    bool names_node; /* it is another way to write --addr, so the operator's directory supplies nothing */
    /* For "addr", the default is $LOCKSTEP_ADDR, and then the hosts of the operator's directory (host/directory.h). */
    struct address *address;             /* a single address */
    struct seeds *seeds;                 /* several addresses; default: the ports of `lockstep dev` */
    bool (*take)(void *ctx, char *text); /* parses anything else; false: it has printed a message */
    void *ctx;
};

struct command_line {
    const char *usage;               /* the text for --help, and for -h if no option has that letter */
    const struct option_rule *rules; /* the last one has no name */
    const char *operands;            /* what messages call the operands; NULL: there are none */
    int operands_min, operands_max;
    bool in_order; /* what follows the first operand is not read as options */
};

/* Returns the options --tls, --cacert, --cert and --key as they were given, each followed by a blank, for commands that
 * are printed as advice. */
const char *options_tls_given(void);

/* True if the running command has this option, without its dashes. Shared code advises only such options. */
bool options_has(const char *name);

#define OPTIONS_OK (-1)
/* Reads all options. The operands then begin at argv[optind]. Returns OPTIONS_OK, or the exit code if help or a message
 * was printed. */
int options_read(const struct command_line *line, int argc, char **argv);
/* After a message about a wrong command line, prints the action that the first operand probably means, if any. */
void options_suggest_action(void);
/* The next call of options_read reads nothing: it passes its `line` to `inspect`, and returns EXIT_OK. */
void options_inspect(void (*inspect)(void *ctx, const struct command_line *line), void *ctx);

#endif
