#include "cmd/lockstepd/health/prometheus.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/metrics/databases.h"
#include "cmd/lockstepd/metrics/users.h"
#include "cmd/lockstepd/session/session.h"

/* Writes the first sentence of `text`, without Markdown's backquotes. */
static void write_first_sentence(struct resp_buffer *out, const char *text)
{
    const char *end = strstr(text, ". ");
    const size_t len = end != NULL ? (size_t)(end - text) + 1 : strlen(text);

    for (size_t i = 0; i < len; i++) {
        if (text[i] != '`') {
            resp_buffer_append(out, &text[i], 1);
        }
    }
}

/* Writes the HELP and TYPE lines of a metric, without any labels that follow its name. */
static void write_head(struct resp_buffer *out, const char *name, const char *type, const char *help)
{
    const int len = (int)strcspn(name, "{");

    buffer_printf(out, "# HELP %.*s ", len, name);
    write_first_sentence(out, help);
    buffer_printf(out, "\n# TYPE %.*s %s\n", len, name, type);
}

/* By Prometheus's conventions, times are in seconds. */
static void write_value(struct resp_buffer *out, const struct metric *row, struct metric_value value)
{
    const char *unit = strrchr(row->name, '_');

    if (unit != NULL && strcmp(unit, "_us") == 0) {
        buffer_printf(out, "%" PRIu64 ".%06" PRIu64, value.number / 1000000, value.number % 1000000);
    } else {
        metric_value_write(out, value);
    }
    resp_buffer_append(out, "\n", 1);
}

static void write_view(struct resp_buffer *out, enum metric_view view, struct sample *s)
{
    const struct metric *rows[VIEW_ROWS_MAX];
    const unsigned n = metrics_of_view(view, s, rows);

    for (unsigned i = 0; i < n; i++) {
        const struct metric *row = rows[i];
        const char *name = row->views[view].name;
        if (i == 0 || strncmp(name, rows[i - 1]->views[view].name, strcspn(name, "{") + 1) != 0) {
            write_head(out, name, row->is_counter ? "counter" : "gauge", row->help != NULL ? row->help : row->meaning);
        }
        if (view == VIEW_PROMETHEUS) {
            buffer_printf(out, "%s ", name);
            write_value(out, row, metric_read(row, s, NULL));
        }
        for (unsigned k = 0; view == VIEW_PROMETHEUS_GROUP && k < s->n_groups; k++) {
            const struct metric_value value = metric_read(row, s, &s->groups[k]);
            if (value.kind != METRIC_UNKNOWN) {
                buffer_printf(out, "%s{group=\"%s\"} ", name, group_name(s->groups[k].group));
                write_value(out, row, value);
            }
        }
    }
}

/* True if the error code can be used as a label. A script can make errors of any bytes, but a label must be UTF-8. */
static bool is_plain(const char *code)
{
    return code[0] != '\0' &&
           code[strspn(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_")] == '\0';
}

/* The metrics of each command, with redis_exporter's names. */
static const struct command_metric {
    const char *name, *help;
    size_t offset; /* the offset of the value in struct meter_row */
    bool is_time;  /* the value is a time in nanoseconds */
} command_metrics[] = {
    {"redis_commands_total", "Calls of each command that this node has executed.", offsetof(struct meter_row, calls),
     false},
    {"redis_commands_duration_seconds_total", "How long this node has worked on them.", offsetof(struct meter_row, ns),
     true},
    {"redis_commands_failed_calls_total", "Those that ended with an error.", offsetof(struct meter_row, failed), false},
    {"redis_commands_rejected_calls_total", "Calls that were refused, and not executed.",
     offsetof(struct meter_row, rejected), false},
};

static void write_command_metric(struct resp_buffer *out, const struct sessions *owner,
                                 const struct command_metric *metric)
{
    const struct command_entry *entry;

    write_head(out, metric->name, "counter", metric->help);
    for (unsigned i = 0; (entry = command_table_at(owner->commands, i)) != NULL; i++) {
        const struct meter_row *row = &owner->observer.meter.rows[entry->number];
        const uint64_t value = *(const uint64_t *)((const char *)row + metric->offset);
        if (row->calls == 0 && row->rejected == 0) {
            continue;
        }
        if (metric->is_time) {
            buffer_printf(out, "%s{cmd=\"%s\"} %.6f\n", metric->name, entry->name, (double)value / 1e9);
        } else {
            buffer_printf(out, "%s{cmd=\"%s\"} %" PRIu64 "\n", metric->name, entry->name, value);
        }
    }
}

static void write_percentiles(struct resp_buffer *out, const struct sessions *owner)
{
    static const char *const quantiles[] = {"50", "99", "99.9"};
    static const double percents[] = {50, 99, 99.9};
    const struct command_entry *entry;

    write_head(out, "redis_latency_percentiles_usec", "summary", "How long this node works on a call, by command.");
    for (unsigned i = 0; (entry = command_table_at(owner->commands, i)) != NULL; i++) {
        const struct meter_row *row = &owner->observer.meter.rows[entry->number];
        for (unsigned k = 0; row->covered > 0 && k < sizeof percents / sizeof percents[0]; k++) {
            buffer_printf(out, "redis_latency_percentiles_usec{cmd=\"%s\",quantile=\"%s\"} %.3f\n", entry->name,
                          quantiles[k], (double)meter_percentile_ns(row, percents[k]) / 1000);
        }
        if (row->covered > 0) {
            buffer_printf(out, "redis_latency_percentiles_usec_sum{cmd=\"%s\"} %.3f\n", entry->name,
                          (double)row->ns / 1000);
            buffer_printf(out, "redis_latency_percentiles_usec_count{cmd=\"%s\"} %" PRIu64 "\n", entry->name,
                          row->covered);
        }
    }
}

static uint64_t count_of(const struct sampler_histogram *histogram)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < SAMPLER_BUCKETS; i++) {
        n += histogram->counts[i];
    }
    return n;
}

