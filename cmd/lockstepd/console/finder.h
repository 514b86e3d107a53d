/* Helpers for the files that implement warnings.h. Pure.
 *
 *   warnings.c              this node's shard
 *   warnings_invariants.c   its history ids, slots and security settings
 *   warnings_health.c       its half-broken nodes and links
 *   warnings_memory.c       its data and databases near their limits
 *   warnings_domains.c      its groups that depend on one node, host or zone
 *   warnings_users.c        its users that keep others waiting, or don't exist
 *   warnings_damage.c       its damaged files
 *   warnings_stall.c        its log entries that end nodes
 *   warnings_unfinished.c   its nodes that load, refuse keys, have no disk, or could not rejoin
 *   warnings_backups.c      its backups and restore points
 *   warnings_jobs.c         its jobs that make no progress
 *   warnings_shards.c       the other shards, and the cluster as a whole */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_FINDER_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_FINDER_H

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/console/warnings.h"

#define DAY_S 86400u
#define FULL_PERCENT 90u

struct finder {
    const struct cluster_state *facts;
    struct warnings *found;
    const struct state_node *seed; /* a node that answers; NULL: none */
    char addresses[200];           /* the command-line flags that address `seed` */
    unsigned explained;            /* enum refusal_bit: the limits that have a warning */
    struct warning excess;         /* absorbs warnings when the list is full */
};

static inline unsigned percent(uint64_t part, uint64_t whole)
{
    return whole > 0 && part != NODE_METRIC_UNKNOWN ? (unsigned)((double)part * 100 / (double)whole) : 0;
}

/* Returns the place for one more warning. If the list is full, a critical warning replaces a non-critical one. */
static inline struct warning *next_warning(struct finder *f, enum warning_severity severity)
{
    struct warnings *w = f->found;

    if (w->n < WARNINGS_MAX) {
        return &w->at[w->n++];
    }
    for (unsigned i = WARNINGS_MAX; i > 0 && severity == WARNING_CRITICAL; i--) {
        if (w->at[i - 1].severity != WARNING_CRITICAL) {
            return &w->at[i - 1];
        }
    }
    return &f->excess;
}

/* Adds a warning, and returns it. Never NULL. */
static inline struct warning *add(struct finder *f, enum warning_severity severity, const char *code, uint64_t node)
{
    struct warning *warning = next_warning(f, severity);
    const struct warning_kind *kind = warning_kind_find(code);

    *warning = (struct warning){.severity = severity, .node = node};
    (void)snprintf(warning->code, sizeof warning->code, "%s", code);
    memcpy(warning->shard, f->facts->shard, sizeof warning->shard);
    f->found->counts[severity]++;
    if (kind != NULL) {
        f->found->kind_counts[kind - warning_kinds]++;
    }
    return warning;
}

#define FORMAT(i) __attribute__((format(printf, i, (i) + 1)))
#define WRITE(to, format)                                                                                              \
    do {                                                                                                               \
        va_list args;                                                                                                  \
        va_start(args, format);                                                                                        \
        (void)vsnprintf(to, sizeof(to), format, args);                                                                 \
        va_end(args);                                                                                                  \
    } while (0)

static inline void title(struct warning *w, const char *format, ...) FORMAT(2);
static inline void title(struct warning *w, const char *format, ...)
{
    WRITE(w->title, format);
}

static inline void explain(struct warning *w, const char *format, ...) FORMAT(2);
static inline void explain(struct warning *w, const char *format, ...)
{
    WRITE(w->text, format);
}

/* Adds a step to a warning. `host` is NULL if the command can be typed anywhere, and `command` if there is none. */
static inline void step(struct warning *w, const char *text, const char *host, const char *command, ...) FORMAT(4);
static inline void step(struct warning *w, const char *text, const char *host, const char *command, ...)
{
    struct warning_step *s = &w->steps[w->n_steps];

    if (w->n_steps == WARNING_STEPS_MAX) {
        return;
    }
    w->n_steps++;
    (void)snprintf(s->text, sizeof s->text, "%s", text);
    (void)snprintf(s->host, sizeof s->host, "%s", host != NULL ? host : "");
    if (command != NULL) {
        WRITE(s->command, command);
    }
}

/* HOST:PORT */
struct address_of {
    char text[140];
};
static inline struct address_of address_of(const struct state_node *node)
{
    struct address_of address;

    (void)snprintf(address.text, sizeof address.text, strchr(node->host, ':') != NULL ? "[%s]:%u" : "%s:%u", node->host,
                   node->port);
    return address;
}

/* The flags with which `lockstep` asks this node. */
struct flags_for {
    char text[160];
};
static inline struct flags_for flags_for(const struct cluster_state *facts, const struct state_node *node)
{
    struct flags_for flags;

    (void)snprintf(flags.text, sizeof flags.text, "--addr %s%s", address_of(node).text,
                   facts->speaks_tls ? " --tls" : "");
    return flags;
}

/* Adds a step whose command only works under systemd. Otherwise the text stands alone. */
static inline void service_step(const struct finder *f, struct warning *w, const char *text, const char *host,
                                const char *command)
{
    if (f->facts->launcher == LAUNCHER_SYSTEMD) {
        step(w, text, host, "%s", command);
    } else {
        step(w, text, NULL, NULL);
    }
}

