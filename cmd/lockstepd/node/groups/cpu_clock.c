#include "cmd/lockstepd/node/groups/cpu_clock.h"

#include <uv.h>

#include "cmd/lockstepd/node/groups/share.h"
#include "cmd/lockstepd/node/loop_watch.h"

uint64_t cpu_clock_us(void)
{
    enum { RUNNING_US = SHARE_US_MIN / 10 };
    static uint64_t asked_us, answer_us, last_us;
    const uint64_t at_us = uv_hrtime() / 1000;

    if (at_us - asked_us > RUNNING_US) {
        asked_us = at_us;
        answer_us = loop_watch_cpu_us();
    }
    const uint64_t estimate_us = answer_us + (at_us - asked_us);
    last_us = estimate_us > last_us ? estimate_us : last_us;
    return last_us;
}