/* Writes a histogram of `n` requests. Those that `histogram` lacks count as having taken no time. */
static void write_histogram(struct resp_buffer *out, const char *name, const char *labels,
                            const struct sampler_histogram *histogram, uint64_t n)
{
    uint64_t below = n - count_of(histogram);

    for (unsigned i = 0; i < SAMPLER_BUCKETS - 1; i++) {
        below += histogram->counts[i];
        buffer_printf(out, "%s_bucket{%s,le=\"%g\"} %" PRIu64 "\n", name, labels, (double)sampler_bounds_ns[i] / 1e9,
                      below);
    }
    buffer_printf(out, "%s_bucket{%s,le=\"+Inf\"} %" PRIu64 "\n", name, labels, n);
    buffer_printf(out, "%s_sum{%s} %.9f\n", name, labels, histogram->sum_ns / 1e9);
    buffer_printf(out, "%s_count{%s} %" PRIu64 "\n", name, labels, n);
}

static void write_latencies(struct resp_buffer *out, const struct latency_sampler *sampler)
{
    static const char latency[] = "lockstep_request_duration_seconds", phase[] = "lockstep_request_phase_seconds";
    static const char *const kinds[] = {"kind=\"read\"", "kind=\"write\""};
    char labels[64];

    write_head(out, latency, "histogram", "Latency of the requests of this node's clients, estimated from samples.");
    for (unsigned k = 0; k < 2; k++) {
        write_histogram(out, latency, kinds[k], &sampler->kinds[k].latency, count_of(&sampler->kinds[k].latency));
    }
    write_head(out, phase, "histogram", "The part of that latency in each phase.");
    for (unsigned k = 0; k < 2; k++) {
        for (unsigned i = 0; i < PHASES; i++) {
            (void)snprintf(labels, sizeof labels, "%s,phase=\"%s\"", kinds[k], phase_names[i]);
            write_histogram(out, phase, labels, &sampler->kinds[k].phases[i], count_of(&sampler->kinds[k].latency));
        }
    }
}

static void write_errors(struct resp_buffer *out, const struct sessions *owner)
{
    uint64_t others = 0;

    write_head(out, "redis_errors_total", "counter", "Errors that clients of this node got, by their first word.");
    for (unsigned i = 0; i < owner->errors.n; i++) {
        if (is_plain(owner->errors.rows[i].code)) {
            buffer_printf(out, "redis_errors_total{err=\"%s\"} %" PRIu64 "\n", owner->errors.rows[i].code,
                          owner->errors.rows[i].count);
        } else {
            others += owner->errors.rows[i].count;
        }
    }
    buffer_printf(out, "redis_errors_total{err=\"(others)\"} %" PRIu64 "\n", others);
}

/* A metric with one series for each database, or for each user. */
struct labelled_metric {
    const char *name, *type, *help;
    size_t offset; /* the offset of the value in the struct that holds the values of one series */
};

#define OF_DATABASE(field) offsetof(struct database_metrics, field)
static const struct labelled_metric database_rows[] = {
    {"redis_db_keys", "gauge", "Keys of each database.", OF_DATABASE(keys)},
    {"redis_db_keys_expiring", "gauge", "Keys with a TTL.", OF_DATABASE(with_deadline)},
    {"lockstep_db_bytes", "gauge", "Size of the keys and values of each database.", OF_DATABASE(bytes)},
    {"lockstep_db_limit_bytes", "gauge", "Its limit in database-limits; 0: none.", OF_DATABASE(limit_bytes)},
    {"lockstep_db_evicted_keys_total", "counter", "Keys that were evicted from it.", OF_DATABASE(evicted)},
};

