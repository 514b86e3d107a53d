/* Warnings of other shards: those that they report, and what only a node outside them can notice. */
#include "cmd/lockstepd/console/finder.h"
#include "cmd/lockstepd/console/health_report.h"

static struct warning *add_for(struct finder *f, const struct state_shard *shard, enum warning_severity severity,
                               const char *code)
{
    struct warning *w = add(f, severity, code, 0);

    memcpy(w->shard, shard->listed->name, sizeof w->shard);
    return w;
}

static void status_step(const struct finder *f, struct warning *w)
{
    step(w, "Ask the nodes directly.", NULL, "lockstep status %s", f->addresses);
}

static void start_member_step(const struct finder *f, struct warning *w, const struct state_shard *shard, unsigned i)
{
    const struct state_node node = cluster_state_member(shard, i);
    char text[120];

    (void)snprintf(text, sizeof text, "Start node %s, or repair its network.", node.name.text);
    start_step(f, w, text, &node);
}

static void warn_of_no_leader(struct finder *f, const struct state_shard *shard)
{
    const struct shard *listed = shard->listed;
    const char *group = shard->leaderless_group;
    struct warning *w = add_for(f, shard, shard->slots > 0 ? WARNING_CRITICAL : WARNING_NORMAL, "shard-down");
    unsigned linked = 0;

    for (unsigned i = 0; i < listed->n_members; i++) {
        linked += listed->members[i].is_linked;
        if (!listed->members[i].is_linked && shard->report == NULL && w->n_steps < WARNING_STEPS_MAX - 2) {
            start_member_step(f, w, shard, i);
        }
    }
    w->hurts = shard->slots > 0;
    title(w, "Shard %s has had no leader%s%s for %s.", listed->name, group[0] != '\0' ? " of the group " : "", group,
          span_of(shard->leaderless_s).text);
    explain(w, "This node reaches %u of its %u nodes. It owns %u slots, whose keys clients of this node can't use.",
            linked, listed->n_members, shard->slots);
    status_step(f, w);
    if (shard->report == NULL) {
        recover_shard_step(w);
    }
}

static bool reports_node(const struct state_shard *shard, uint64_t id)
{
    return health_report_has(shard->report, "node-down", id) || health_report_has(shard->report, "data-lost", id);
}

/* Warns of the shard's nodes that this node can't reach, unless the shard's own report already does. */
static void check_links(struct finder *f, const struct state_shard *shard)
{
    for (unsigned i = 0; i < shard->listed->n_members; i++) {
        const struct state_node node = cluster_state_member(shard, i);
        if (node.silent_s >= STATE_DOWN_S && !reports_node(shard, node.id)) {
            struct warning *w = add_for(f, shard, WARNING_NORMAL, "node-down");
            w->node = node.id;
            title(w, "Node %s does not answer.", node.name.text);
            explain(w, "This node has had no link to it for %s.", span_of(node.silent_s).text);
            start_member_step(f, w, shard, i);
        }
    }
}

static void check_shard(struct finder *f, const struct state_shard *shard)
{
    if (shard->leaderless_s >= STATE_DOWN_S) {
        warn_of_no_leader(f, shard);
        return;
    }
    check_links(f, shard);
    if (shard->unreported_s > 0) {
        struct warning *w = add_for(f, shard, WARNING_NORMAL, "shard-unknown");
        title(w, "The health of shard %s is not known.", shard->listed->name);
        explain(w, "It has sent no report for %s. Its nodes hang, or run a version before 0.4.0.",
                span_of(shard->unreported_s).text);
        status_step(f, w);
    }
}

/* Copies the shard's warnings. They are not critical if it lacks a leader only where it has no slots. */
static void copy_report(struct finder *f, const struct state_shard *shard)
{
    const bool is_unused = shard->leaderless_group != NULL && shard->slots == 0;
    struct health_report left = *shard->report;
    struct warning w;

    while (health_report_next(&left.warnings, &w)) {
        left.counts[w.severity]--;
        w.severity = is_unused ? WARNING_NORMAL : w.severity;
        w.hurts = w.hurts && !is_unused;
        memcpy(w.shard, shard->listed->name, sizeof w.shard);
        *add(f, w.severity, w.code, w.node) = w;
    }
    for (unsigned i = 0; i < WARNING_SEVERITIES; i++) {
        f->found->counts[i] += left.counts[i];
    }
}

static bool is_checked(const struct state_shard *shard)
{
    bool all = shard->report != NULL && shard->report->is_checked && shard->leaderless_group == NULL;

    for (unsigned i = 0; i < shard->listed->n_members; i++) {
        all = all && shard->listed->members[i].is_linked;
    }
    return all;
}

void finder_check_shards(struct finder *f)
{
    const struct state_shard *shards = f->facts->shards;

    for (unsigned i = 0; i < f->facts->n_shards; i++) {
        check_shard(f, &shards[i]);
        f->found->is_checked = f->found->is_checked && is_checked(&shards[i]);
    }
    for (unsigned i = 0; i < f->facts->n_shards; i++) {
        if (shards[i].report != NULL) {
            copy_report(f, &shards[i]);
        }
    }
}

void finder_check_levels(struct finder *f)
{
    struct state_levels all = cluster_state_levels(f->facts);

    for (unsigned i = 0; i < f->facts->n_shards; i++) {
        const struct health_report *report = f->facts->shards[i].report;
        const struct state_levels levels = report != NULL ? report->levels : (struct state_levels){0};
        all.used = levels.used < all.used ? levels.used : all.used;
        all.known = levels.known < all.known ? levels.known : all.known;
    }
    if (!f->found->is_checked || all.used >= all.known) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "upgrade", 0);
    w->shard[0] = '\0';
    title(w, "The upgrade is not finished.");
    explain(w, "All nodes understand feature level %u, but level %u is still in use, so new features are off.",
            all.known, all.used);
    step(w, "Raise the level. After that, no node can go back to the older version.", NULL, "lockstep upgrade %s",
         f->addresses);
}
