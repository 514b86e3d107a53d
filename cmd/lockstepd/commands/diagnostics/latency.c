/* LATENCY: what has made this node slow (observe/latency.h), and how long commands take (observe/meter.h). */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/calls/table.h"
#include "cmd/lockstepd/session/session.h"

static struct latency *latency_of(const struct call *call)
{
    return &call->session->owner->observer.latency;
}

/* Returns the history of the named event, or NULL if the event is unknown or has not happened. */
static struct latency_series *find_history(const struct call *call, struct iovec name)
{
    struct latency *latency = latency_of(call);

    for (unsigned i = 0; i < LATENCY_EVENTS_N; i++) {
        if (latency->events[i].n > 0 && arg_is(name, latency_event_names[i])) {
            return &latency->events[i];
        }
    }
    return NULL;
}

void run_latency_latest(struct call *call)
{
    const struct latency *latency = latency_of(call);
    unsigned n = 0;

    for (unsigned i = 0; i < LATENCY_EVENTS_N; i++) {
        n += latency->events[i].n > 0;
    }
    resp_write_array(call->out, n);
    for (unsigned i = 0; i < LATENCY_EVENTS_N; i++) {
        const struct latency_series *h = &latency->events[i];
        if (h->n > 0) {
            const struct latency_sample *newest = latency_at(h, h->n - 1);
            resp_write_array(call->out, 4);
            call_bulk_text(call, latency_event_names[i]);
            resp_write_integer(call->out, (int64_t)newest->time_s);
            resp_write_integer(call->out, (int64_t)newest->ms);
            resp_write_integer(call->out, (int64_t)h->max_ms);
        }
    }
}

void run_latency_history(struct call *call)
{
    const struct latency_series *h = find_history(call, call->argv[2]);

    resp_write_array(call->out, h != NULL ? h->n : 0);
    for (unsigned i = 0; h != NULL && i < h->n; i++) {
        resp_write_array(call->out, 2);
        resp_write_integer(call->out, (int64_t)latency_at(h, i)->time_s);
        resp_write_integer(call->out, (int64_t)latency_at(h, i)->ms);
    }
}

void run_latency_reset(struct call *call)
{
    unsigned n = 0;

    for (unsigned i = 0; i < LATENCY_EVENTS_N; i++) {
        struct latency_series *h = &latency_of(call)->events[i];
        bool named = call->argc == 2;
        for (unsigned k = 2; k < call->argc; k++) {
            named = named || arg_is(call->argv[k], latency_event_names[i]);
        }
        if (named && h->n > 0) {
            *h = (struct latency_series){.n = 0};
            n++;
        }
    }
    resp_write_integer(call->out, n);
}

/* --- GRAPH -------------------------------------------------------------------------------------------------------- */

#define COLUMNS 80u
#define ROWS 4u
#define LEVELS 3u /* the heights that one character can show: _, o and # */
#define LABEL_BYTES 8u

/* A graph of the newest samples. Each is a column with a height, and with an age that is written vertically. */
struct graph {
    unsigned columns, heights[COLUMNS];
    char labels[COLUMNS][LABEL_BYTES];
    uint64_t low_ms, high_ms;
};

