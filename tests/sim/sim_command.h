/* Turns an operation of the history, or a line, into a command for a node, and the node's reply into the outcome of the
 * operation. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_COMMAND_H
#define LOCKSTEP_TESTS_SIM_SIM_COMMAND_H

#include "tests/sim/sim_driver.h"
#include "tests/sim/sim_history.h"

/* The words of a line, with one blank between them. They are borrowed from the line. Returns how many there are. */
unsigned sim_command_words(struct iovec argv[SIM_ARGS_MAX], const char *line);
/* As store_read, for checks, also of a node's store: it waits for cold values, and does not give up. */
void sim_command_read(struct store *store, const struct iovec *argv, unsigned argc, struct sim_reply *reply);

struct sim_command {
    struct sim_request request; /* first; `data` and `done` are the caller's */
    struct sim_op *op;
    /* private: arguments made of numbers */
    char text[2][32];
    char field[80];
    char keys[SIM_ACCOUNTS][SIM_KEY_BYTES];
    char name[SIM_KEY_BYTES];
};

/* Set the command of the request. Borrows `op`, also for the two calls below. If op->key begins with a hash tag, so do
 * all keys of the command. */
void sim_command_build(struct sim_command *command, struct sim_op *op);
/* Two databases hold the same names: a key of the history whose number is odd becomes the key before it, in database 1.
 */
void sim_command_choose_database(struct sim_command *command);
/* Does the reply have a form that the command allows? */
bool sim_command_reply_fits(const struct sim_command *command);
/* Note the reply in the operation. */
void sim_command_outcome(struct sim_command *command);

#endif
