/* Inside lockstepd: one request to a command that a node answers by itself, with helpers for its reply and its
 * arguments. Knows nothing of the order of replies (session/replies.h). */
#ifndef LOCKSTEP_LOCKSTEPD_CALLS_COMMAND_H
#define LOCKSTEP_LOCKSTEPD_CALLS_COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "cmd/lockstepd/calls/table.h"
#include "net/resp.h"
#include "store/arg.h"
#include "store/store.h"

#define CALL_ERROR_MAX 512u
#define SESSION_NAME_MAX 1024u /* bytes of a client's name */

struct group;
struct session;

/* All pointers are borrowed until the command returns. */
struct call {
    struct session *session;
    const struct command_entry *command; /* for a container such as CONFIG: the entry of the subcommand */
    struct resp_buffer *out;             /* the reply goes here, whole, before the command returns */
    int proto;
    const struct iovec *argv; /* the arity is checked already */
    unsigned argc;
    struct group *group; /* the group that a LOCKSTEP command is about; NULL for other commands */
    bool in_exec;        /* the command runs inside EXEC, so it must answer without waiting */
    bool is_last_try;    /* the command has waited until this node's copy was new enough (rerun.h) */
    bool is_invalid;     /* set by call_invalid */
};

/* These write replies. An error begins with its code, as in "ERR no such user", and without "-". */
void call_error(struct call *call, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Like call_error, for a mistake of the client that Redis would refuse, too. A command that sets the connection's state
 * must use it for those: after any other -ERR the connection is unusable (session/client_state.h). */
void call_invalid(struct call *call, const char *format, ...) __attribute__((format(printf, 2, 3)));
void call_status(struct call *call, const char *format, ...) __attribute__((format(printf, 2, 3)));
void call_ok(struct call *call);
void call_bulk_text(struct call *call, const char *text);
/* These write a name and its value, as in a map. */
void call_pair_text(struct call *call, const char *name, const char *text);
void call_pair_number(struct call *call, const char *name, uint64_t value);
void call_syntax_error(struct call *call); /* replies through call_invalid */
void call_not_integer(struct call *call);  /* replies through call_invalid */
/* Replies with text of several lines, as a verbatim string in RESP3. */
void call_text(struct call *call, const struct resp_buffer *text);
/* These write "ERR wrong number of arguments for 'name' command" and "ERR unknown command ..." in Redis's words. */
void reply_wrong_arity(struct resp_buffer *out, const char *name);
void reply_unknown_command(struct resp_buffer *out, const struct iovec *argv, unsigned argc);
/* These format the texts of the same two errors, and return the length. */
size_t call_format_wrong_arity(char text[CALL_ERROR_MAX], const char *name);
size_t call_format_unknown_command(char text[CALL_ERROR_MAX], const struct iovec *argv, unsigned argc);

/* Arguments: see also store/arg.h. */
bool arg_is_printable(struct iovec argument); /* true if it has only printable ASCII characters, and no blanks */
/* A web page can make a browser send commands in the body of a request to any port. As in Redis, the first line or the
 * Host header of such a request ends the connection, before the body is looked at. */
static inline bool arg_is_http(struct iovec name)
{
    return arg_is(name, "post") || arg_is(name, "host:");
}
/* True if `name` is a valid client name. Otherwise replies with an error. */
bool call_check_client_name(struct call *call, struct iovec name);
/* True if argv[i] is a password or an ACL rule, which must never be shown. */
bool arg_is_secret(const struct iovec *argv, unsigned argc, unsigned i);
/* Copies one or more arguments, with their bytes, into one block (free). Returns NULL if memory runs out. */
struct iovec *args_copy(const struct iovec *argv, unsigned argc);
/* Returns the size of the block that args_copy allocates. */
size_t args_bytes(const struct iovec *argv, unsigned argc);
/* Copies into text (capacity > 0), cut if longer, NUL-terminated; returns false if it was cut or holds a NUL byte. */
bool arg_text(struct iovec argument, char *text, size_t capacity);
/* Parses the argument of SELECT. Returns false if it names none of the `databases`. */
bool arg_database(struct iovec argument, unsigned databases, unsigned *database);

/* Appends formatted text to a buffer. */
void buffer_printf(struct resp_buffer *buffer, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
