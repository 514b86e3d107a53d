#include "cmd/lockstepd/executor/remote/long_script.h"

#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"

#define NOTICES_PER_TIMEOUT 4u
#define KIND_BITS 2u /* the frame's subject holds the script's kind in these bits, the rest is milliseconds */

static uint64_t timeout_us(const struct executor *ex)
{
    return (uint64_t)ex->config.election_timeout_ms * 1000;
}

static void notify_members(struct executor *ex, uint64_t subject)
{
    struct replica_info info;

    replica_info(ex->replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id != ex->config.id) {
            (void)wire_send(ex->config.env, info.servers[i].id, WIRE_SCRIPT, subject, 0, NULL);
        }
    }
}

void long_script_notify(struct executor *ex)
{
    struct long_script *l = &ex->long_script;
    uint64_t since_us;
    const enum exec_script kind = scripts_running(ex, &since_us);

    if ((kind == EXEC_NO_SCRIPT && l->notified_since_us == 0) ||
        replica_feature_level(ex->replica) < LEVEL_SCRIPT_NOTICES) {
        return;
    }
    const uint64_t now_us = exec_now_us(ex);
    if (since_us == l->notified_since_us && now_us < l->notified_us + timeout_us(ex) / NOTICES_PER_TIMEOUT) {
        return;
    }
    l->notified_since_us = since_us;
    l->notified_us = now_us;
    notify_members(ex, kind == EXEC_NO_SCRIPT ? 0 : (now_us - since_us) / 1000 << KIND_BITS | kind);
}

bool long_script_receive(struct executor *ex, uint64_t from, const struct wire_reader *reader)
{
    struct long_script *l = &ex->long_script;
    const uint64_t kind = reader->subject & ((1u << KIND_BITS) - 1);

    if (kind > EXEC_FUNCTION || !wire_is_complete(reader)) {
        return false;
    }
    l->kind = (enum exec_script)kind;
    l->leader = from;
    l->received_us = exec_now_us(ex);
    l->ran_ms = reader->subject >> KIND_BITS;
    return true;
}

enum exec_script executor_long_script(const struct executor *ex, uint64_t ms)
{
    const struct long_script *l = &ex->long_script;
    uint64_t since_us;
    const enum exec_script own = scripts_running(ex, &since_us);

    if (own != EXEC_NO_SCRIPT) {
        return (exec_now_us(ex) - since_us) / 1000 >= ms ? own : EXEC_NO_SCRIPT;
    }
    if (l->kind == EXEC_NO_SCRIPT || l->leader != route_leader(ex)) {
        return EXEC_NO_SCRIPT;
    }
    const uint64_t age_us = exec_now_us(ex) - l->received_us;
    return age_us < timeout_us(ex) && l->ran_ms + age_us / 1000 >= ms ? l->kind : EXEC_NO_SCRIPT;
}