static inline void start_step(const struct finder *f, struct warning *w, const char *text,
                              const struct state_node *node)
{
    char own[sizeof w->steps->text], command[64] = "systemctl start lockstepd";

    if (f->facts->launcher == LAUNCHER_DEV) {
        (void)snprintf(own, sizeof own, "To start node %s, type %" PRIu64 " and Enter where the demo runs.",
                       node->name.text, node->id);
        text = own;
    } else if (f->facts->launcher == LAUNCHER_KUBERNETES) {
        (void)snprintf(own, sizeof own, "Find out why the pod %.*s does not run.", (int)strcspn(node->host, "."),
                       node->host);
        text = own;
    }
    if (node->place.pool_nodes != 0) {
        (void)snprintf(command, sizeof command, "systemctl start $(seq -f lockstepd@%%g %" PRIu32 ")",
                       node->place.pool_nodes);
    }
    service_step(f, w, text, node->host, command);
}

/* " of the group eu", " of shard blue", both, or "" if the cluster has one group. `group` NULL: the whole shard. */
struct of_group {
    char text[CONFIG_REGION_MAX + SHARD_NAME_MAX + 32];
};
static inline struct of_group of_group(const struct cluster_state *facts, const struct state_group *group)
{
    const char *name = group != NULL ? group->name : "";
    struct of_group of;

    (void)snprintf(of.text, sizeof of.text, "%s%s%s%s", name[0] != '\0' ? " of the group " : "", name,
                   facts->shard[0] != '\0' ? " of shard " : "", facts->shard);
    return of;
}

/* This node's name in a warning. With shards it is "Node 3.blue", since the warning is also read at other nodes. */
struct this_node {
    char text[sizeof(struct state_name) + 8];
};
static inline struct this_node this_node(const struct cluster_state *facts)
{
    struct this_node name = {"This node"};

    if (facts->shard[0] != '\0') {
        (void)snprintf(name.text, sizeof name.text, "Node %s", cluster_state_name(facts->id, facts->shard).text);
    }
    return name;
}

/* "12 s", "5 min", "3 h", "2 days" */
struct span {
    char text[24];
};
static inline struct span span_of(uint64_t s)
{
    const bool min = s >= 120, hours = s >= 7200, days = s >= 2 * DAY_S;
    struct span span;

    (void)snprintf(span.text, sizeof span.text, "%" PRIu64 " %s",
                   s / (days    ? DAY_S
                        : hours ? 3600
                        : min   ? 60
                                : 1),
                   days    ? "days"
                   : hours ? "h"
                   : min   ? "min"
                           : "s");
    return span;
}

/* True if there are shards. `lockstep recover` must not be advised then: the other shards' keys would be lost. */
static inline bool is_sharded(const struct cluster_state *facts)
{
    return facts->has_shards || facts->shard[0] != '\0';
}

static inline void recover_shard_step(struct warning *w)
{
    step(w, "Only if most of its nodes have lost their disks: see how to rebuild the shard.", NULL,
         "lockstep shard recover --help");
}

/* Adds the steps that replace `node` by a new node. `text` says when the operator should do so. */
void finder_replace_node(struct finder *f, const struct state_node *node, struct warning *w, const char *text);
/* True if the group has no leader while a node has a vote floor. Any member may then have an entry's only copy. */
bool finder_awaits_repair(const struct cluster_state *facts, const struct state_group *group);
/* True if finder_awaits_repair holds for some group. No advice may then remove a node. */
bool finder_needs_all_nodes(const struct cluster_state *facts);

bool finder_has_leaders(const struct cluster_state *facts);

void finder_check_domains(struct finder *f, const struct state_group *group);
void finder_check_entries(struct finder *f, const struct state_node *node, uint64_t troubles);
void finder_check_health(struct finder *f, const struct state_node *node);
void finder_check_indexes(struct finder *f, const struct state_node *node, uint64_t troubles);
void finder_check_memory(struct finder *f, const struct state_group *group);
/* Call this function after finder_check_memory. */
void finder_check_refusals(struct finder *f);
void finder_check_overbooking(struct finder *f);
/* Adds the step that raises maxmemory safely, as an alternative to the steps before. */
void finder_raise_maxmemory(const struct finder *f, struct warning *w);
void finder_check_repair(struct finder *f, const struct state_group *group);
void finder_check_stall(struct finder *f, const struct state_group *group);
/* Checks a node for damaged files. `node` must have recent metrics. */
void finder_check_damage(struct finder *f, const struct state_node *node);
/* `node` must have recent metrics here, too. `troubles` has bits of enum trouble. */
void finder_check_unfinished(struct finder *f, const struct state_node *node, uint64_t troubles);
void finder_check_invariants(struct finder *f);
void finder_check_exposure(struct finder *f);
void finder_check_backups(struct finder *f);
void finder_check_jobs(struct finder *f);
void finder_check_users(struct finder *f);
void finder_check_shards(struct finder *f);
/* Call this function after finder_check_shards. */
void finder_check_levels(struct finder *f);

#endif
