#include "cmd/lockstepd/node/groups/lost/failures.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "cmd/lockstepd/node/folder.h"
#include "cmd/lockstepd/node/groups/lost/mark_page.h"
#include "cmd/lockstepd/util/disk_work.h"

#define STACK_BYTES (64u * 1024)     /* the signal handler's own stack, since the crash may be a stack overflow */
#define MORE_MEMORY_BYTES (4u << 20) /* the same limit may leave a process a little more at its next start */

static const char file_name[] = "failures";
static_assert(sizeof(struct failures_record) == 32, "this is on disk");

/* The kernel keeps what a dying process has written to a mapping, but a power cut leaves some earlier state. */
struct failures_file {
    struct failures_record record;
    char boot[16];                  /* the beginning of the kernel's boot id, or `closed` */
    uint64_t program, memory_bytes; /* identify the last process's program and memory limit */
    struct apply_mark mark;         /* the apply mark; while there is a page, its value at the start */
    uint64_t page;                  /* the page's number (mark_page.h); 0 if the process changes `mark` itself */
    uint64_t loses_pages;           /* 1 if a page has vanished with its process, so no later one is used */
    uint64_t folder;                /* mark_page_folder of the last process */
};
static_assert(sizeof(struct failures_file) == 200, "this is on disk, within one sector");
static const char closed[16] = "closed";

static struct list mapped = {&mapped, &mapped};
/* The group that a crash is attributed to. Global, because the signal handler needs it. */
static struct failures *volatile blamed;

static uint64_t check_of(const struct failures_record *r)
{
    return ~(r->copies + r->count);
}

/* The record changes only if the file does: a failure that the next start won't see must not count. */
static void store(struct failures *f, struct failures_record record)
{
    record.check = check_of(&record);
    if (f->dir != NULL && folder_write_record(f->dir, file_name, &record, sizeof record)) {
        f->record = record;
    }
}

/* Like store(), but for a node that goes on running, and must do so even if its disk hangs. */
static void store_soon(struct failures *f, struct failures_record record)
{
    record.check = check_of(&record);
    const int error =
        f->dir != NULL ? disk_work_write(folder_write_record, f->dir, file_name, &record, sizeof record) : ENOENT;
    if (error == 0 || error == EINPROGRESS) {
        f->record = record;
    }
}

bool failures_open(struct failures *f, const char *dir)
{
    struct failures_record *r = &f->record;

    *f = (struct failures){.dir = dir};
    folder_read_record(dir, file_name, r, sizeof *r);
    const bool is_intact = (r->check == 0 || r->check == check_of(r)) && (r->unreadable_s == 0 || r->tried_s != 0);
    if (!is_intact) {
        *r = (struct failures_record){0};
    }
    if (r->check == 0) {
        store(f, *r);
    }
    return is_intact;
}

/* Brings the file's mark up to date with the end of the last process. `boot` is the present boot id. */
static void restart_mark(struct failures *f, const char *boot)
{
    struct failures_file *file = f->file;
    bool is_current = memcmp(file->boot, closed, sizeof closed) == 0;

    if (boot[0] != '\0' && memcmp(file->boot, boot, sizeof file->boot) == 0) {
        is_current = file->page == 0 || mark_page_read(f->dir, file->page, &file->mark);
        /* A copied folder has no page, which does not count as a lost one. */
        file->loses_pages |= !is_current && file->folder == mark_page_folder(f->dir);
    }
    file->folder = mark_page_folder(f->dir);
    apply_mark_restart(&file->mark, is_current);
}

static void note_program(struct failures *f, uint64_t memory_bytes)
{
    struct failures_file *file = f->file;
    struct stat exe;
    const uint64_t program =
        stat("/proc/self/exe", &exe) == 0 ? (uint64_t)exe.st_mtime << 32 ^ (uint64_t)exe.st_size : 0;

    if (file->mark.deaths >= APPLY_DEATHS_MAX) {
        const bool may_succeed = program != file->program || memory_bytes > file->memory_bytes + MORE_MEMORY_BYTES;
        file->mark.deaths = APPLY_DEATHS_MAX - may_succeed;
        store(f, (struct failures_record){.copies = f->record.copies});
    }
    file->program = program;
    file->memory_bytes = memory_bytes;
}

struct apply_mark *failures_map_mark(struct failures *f, uint64_t memory_bytes)
{
    struct failures_file *file = f->file = folder_map_record(f->dir, file_name, sizeof *file);
    char boot[sizeof file->boot];

