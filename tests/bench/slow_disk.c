/* Runs a program as if on a cloud volume: each sync takes longer, and syncs run in parallel, up to a number per second.
 *
 * usage: slow_disk DELAY_US IOPS COUNTERS fsync|dsync PROGRAM [ARGUMENT]...
 *
 * A seccomp filter hands fsync and fdatasync to a child process, which lets them continue after the delay. Unlike a
 * preloaded library, that also works for programs in Go. With `dsync`, pwrite to a file with O_DSYNC counts as a sync,
 * too; other programs are spared the cost of inspecting each pwrite. The file COUNTERS holds a struct counters.
 * Needs Linux 5.19, and no privileges. */
#include <err.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/bench/delay.h"

/* Without it, a signal would restart the call and its delay. Older headers lack it. */
#ifndef SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
#define SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV (1UL << 5)
#endif
#define HELD_MAX 64u

struct counters {
    uint64_t syncs, delayed_us;
    uint64_t added_us; /* another process may set it: later syncs take that much longer */
};

struct held {
    uint64_t id, came_us, due_us;
};

static int intercept(bool has_dsync)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwrite64, has_dsync, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    const struct sock_fprog program = {.len = sizeof code / sizeof code[0], .filter = code};

    (void)prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    const long listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                                  SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, &program);
    if (listener < 0) {
        err(1, "seccomp (Linux 5.19 or newer is needed)");
    }
    return (int)listener;
}

static bool is_sync(const struct seccomp_notif *call)
{
    char path[64], text[128] = "";

    if (call->data.nr != SYS_pwrite64) {
        return true;
    }
    snprintf(path, sizeof path, "/proc/%u/fdinfo/%d", call->pid, (int)call->data.args[0]);
    const int fd = open(path, O_RDONLY);
    const char *flags = fd >= 0 && read(fd, text, sizeof text - 1) > 0 ? strstr(text, "flags:") : NULL;
    if (flags == NULL) {
        err(1, "%s", path);
    }
    close(fd);
    return (strtoul(flags + strlen("flags:"), NULL, 8) & O_DSYNC) != 0;
}

static void release(int listener, uint64_t id)
{
    struct seccomp_notif_resp response = {.id = id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};

    (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response); /* fails if the caller was killed */
}

static _Noreturn void serve(int listener, uint64_t delay_us, uint64_t spacing_us, volatile struct counters *counters)
{
    struct held held[HELD_MAX] = {0};
    uint64_t first = 0, end = 0, free_us = 0;

    for (;;) {
        const struct held *oldest = first < end ? &held[first % HELD_MAX] : NULL;
        const bool has_call = delay_wait(end - first < HELD_MAX ? listener : -1, oldest != NULL ? oldest->due_us : 0);
        const uint64_t now_us = delay_now_us();
        struct seccomp_notif call = {0};

        if (oldest != NULL && oldest->due_us <= now_us) {
            counters->syncs++;
            counters->delayed_us += now_us - oldest->came_us;
            release(listener, oldest->id);
            first++;
        }
        if (!has_call || ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
            continue;
        }
        if (is_sync(&call)) {
            const uint64_t start_us = now_us > free_us ? now_us : free_us;
            held[end++ % HELD_MAX] =
                (struct held){.id = call.id, .came_us = now_us, .due_us = start_us + delay_us + counters->added_us};
            free_us = start_us + spacing_us;
        } else {
            release(listener, call.id);
        }
    }
}

int main(int argc, char **argv)
{
    const uint64_t iops = argc > 5 ? strtoull(argv[2], NULL, 10) : 0;
    if (iops == 0) {
        errx(2, "usage: slow_disk DELAY_US IOPS COUNTERS fsync|dsync PROGRAM [ARGUMENT]...");
    }
    const int fd = open(argv[3], O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    void *counters = fd < 0 || ftruncate(fd, sizeof(struct counters)) != 0
                         ? MAP_FAILED
                         : mmap(NULL, sizeof(struct counters), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (counters == MAP_FAILED) {
        err(1, "%s", argv[3]);
    }
    const int listener = intercept(strcmp(argv[4], "dsync") == 0);
    const pid_t parent = getpid(), child = fork();
    if (child != 0) {
        if (child > 0) {
            execvp(argv[5], argv + 5);
        }
        err(1, "%s", argv[5]);
    }
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
        return 1;
    }
    delay_init();
    serve(listener, strtoull(argv[1], NULL, 10), (1000000 + iops - 1) / iops, counters);
}
