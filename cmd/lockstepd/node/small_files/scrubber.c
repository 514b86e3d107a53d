#include "cmd/lockstepd/node/small_files/scrubber.h"

#include <string.h>

#define INTERVAL_MS 1000u
#define INTERVALS_PER_CHECK 10u

static void check_work_cb(uv_work_t *work)
{
    struct small_files_scrubber *s = work->data;

    s->check.n = 0;
    if (s->intervals++ % INTERVALS_PER_CHECK == 0 || mirror_misses_file()) {
        small_files_check(&s->check);
    }
}

static void check_done_cb(uv_work_t *work, int status)
{
    struct small_files_scrubber *s = work->data;

    (void)status; /* nobody cancels the work */
    (void)small_files_log(&s->check, s->log);
    s->check.round = SMALL_FILES_LATER;
    s->is_working = false;
}

static void timer_cb(uv_timer_t *timer)
{
    struct small_files_scrubber *s = timer->data;
    int error;
    const uint64_t late_failures = disk_work_late_failures(&error);

    if (late_failures != s->late_failures) {
        s->late_failures = late_failures;
        log_printf(s->log, LOG_LEVEL_ERROR, "a file in %s can't be written: %s. Check the disk", s->check.dir,
                   strerror(error));
    }
    if (!s->is_working) {
        s->is_working = true;
        disk_work_queue(timer->loop, &s->work, check_work_cb, check_done_cb);
    }
}

void small_files_scrubber_start(struct small_files_scrubber *s, uv_loop_t *loop, const char *dir, struct log *log)
{
    *s = (struct small_files_scrubber){.log = log, .check = {.dir = dir, .round = SMALL_FILES_FIRST}};
    (void)uv_timer_init(loop, &s->timer);
    s->timer.data = s;
    s->work.work.data = s;
    (void)uv_timer_start(&s->timer, timer_cb, 0, INTERVAL_MS);
    uv_unref((uv_handle_t *)&s->timer);
}
