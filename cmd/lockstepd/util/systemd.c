#include "cmd/lockstepd/util/systemd.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define PINGS_PER_TIMEOUT 10u /* so the loop may stall for nine tenths of the timeout */

static struct {
    int fd; /* stays open, since clients may use up all descriptors later */
    struct sockaddr_un address;
    socklen_t address_len;
    uint64_t watchdog_us; /* the watchdog's timeout, or 0 if this process has no watchdog */
    uv_timer_t timer;
    bool pings;
} systemd = {.fd = -1};

static void notify(const char *text, int flags)
{
    if (systemd.fd >= 0) {
        (void)sendto(systemd.fd, text, strlen(text), flags, (struct sockaddr *)&systemd.address, systemd.address_len);
    }
}

static void notify_without_watchdog(const char *state, const char *status)
{
    char text[256];

    if (systemd.pings) {
        (void)uv_timer_stop(&systemd.timer);
        systemd.pings = false;
    }
    (void)snprintf(text, sizeof text, "%s%sSTATUS=%s", state, systemd.watchdog_us != 0 ? "WATCHDOG_USEC=0\n" : "",
                   status);
    notify(text, 0);
}

void systemd_open(void)
{
    const char *path = getenv("NOTIFY_SOCKET"), *timeout = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");

    if (path == NULL || (path[0] != '/' && path[0] != '@') || strlen(path) >= sizeof systemd.address.sun_path) {
        return;
    }
    systemd.address.sun_family = AF_UNIX;
    memcpy(systemd.address.sun_path, path, strlen(path));
    if (path[0] == '@') { /* an abstract socket */
        systemd.address.sun_path[0] = '\0';
    }
    systemd.address_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path));
    systemd.fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (timeout != NULL && (pid == NULL || strtol(pid, NULL, 10) == getpid())) {
        systemd.watchdog_us = strtoull(timeout, NULL, 10);
    }
    notify("STATUS=starting", 0);
}

static void ping_cb(uv_timer_t *timer)
{
    (void)timer;
    notify("WATCHDOG=1", MSG_DONTWAIT);
}

void systemd_ready(uv_loop_t *loop)
{
    const uint64_t period_ms = systemd.watchdog_us / 1000 / PINGS_PER_TIMEOUT + 1;
    char text[96] = "READY=1\nSTATUS=running";

    if (systemd.watchdog_us != 0) {
        (void)snprintf(text, sizeof text, "READY=1\nWATCHDOG_USEC=%" PRIu64 "\nSTATUS=running", systemd.watchdog_us);
        (void)uv_timer_init(loop, &systemd.timer);
        (void)uv_timer_start(&systemd.timer, ping_cb, period_ms, period_ms);
        uv_unref((uv_handle_t *)&systemd.timer);
        systemd.pings = true;
    }
    notify(text, 0);
}

void systemd_waiting(const char *status)
{
    notify_without_watchdog("READY=1\n", status);
}

void systemd_reloading(void)
{
    char text[64];

    (void)snprintf(text, sizeof text, "RELOADING=1\nMONOTONIC_USEC=%" PRIu64, uv_hrtime() / 1000);
    notify(text, 0);
}

void systemd_reloaded(void)
{
    notify("READY=1", 0);
}

void systemd_restarting(void)
{
    notify_without_watchdog("", "restarting");
}

void systemd_stopping(void)
{
    notify_without_watchdog("STOPPING=1\n", "stopping");
}
