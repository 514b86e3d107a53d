/* LOCKSTEP TRACE: the slowest recent samples of this node's clients (observe/latency_sampler.h), as JSON. */
#include <inttypes.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/json.h"
#include "cmd/lockstepd/util/wall_clock.h"

/* Writes the durations of the phases, rounded so that they still add up. PHASE_SCRATCH occurs only with tiering, so it
 * is left out if it took no time. */
static void write_phases(struct resp_buffer *out, const struct trace *trace)
{
    uint64_t ns = 0;

    for (unsigned i = 0; i < (trace->ns[PHASE_SCRATCH] > 0 ? PHASES : PHASE_SCRATCH); i++) {
        buffer_printf(out, "%s\"%s\":%" PRIu64, i > 0 ? "," : "", phase_names[i],
                      (ns + trace->ns[i]) / 1000 - ns / 1000);
        ns += trace->ns[i];
    }
}

static void write_sample(struct resp_buffer *out, struct sampler_sample *sample, bool names_keys)
{
    const uint64_t age_ms = (uv_hrtime() - sample->trace.since_ns) / 1000000;

    buffer_printf(out, "{\"time_ms\":%" PRIu64 ",\"age_ms\":%" PRIu64 ",\"command\":\"%s\",\"client\":",
                  wall_clock_us() / 1000 - age_ms, age_ms, sample->command);
    json_text(out, sample->client);
    buffer_printf(out, ",\"key\":");
    const bool shows_key = sample->has_key && names_keys, is_cut = shows_key && sample->key_len > SAMPLER_KEY_BYTES;
    if (shows_key) {
        json_bytes(out, (struct iovec){sample->key, is_cut ? SAMPLER_KEY_BYTES : sample->key_len});
    } else {
        buffer_printf(out, "null");
    }
    buffer_printf(out, ",\"key_truncated\":%s,\"one_in\":%" PRIu32 ",\"total_us\":%" PRIu64 ",\"phases_us\":{",
                  is_cut ? "true" : "false", sample->weight, sample->ns / 1000);
    write_phases(out, &sample->trace);
    buffer_printf(out, "}}");
}

void run_lockstep_trace(struct call *call)
{
    const struct session *s = call->session;
    const struct latency_sampler *sampler = &s->owner->observer.sampler;
    struct resp_buffer text = {0};
    unsigned n = 0;

    if (!permissions_permit(s->owner->permissions, s->login.user, "slowlog", "get")) {
        call_error(call, "NOPERM LOCKSTEP TRACE also needs the permission to run 'slowlog|get'");
        return;
    }
    buffer_printf(&text, "[");
    for (const struct sampler_minute *minute = sampler->minutes; minute < sampler->minutes + SAMPLER_MINUTES;
         minute++) {
        for (unsigned i = 0; i < minute->n; i++) {
            buffer_printf(&text, "%s", n++ > 0 ? "," : "");
            write_sample(&text, minute->slowest[i], document_names_keys(s->login.user));
        }
    }
    buffer_printf(&text, "]");
    if (text.failed) {
        call_error(call, "ERR out of memory");
    } else {
        resp_write_bulk(call->out, text.data, text.len);
    }
    resp_buffer_fini(&text);
}