static void write_age(char label[LABEL_BYTES], uint64_t seconds)
{
    static const struct {
        unsigned seconds;
        char unit;
    } units[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
    unsigned i = 0;

    while (i < 3 && seconds < units[i].seconds) {
        i++;
    }
    (void)snprintf(label, LABEL_BYTES, "%u%c", (unsigned)(seconds / units[i].seconds % 100000), units[i].unit);
}

static void read_graph(struct graph *g, const struct latency_series *h)
{
    const uint64_t now_s = (uint64_t)time(NULL);
    const unsigned first = h->n > COLUMNS ? h->n - COLUMNS : 0;

    *g = (struct graph){.columns = h->n - first, .low_ms = UINT64_MAX};
    for (unsigned i = first; i < h->n; i++) {
        const uint64_t ms = latency_at(h, i)->ms;
        g->low_ms = ms < g->low_ms ? ms : g->low_ms;
        g->high_ms = ms > g->high_ms ? ms : g->high_ms;
    }
    const uint64_t range = g->high_ms > g->low_ms ? g->high_ms - g->low_ms : 1;
    for (unsigned i = 0; i < g->columns; i++) {
        const struct latency_sample *sample = latency_at(h, first + i);
        const uint64_t height = (sample->ms - g->low_ms) * ROWS * LEVELS / range;
        g->heights[i] = height < ROWS * LEVELS ? (unsigned)height : ROWS * LEVELS - 1;
        write_age(g->labels[i], now_s > sample->time_s ? now_s - sample->time_s : 0);
    }
}

static void draw_graph(const struct graph *g, struct resp_buffer *out)
{
    for (unsigned row = ROWS; row-- > 0;) {
        for (unsigned i = 0; i < g->columns; i++) {
            const unsigned begin = row * LEVELS, height = g->heights[i];
            const char *mark = height < begin ? " " : height >= begin + LEVELS ? "|" : &"_o#"[height - begin];
            resp_buffer_append(out, mark, 1);
        }
        resp_buffer_append(out, "\n", 1);
    }
    resp_buffer_append(out, "\n", 1);
    for (unsigned at = 0, shown = 1; shown > 0; at++) {
        shown = 0;
        for (unsigned i = 0; i < g->columns; i++) {
            shown += strlen(g->labels[i]) > at;
        }
        for (unsigned i = 0; i < g->columns && shown > 0; i++) {
            resp_buffer_append(out, strlen(g->labels[i]) > at ? &g->labels[i][at] : " ", 1);
        }
        resp_buffer_append(out, "\n", shown > 0);
    }
}

void run_latency_graph(struct call *call)
{
    static const char line[] = "--------------------------------------------------------------------------------\n";
    const struct latency_series *h = find_history(call, call->argv[2]);
    struct resp_buffer text;
    struct graph graph;
    char event[128];

    (void)arg_text(call->argv[2], event, sizeof event);
    if (h == NULL) {
        call_error(call, "ERR No samples available for event '%s'", event);
        return;
    }
    resp_buffer_init(&text);
    read_graph(&graph, h);
    buffer_printf(&text, "%s - high %" PRIu64 " ms, low %" PRIu64 " ms (all time high %" PRIu64 " ms)\n", event,
                  graph.high_ms, graph.low_ms, h->max_ms);
    resp_buffer_append(&text, line, sizeof line - 1);
    draw_graph(&graph, &text);
    call_text(call, &text);
    resp_buffer_fini(&text);
}

/* --- DOCTOR ------------------------------------------------------------------------------------------------------- */

static const struct {
    const char *what, *advice;
} explanations[LATENCY_EVENTS_N] = {
#define EVENT(constant, name, what, advice) [constant] = {what, advice},
    LATENCY_EVENTS(EVENT)
#undef EVENT
};

static void explain(struct resp_buffer *out, enum latency_event event, const struct latency_series *h)
{
    uint64_t sum_ms = 0;

    for (unsigned i = 0; i < h->n; i++) {
        sum_ms += latency_at(h, i)->ms;
    }
    const uint64_t span_s = latency_at(h, h->n - 1)->time_s - latency_at(h, 0)->time_s;
    buffer_printf(out,
                  "%s: %s.\n    %u samples within %" PRIu64 " s: %" PRIu64 " ms on average, %" PRIu64
                  " ms at most.\n    %s\n\n",
                  latency_event_names[event], explanations[event].what, h->n, span_s + 1, sum_ms / h->n, h->max_ms,
                  explanations[event].advice);
}

void run_latency_doctor(struct call *call)
{
    const struct latency *latency = latency_of(call);
    struct resp_buffer text;

    resp_buffer_init(&text);
    for (unsigned i = 0; i < LATENCY_EVENTS_N; i++) {
        if (latency->events[i].n > 0) {
            explain(&text, (enum latency_event)i, &latency->events[i]);
        }
    }
    if (latency->threshold_ms == 0) {
        buffer_printf(&text, "Events are not recorded. To record those that take 100 ms or longer: CONFIG SET "
                             "latency-monitor-threshold 100\n");
    } else if (text.len == 0) {
        buffer_printf(&text, "Nothing has taken %" PRIu64 " ms or longer on this node.\n", latency->threshold_ms);
    }
    call_text(call, &text);
    resp_buffer_fini(&text);
}

/* --- HISTOGRAM ---------------------------------------------------------------------------------------------------- */

/* Redis's buckets end at 1024 ns, 2048 ns and so on, and are named by microseconds. */
#define BUCKET_NS 1024u
#define BUCKETS 30u

static void write_histogram(struct call *call, const struct command_entry *entry, const struct meter_row *row)
{
    uint64_t counts[BUCKETS], before = 0;
    unsigned n = 0;

    for (unsigned i = 0; i < BUCKETS; i++) {
        counts[i] = i == BUCKETS - 1 ? row->covered : meter_calls_below(row, (uint64_t)BUCKET_NS << i);
        n += counts[i] > before;
        before = counts[i];
    }
    call_bulk_text(call, entry->name);
    resp_write_map(call->out, call->proto, 2);
    call_pair_number(call, "calls", row->covered);
    call_bulk_text(call, "histogram_usec");
    resp_write_map(call->out, call->proto, n);
    before = 0;
    for (unsigned i = 0; i < BUCKETS; i++) {
        if (counts[i] > before) {
            const uint64_t ns = (uint64_t)BUCKET_NS << i;
            resp_write_integer(call->out, (int64_t)((ns + (ns >> 7) - 1) / 1000)); /* Redis rounds to 1 % */
            resp_write_integer(call->out, (int64_t)counts[i]);
        }
        before = counts[i];
    }
}

/* True if the arguments ask for this command. The name of a container asks for all its subcommands. */
static bool is_asked_for(const struct call *call, const struct command_entry *entry)
{
    const char *bar = strchr(entry->name, '|');
    bool asked = call->argc == 2;

    for (unsigned i = 2; i < call->argc && !asked; i++) {
        const struct iovec name = call->argv[i];
        asked = arg_is(name, entry->name) || (bar != NULL && name.iov_len == (size_t)(bar - entry->name) &&
                                              strncasecmp(name.iov_base, entry->name, name.iov_len) == 0);
    }
    return asked;
}

void run_latency_histogram(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    const struct command_entry *entry;
    unsigned n = 0;

    for (unsigned pass = 0; pass < 2; pass++) {
        if (pass == 1) {
            resp_write_map(call->out, call->proto, n);
        }
        for (unsigned i = 0; (entry = command_table_at(owner->commands, i)) != NULL; i++) {
            const struct meter_row *row = &owner->observer.meter.rows[entry->number];
            if (row->covered == 0 || !is_asked_for(call, entry)) {
                continue;
            }
            n++;
            if (pass == 1) {
                write_histogram(call, entry, row);
            }
        }
    }
}