static uint64_t number_at(const void *series, const struct labelled_metric *row)
{
    return *(const uint64_t *)((const char *)series + row->offset);
}

static void write_databases(struct resp_buffer *out, const struct sample *s)
{
    for (size_t k = 0; k < sizeof database_rows / sizeof database_rows[0]; k++) {
        const struct labelled_metric *row = &database_rows[k];
        write_head(out, row->name, row->type, row->help);
        for (unsigned i = 0; i < STORE_DATABASES; i++) {
            const struct database_metrics database = database_metrics_of(s, i);
            buffer_printf(out, "%s{db=\"db%u\"} %" PRIu64 "\n", row->name, i, number_at(&database, row));
        }
    }
}

/* The metrics of each user. Those that are reported in seconds come from fields in microseconds. */
#define OF_USER(field) offsetof(struct user_metrics, field)
static const struct labelled_metric user_rows[] = {
    {"lockstep_user_connections", "gauge", "Clients of this node that are logged in as each user.",
     OF_USER(connections)},
    {"lockstep_user_rejected_connections_total", "counter", "Those that its limit has refused.",
     OF_USER(rejected_connections)},
    {"lockstep_user_requests_total", "counter", "Requests that its clients have sent to this node.", OF_USER(requests)},
    {"lockstep_user_cpu_seconds_total", "counter", "Execution time of its commands.", OF_USER(cpu_us)},
    {"lockstep_user_work_seconds_total", "counter", "Work for its writes, as this node estimated it while it led.",
     OF_USER(work_us)},
    {"lockstep_user_waited_seconds_total", "counter", "How long those writes waited for their turn.",
     OF_USER(waited_us)},
    {"lockstep_user_throttled_seconds_total", "counter", "How long its rate limit has paused its connections.",
     OF_USER(throttled_us)},
};

static void write_users(struct resp_buffer *out, struct sessions *owner)
{
    struct users_sample users;

    users_sample_take(&users, owner);
    for (size_t k = 0; k < sizeof user_rows / sizeof user_rows[0]; k++) {
        const struct labelled_metric *row = &user_rows[k];
        write_head(out, row->name, row->type, row->help);
        for (const struct user_metrics *user = users.at; user < users.at + users.n; user++) {
            const uint64_t value = number_at(user, row);
            buffer_printf(out, "%s{user=\"%s\"} ", row->name, user_label_of(user->name).text);
            if (strstr(row->name, "_seconds_") != NULL) {
                buffer_printf(out, "%.6f\n", (double)value / 1e6);
            } else {
                buffer_printf(out, "%" PRIu64 "\n", value);
            }
        }
    }
    write_head(out, "lockstep_users_left_out", "gauge", "Users that have used this node too little to have series.");
    buffer_printf(out, "lockstep_users_left_out %u\n", users.n_left_out);
}

static void write_warnings(struct resp_buffer *out, struct sessions *sessions)
{
    struct findings *found = findings_measure(sessions);

    write_head(out, "lockstep_warnings", "gauge", "Warnings of LOCKSTEP WARNINGS, which says what to do.");
    for (unsigned i = 0; found != NULL && i < WARNING_SEVERITIES; i++) {
        buffer_printf(out, "lockstep_warnings{severity=\"%s\"} %u\n", warning_severities[i], found->warnings.counts[i]);
    }
    write_head(out, "lockstep_warnings_by_code", "gauge",
               "Those about histories, slots, protection, backups, repairs, databases and users.");
    for (unsigned i = 0; found != NULL && i < WARNING_KINDS; i++) {
        buffer_printf(out, "lockstep_warnings_by_code{code=\"%s\"} %u\n", warning_kinds[i].code,
                      found->warnings.kind_counts[i]);
    }
    write_head(out, "lockstep_shards_unchecked", "gauge",
               "Other shards of which this node has no recent health report.");
    if (found != NULL) {
        buffer_printf(out, "lockstep_shards_unchecked %u\n", cluster_state_count_unchecked(&found->facts));
    }
    free(found);
}

void prometheus_write(struct sessions *sessions, struct resp_buffer *out)
{
    struct sample s;

    sample_take(&s, sessions);
    write_view(out, VIEW_PROMETHEUS, &s);
    write_warnings(out, sessions);
    write_view(out, VIEW_PROMETHEUS_GROUP, &s);
    write_databases(out, &s);
    write_users(out, sessions);
    for (size_t i = 0; i < sizeof command_metrics / sizeof command_metrics[0]; i++) {
        write_command_metric(out, sessions, &command_metrics[i]);
    }
    write_percentiles(out, sessions);
    write_errors(out, sessions);
    write_latencies(out, &sessions->observer.sampler);
}
