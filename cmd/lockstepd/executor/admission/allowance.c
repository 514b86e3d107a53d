#include "cmd/lockstepd/executor/admission/allowance.h"

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"

/* A waiting write asks again within this time. One that was let through begins to run within it. */
#define WANTED_US 1000000u

/* What was deleted since the allowance was set may go to another group, so no write counts on it. */
static bool fits(const struct executor *ex, uint64_t bytes)
{
    const struct allowance *a = &ex->writes.allowance;

    return a->bytes == 0 || bytes == 0 || (bytes <= a->left_bytes && executor_expected_bytes(ex) + bytes <= a->bytes);
}

/* Checks a write that adds `bytes`, of which `reserved_bytes` count already. */
static bool ask(struct executor *ex, uint64_t bytes, uint64_t reserved_bytes)
{
    struct allowance *a = &ex->writes.allowance;
    const uint64_t more = saturating_sub(bytes, reserved_bytes);

    if (fits(ex, more)) {
        return true;
    }
    if (bytes >= a->wanted.added_bytes || executor_wanted_bytes(ex) == 0) {
        a->wanted = (struct wanted){bytes, executor_expected_bytes(ex) + more, exec_now_us(ex) + WANTED_US, false};
    }
    return false;
}

/* A write that runs again may add a little less than before. */
static void use(struct allowance *a, uint64_t bytes)
{
    a->wanted = bytes >= a->wanted.added_bytes - a->wanted.added_bytes / 8 ? (struct wanted){0} : a->wanted;
}

/* A speculation reserves nothing ahead, so the writes that follow it must leave it room. */
bool allowance_admits(struct executor *ex, uint64_t bytes, bool is_speculated)
{
    struct allowance *a = &ex->writes.allowance;

    if (!is_speculated && a->wanted.runs_again && executor_wanted_bytes(ex) != 0) {
        return fits(ex, bytes + a->wanted.added_bytes);
    }
    const bool admits = ask(ex, bytes, 0);
    if (admits && !is_speculated) {
        use(a, bytes);
    }
    return admits;
}

bool allowance_admits_speculation(struct executor *ex, uint64_t reserved_bytes)
{
    if (ex->writes.allowance.bytes == 0) {
        return true;
    }
    const struct store_added growth = store_speculation_growth(ex->scripts.engine);
    const uint64_t bytes = max_u64(growth.bytes, growth.resident_bytes);
    const bool admits = ask(ex, bytes, reserved_bytes);

    ex->writes.allowance.speculated_bytes = admits ? bytes : 0;
    if (!admits) {
        ex->writes.allowance.has_held_back = true;
        executor_schedule(ex);
    }
    return admits;
}

void allowance_speculation_ended(struct executor *ex)
{
    struct allowance *a = &ex->writes.allowance;

    if (a->speculated_bytes != 0) {
        use(a, a->speculated_bytes);
        a->speculated_bytes = 0;
    }
}

/* The request waits for the next loop iteration at least, in which the node can act. */
bool allowance_is_raised(struct executor *ex)
{
    struct allowance *a = &ex->writes.allowance;

    if (a->has_held_back || !ask(ex, a->wanted.added_bytes, 0)) {
        return false;
    }
    a->wanted.runs_again = true;
    return true;
}

bool allowance_take_overdraft(struct executor *ex)
{
    const bool is_overdrawn = ex->writes.allowance.is_overdrawn;

    ex->writes.allowance.is_overdrawn = false;
    return is_overdrawn;
}

void allowance_forget(struct executor *ex, const struct exec_request *write)
{
    if (write->history.is_held_back) {
        ex->writes.allowance.wanted = (struct wanted){0};
    }
}

void executor_set_allowance(struct executor *ex, uint64_t bytes, bool takes_back)
{
    struct allowance *a = &ex->writes.allowance;

    if (bytes == 0 && a->bytes == 0) {
        return;
    }
    const uint64_t left = saturating_sub(bytes, executor_resident_bytes(ex));
    if ((bytes == 0 || left > a->left_bytes) && executor_wanted_bytes(ex) != 0) {
        executor_schedule(ex);
    }
    a->bytes = bytes;
    a->left_bytes = left;
    a->has_held_back = false;
    a->is_overdrawn = takes_back && bytes != 0 && executor_expected_bytes(ex) > bytes;
    admission_update(ex);
}

/* The write may be in a speculation that takes long. */
uint64_t executor_wanted_bytes(const struct executor *ex)
{
    const struct wanted *w = &ex->writes.allowance.wanted;
    const bool may_run = scripts_are_running(ex) && ex->scripts.running.began_us < w->until_us;

    return w->bytes != 0 && (may_run || exec_now_us(ex) < w->until_us) ? w->bytes : 0;
}