    if (file == NULL) {
        return NULL;
    }
    f->mark = &file->mark;
    list_push(&mapped, &f->link);
    folder_read_record("/proc/sys/kernel/random", "boot_id", boot, sizeof boot);
    const uint64_t old_page = file->page;
    restart_mark(f, boot);
    note_program(f, memory_bytes);
    struct apply_mark *page = file->loses_pages == 0 ? mark_page_new(f->dir, &f->page, &file->mark) : NULL;
    file->page = f->page = page != NULL ? f->page : 0;
    f->mark = page != NULL ? page : f->mark;
    memcpy(file->boot, boot, sizeof boot);
    mark_page_remove(f->dir, old_page);
    /* After a power cut, the file must not pass for closed, and must still name the entry of a stall. */
    if (msync(file, sizeof *file, MS_SYNC) != 0) {
        f->mark->reached.index = APPLY_INDEX_UNKNOWN; /* so this node confirms no drop */
    }
    return f->mark;
}

void failures_close(struct failures *f)
{
    if (f->file != NULL) {
        f->file->mark = *f->mark;
        atomic_signal_fence(memory_order_seq_cst); /* a kill must not leave a closed file with an old mark */
        memcpy(f->file->boot, closed, sizeof closed);
        list_remove(&f->link);
        (void)munmap(f->file, sizeof *f->file);
    }
    if (f->page != 0) {
        (void)munmap(f->mark, sizeof *f->mark);
        mark_page_remove(f->dir, f->page);
    }
    blamed = blamed == f ? NULL : blamed;
    *f = (struct failures){0};
}

uint32_t failures_count(const struct failures *f)
{
    return f->record.count;
}

void failures_add(struct failures *f)
{
    struct failures_record r = f->record;

    r.count++;
    store(f, r);
}

uint32_t failures_add_unreadable(struct failures *f, uint64_t now_s)
{
    struct failures_record r = f->record;
    const uint64_t pause_s = r.tried_s != 0 && now_s > r.tried_s ? now_s - r.tried_s : 0;

    r.unreadable_s += pause_s < FAILURES_PAUSE_S ? (uint32_t)pause_s : FAILURES_PAUSE_S;
    r.tried_s = now_s;
    store(f, r);
    return f->record.unreadable_s;
}

uint32_t failures_unreadable_s(const struct failures *f)
{
    return f->record.unreadable_s;
}

void failures_try_once_more(struct failures *f)
{
    struct failures_record r = f->record;

    r.unreadable_s = FAILURES_UNREADABLE_S - 1;
    store(f, r);
}

void failures_forget(struct failures *f)
{
    if (f->record.count != 0 || f->record.tried_s != 0) {
        store_soon(f, (struct failures_record){.copies = f->record.copies});
    }
}

void failures_note_copies(struct failures *f, enum failures_copies copies)
{
    struct failures_record r = f->record;

    if (r.copies != copies) {
        r.copies = copies;
        store_soon(f, r);
    }
}

enum failures_copies failures_copies(const struct failures *f)
{
    return f->record.copies < FAILURES_COPIES_HERE ? (enum failures_copies)f->record.copies : FAILURES_COPIES_HERE;
}

void failures_blame(struct failures *f)
{
    blamed = f;
}

/* True if the fault is in this mapping, whose file was truncated or can't be written. The mapping is then replaced with
 * ordinary memory. */
static bool replace_mapping(void *mapping, size_t bytes, const void *fault)
{
    return (uintptr_t)fault - (uintptr_t)mapping < bytes &&
           mmap(mapping, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0) == mapping;
}

/* The signal's default action has been restored. A fault would recur by itself, but not the SIGABRT of a watchdog. */
static void crashed(int signal, siginfo_t *info, void *context)
{
    (void)context;
    for (struct list *link = mapped.next; link != &mapped; link = link->next) {
        const struct failures *f = LIST_OWNER(link, struct failures, link);
        if (signal != SIGBUS) {
            f->mark->now.signal = (uint32_t)signal;
        } else if (replace_mapping(f->file, sizeof *f->file, info->si_addr) ||
                   replace_mapping(f->mark, sizeof *f->mark, info->si_addr)) {
            f->mark->reached.index = APPLY_INDEX_UNKNOWN;
            failures_watch();
            return;
        }
    }
    if (blamed != NULL) {
        failures_add(blamed);
        blamed = NULL;
    }
    (void)raise(signal); /* it is blocked until this handler returns */
}

void failures_watch(void)
{
    static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};
    static char stack[STACK_BYTES];
    const stack_t alternative = {.ss_sp = stack, .ss_size = sizeof stack};
    const struct sigaction action = {.sa_sigaction = crashed,
                                     .sa_flags = (int)(SA_SIGINFO | SA_RESETHAND | SA_ONSTACK)};
    struct sigaction old;

    (void)sigaltstack(&alternative, NULL);
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) { /* keep a sanitizer's handler */
            (void)sigaction(signals[i], &action, NULL);
        }
    }
}
