#include "store/command_databases.h"

#include "store/commands/call.h"

void cmd_copy(struct store_call *call);
void cmd_move(struct store_call *call);
void cmd_swapdb(struct store_call *call);

static unsigned add(struct iovec arg, unsigned *databases, unsigned n)
{
    int64_t index;
    if (arg_integer(arg, &index) && index >= 0 && index < STORE_DATABASES) {
        databases[n++] = (unsigned)index;
    }
    return n;
}

unsigned command_databases(const struct store_command *command, const struct iovec *argv, unsigned argc,
                           unsigned databases[COMMAND_DATABASES])
{
    unsigned n = 0;
    if (command->exec == cmd_move) {
        n = add(argv[2], databases, 0);
    } else if (command->exec == cmd_swapdb) {
        n = add(argv[2], databases, add(argv[1], databases, 0));
    } else if (command->exec == cmd_copy) {
        for (unsigned i = 3; i + 1 < argc; i++) {
            n = arg_is(argv[i], "DB") ? add(argv[i + 1], databases, 0) : n; /* the last one counts */
        }
    }
    return n;
}
