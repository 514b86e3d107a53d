#include "cmd/lockstepd/metrics/info.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/calls/modules.h"
#include "cmd/lockstepd/node/limits/swap.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/util/account.h"

/* --- Fields of several lines -------------------------------------------------------------------------------------- */

/* One line for each other node that is connected. */
void info_slaves_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    unsigned number = 0;

    (void)g;
    for (unsigned i = 0; i < s->n_members && !s->owner->config->standalone; i++) {
        const struct member *m = &s->members[i];
        if (m->self || !m->connected) {
            continue;
        }
        const uint64_t lag_s = m->ack_age_us == UINT64_MAX ? 0 : m->ack_age_us / 1000000;
        buffer_printf(out, "slave%u:ip=%s,port=%u,state=online,offset=%" PRIu64 ",lag=%" PRIu64 "\r\n", number++,
                      m->host, m->port, m->match, lag_s);
    }
}

/* One line for each command that was called. */
void info_calls_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct command_entry *entry;
    (void)g;
    for (unsigned i = 0; (entry = command_table_at(s->owner->commands, i)) != NULL; i++) {
        const struct meter_row *row = &s->owner->observer.meter.rows[entry->number];
        if (row->calls == 0 && row->rejected == 0) {
            continue;
        }
        buffer_printf(out,
                      "cmdstat_%s:calls=%" PRIu64 ",usec=%" PRIu64 ",usec_per_call=%.2f,rejected_calls=%" PRIu64
                      ",failed_calls=%" PRIu64 "\r\n",
                      entry->name, row->calls, row->ns / 1000,
                      row->calls > 0 ? (double)row->ns / 1000 / (double)row->calls : 0.0, row->rejected, row->failed);
    }
}

void info_percentiles_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct command_entry *entry;
    (void)g;
    for (unsigned i = 0; (entry = command_table_at(s->owner->commands, i)) != NULL; i++) {
        const struct meter_row *row = &s->owner->observer.meter.rows[entry->number];
        if (row->covered > 0) {
            buffer_printf(out, "latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f\r\n", entry->name,
                          (double)meter_percentile_ns(row, 50) / 1000, (double)meter_percentile_ns(row, 99) / 1000,
                          (double)meter_percentile_ns(row, 99.9) / 1000);
        }
    }
}

void info_modules_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)s;
    (void)g;
    modules_write_info(out);
}

void info_errors_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    for (unsigned i = 0; i < s->owner->errors.n; i++) {
        buffer_printf(out, "errorstat_%s:count=%" PRIu64 "\r\n", s->owner->errors.rows[i].code,
                      s->owner->errors.rows[i].count);
    }
}

/* One line for each other member. Only the leader knows how far the others are. */
void info_peers_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    for (unsigned i = 0; i < s->n_members; i++) {
        const struct member *m = &s->members[i];
        if (m->self) {
            continue;
        }
        buffer_printf(out, "peer_%" PRIu64 ":address=%s:%u,voter=%d,connected=%d", m->id, m->host, m->port, m->voter,
                      m->connected);
        if (g->replica.role == REPLICA_LEADER) {
            const uint64_t lag = g->replica.last > m->match ? g->replica.last - m->match : 0;
            buffer_printf(out, ",match=%" PRIu64 ",lag=%" PRIu64 ",applied=%" PRIu64 ",rtt_us=%" PRIu64, m->match, lag,
                          m->applied, m->rtt_us);
            buffer_printf(out, ",grant_left_us=%" PRIu64 ",content=%s", m->grant_left_us,
                          m->differs ? "differs" : "ok");
            if (m->ack_age_us != UINT64_MAX) {
                buffer_printf(out, ",echo_age_us=%" PRIu64, m->ack_age_us);
            }
        }
        buffer_printf(out, "\r\n");
    }
}

/* One line for each group, if there are several. */
void info_groups_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    for (; g < s->groups + s->n_groups && s->n_groups > 1; g++) {
        buffer_printf(out,
                      "group_%s:role=%s,leader=%" PRIu64 ",term=%" PRIu64 ",applied=%" PRIu64 ",keys=%" PRIu64
                      ",logical=%" PRIu64 "\r\n",
                      group_name(g->group), replica_role_name(g->replica.role), g->replica.leader, g->replica.term,
                      g->replica.applied, store_keys(group_store(g->group)), g->logical);
    }
}

