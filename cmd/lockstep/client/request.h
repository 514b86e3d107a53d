/* A buffer of RESP-encoded commands, so that many can be pipelined in one write. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_REQUEST_H
#define LOCKSTEP_LOCKSTEP_CLIENT_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

/* The caller initializes this with zeros, and frees `data` at the end. */
struct requests {
    char *data;
    size_t len, capacity;
};
/* Appends a command. Returns false if memory is exhausted. */
bool requests_add(struct requests *requests, const struct iovec *argv, unsigned argc);
/* Makes an argument of a NUL-terminated string. */
struct iovec request_arg(const char *text);

#endif
