/* The operator's console: a web page on the port `health-port`, and the JSON document that the page shows. Users are
 * those of the cluster. A user needs permission to run LOCKSTEP STATUS. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_CONSOLE_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_CONSOLE_H

#include "net/http/http_server.h"

struct console;
struct sessions;

/* Creates the console, which borrows `sessions` until console_free. `https` says whether the port uses TLS. Returns
 * NULL if memory runs out. */
struct console *console_new(struct sessions *sessions, bool https);
void console_free(struct console *console); /* NULL is fine */

/* Paths that take POST, for http_config. */
extern const char *const console_posts[];
/* Answers a request. Returns false if the path does not belong to the console. */
bool console_answer(struct console *console, const struct http_request *request, struct http_answer *answer);

#endif