/* Writes the balance of the memory account, and one line for each holder. */
void info_account_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    const struct account *a = s->owner->config->account;
    uint64_t log = 0, requests = 0, replies = 0;

    if (a == NULL) {
        return;
    }
    for (; g < s->groups + s->n_groups; g++) {
        log += g->replica.tail_bytes + g->replica.inflight_bytes;
        requests += g->executor.request_bytes;
        replies += g->executor.reply_bytes + g->executor.outcome_bytes;
    }
    const struct swap_stats swap = swap_stats();
    const uint64_t used = a->measure(a->ctx);
    const uint64_t named =
        a->data_bytes + s->server.memory + requests + a->claimed_bytes + log + replies + s->node.link_bytes;
    const struct {
        const char *name;
        uint64_t value;
    } lines[] = {
        {"limit", a->limit_bytes},
        {"used", used},
        {"data", a->data_bytes},
        {"clients", s->server.memory},
        {"requests", requests},
        {"running", a->claimed_bytes},
        {"log", log},
        {"replies", replies},
        {"links", s->node.link_bytes},
        {"other", used > named ? used - named : 0},
        {"waiting", s->server.waiting},
        {"refusals", a->refusals},
        {"swapped", swap.bytes},
        {"swaps", swap.blocks},
    };
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        buffer_printf(out, "mem_account_%s:%" PRIu64 "\r\n", lines[i].name, lines[i].value);
    }
}

/* --- The command -------------------------------------------------------------------------------------------------- */

static bool condition_holds(enum info_condition when, const struct sample *s)
{
    const struct group_sample *g = s->groups;

    switch (when) {
    case INFO_ALWAYS:
        break;
    case INFO_LEADER:
        return g->replica.role == REPLICA_LEADER;
    case INFO_FOLLOWER:
        return !primary_is_self(s->owner->node);
    case INFO_LOADING:
        return g->is_loading;
    case INFO_LOADING_SNAPSHOT:
        return g->is_loading && !g->loading.replaying;
    case INFO_SHARDED:
        return shards_are_on(s->owner->shards);
    case INFO_MERGING:
        return s->merge.own != NULL;
    case INFO_TIERING:
        return s->owner->config->tier != NULL;
    }
    return true;
}

/* Formats a size in Redis's short form, as in used_memory_human. */
static void human_put(struct resp_buffer *out, uint64_t bytes)
{
    static const char units[] = "KMGTP";
    double value = (double)bytes;
    int unit = -1;

    while (value >= 1024 && unit < 4) {
        value /= 1024;
        unit++;
    }
    if (unit < 0) {
        buffer_printf(out, "%" PRIu64 "B", bytes);
    } else {
        buffer_printf(out, "%.2f%c", value, units[unit]);
    }
}

static void field_write(struct resp_buffer *out, const struct metric *row, struct sample *s)
{
    const struct metric_value value = metric_read(row, s, NULL);

    if (value.kind == METRIC_WRITER) {
        value.writer(out, s, s->groups);
        return;
    }
    resp_buffer_append_text(out, row->name);
    resp_buffer_append(out, ":", 1);
    metric_value_write(out, value);
    if (row->has_human) {
        buffer_printf(out, "\r\n%s_human:", row->name);
        human_put(out, value.number);
    }
    resp_buffer_append(out, "\r\n", 2);
}

/* User names are shown only on request: tools such as older support bundles take the names of fields for harmless. */
static bool section_wanted(const struct metric *title, const struct call *call)
{
    const bool is_in_all = strcmp(title->name, "Userstats") != 0;
    bool wanted = call->argc == 1 && title->is_default;
    for (unsigned i = 1; i < call->argc && !wanted; i++) {
        wanted = arg_is(call->argv[i], title->name) || (arg_is(call->argv[i], "default") && title->is_default) ||
                 (is_in_all && (arg_is(call->argv[i], "all") || arg_is(call->argv[i], "everything")));
    }
    return wanted;
}

void run_info(struct call *call)
{
    struct sample s;
    struct resp_buffer text;
    bool wanted = false;

    resp_buffer_init(&text);
    sample_take(&s, call->session->owner);
    s.is_cluster_mode = redirect_is_cluster_mode(call->session);
    for (const struct metric *row = metrics; row->name != NULL; row++) {
        if (row->meaning == NULL) {
            wanted = section_wanted(row, call) && condition_holds(row->when, &s);
        }
        if (wanted && row->meaning == NULL) {
            buffer_printf(&text, "%s# %s\r\n", text.len > 0 ? "\r\n" : "", row->name);
        } else if (wanted && !row->is_other && condition_holds(row->when, &s)) {
            field_write(&text, row, &s);
        }
    }
    call_text(call, &text);
    resp_buffer_fini(&text);
}
