#include "cmd/lockstepd/executor/admission/allowance.h"

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"

/* A waiting write asks again within this time. One that was let through begins to run within it. */
#define WANTED_US 1000000u

static bool fits(const struct executor *ex, uint64_t bytes)
{
    const uint64_t most = ex->writes.allowance.bytes;

    return most == 0 || bytes == 0 || executor_expected_bytes(ex) + bytes <= most;
}

/* A write that runs again may add a little less than before, and has then used what was wanted for it. */
bool allowance_admits(struct executor *ex, uint64_t bytes)
{
    struct allowance *a = &ex->writes.allowance;

    if (fits(ex, bytes)) {
        a->wanted_bytes = bytes >= a->wanted_bytes - a->wanted_bytes / 8 ? 0 : a->wanted_bytes;
        return true;
    }
    if (bytes >= executor_wanted_bytes(ex)) {
        a->wanted_bytes = bytes;
        a->until_us = exec_now_us(ex) + WANTED_US;
    }
    return false;
}

bool allowance_admits_speculation(struct executor *ex, uint64_t reserved_bytes)
{
    if (ex->writes.allowance.bytes == 0) {
        return true;
    }
    const struct store_added growth = store_speculation_growth(ex->scripts.engine);

    return allowance_admits(ex, saturating_sub(max_u64(growth.bytes, growth.resident_bytes), reserved_bytes));
}

bool allowance_is_raised(struct executor *ex)
{
    struct allowance *a = &ex->writes.allowance;

    a->until_us = exec_now_us(ex) + WANTED_US;
    return fits(ex, a->wanted_bytes);
}

void allowance_forget(struct executor *ex, const struct exec_request *write)
{
    ex->writes.allowance.wanted_bytes = write->history.is_held_back ? 0 : ex->writes.allowance.wanted_bytes;
}

void executor_set_allowance(struct executor *ex, uint64_t bytes)
{
    struct allowance *a = &ex->writes.allowance;

    if (a->wanted_bytes != 0 && (bytes == 0 || bytes > a->bytes) && bytes != a->bytes) {
        executor_schedule(ex);
    }
    if (bytes != a->bytes) {
        a->bytes = bytes;
        admission_update(ex);
    }
}

/* The write may be in a speculation that takes long. */
uint64_t executor_wanted_bytes(const struct executor *ex)
{
    const struct allowance *a = &ex->writes.allowance;
    const bool may_run = scripts_are_running(ex) && ex->scripts.running.began_us < a->until_us;

    return a->wanted_bytes != 0 && (may_run || exec_now_us(ex) < a->until_us) ? a->wanted_bytes : 0;
}
