/* Reports the node's state to systemd, by the protocol of sd_notify(3), and feeds its watchdog. Does nothing without
 * $NOTIFY_SOCKET, or before systemd_open. Owns one socket. Main thread only.
 *
 * The watchdog runs only while the event loop does. A spare and a node that reads its log have no loop, and the program
 * that follows a restart may be a release that does not feed it. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_SYSTEMD_H
#define LOCKSTEP_LOCKSTEPD_UTIL_SYSTEMD_H

#include <uv.h>

/* Opens the socket. Leaves the environment as it is, for the program that follows a restart. */
void systemd_open(void);
/* Call when the ports are open, and `loop` will run now. Adds a timer, which does not keep the loop alive: the caller
 * closes it with the loop's other handles. */
void systemd_ready(uv_loop_t *loop);
/* Lets `systemctl start` return while the start waits for other nodes: its caller may be about to start them. */
void systemd_waiting(const char *status);
void systemd_reloading(void);
void systemd_reloaded(void);
/* Call before the process executes a program again. To systemd the service stays active. */
void systemd_restarting(void);
void systemd_stopping(void);

#endif
