#include "cmd/lockstepd/control/balancer/status.h"

#include <stdio.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/util/json.h"

#define UNKNOWN UINT64_MAX /* written as null */

static void open_object(struct resp_buffer *out)
{
    json_separate(out);
    resp_buffer_append_text(out, "{");
}

static void put_number(struct resp_buffer *out, const char *name, uint64_t number)
{
    json_put_number(out, name, number > INT64_MAX ? UNKNOWN : number);
}

/* Replies with the text in `out`, and takes ownership of it. */
static void reply_with(struct resp_buffer *out, struct store_reply *reply)
{
    static const char no_memory[] = "ERR out of memory";

    if (out->failed) {
        reply->ops->error(reply, no_memory, sizeof no_memory - 1);
    } else {
        reply->ops->bulk(reply, out->data, out->len);
    }
    resp_buffer_fini(out);
}

static void put_slots(struct resp_buffer *out, const struct slot_set *slots)
{
    char text[SLOT_SET_TEXT_MAX];

    (void)slot_set_format(slots, text);
    put_number(out, "slots", slot_set_count(slots));
    json_put_text(out, "ranges", text);
}

static const char *group_of(const struct shards *shards)
{
    return group_name(shards_group(shards));
}

static void put_pair(struct resp_buffer *out, const struct shards *shards, unsigned source, unsigned target)
{
    const struct shard *from = shards_get(shards, source), *to = shards_get(shards, target);

    if (group_of(shards)[0] != '\0') {
        json_put_text(out, "group", group_of(shards));
    }
    json_put_text(out, "source", from != NULL ? from->name : "");
    json_put_text(out, "target", to != NULL ? to->name : "");
}

static void put_nodes(struct resp_buffer *out, const struct shard *shard)
{
    json_open_array(out, "nodes");
    for (const struct shard_member *m = shard->members; m < shard->members + shard->n_members; m++) {
        open_object(out);
        put_number(out, "id", m->id);
        json_put_name(out, "address");
        json_address(out, m->host, m->port);
        if (m->region[0] != '\0') {
            json_put_text(out, "region", m->region);
        }
        put_number(out, "redirect_port", m->redirect_port != 0 ? m->redirect_port : UNKNOWN);
        json_put_flag(out, "linked", m->is_linked);
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

enum shard_state { STATE_UP, STATE_JOINING, STATE_DOWN };
enum total { TOTAL_BYTES, TOTAL_LOAD, TOTAL_KEYS, TOTAL_MEMORY, TOTAL_MAXMEMORY, TOTAL_LEFTOVER_KEYS, TOTALS };

/* One group of a shard, or the whole shard. */
struct summary {
    enum shard_state state;
    uint64_t totals[TOTALS];
    /* For a whole shard, these fields are those of its first group. */
    uint64_t leader, shared_version;
    struct slot_set slots;
};

/* Summarizes one group of a shard. `job` is the balancer's job for that group, or NULL. */
static void summarize(const struct shards *shards, const struct job *job, unsigned number, struct summary *summary)
{
    const struct shard *shard = shards_get(shards, number);
    const struct polled_shard *s = job != NULL ? shard_poll_of(job->shard_poll, number) : NULL;

    if (s != NULL) {
        const uint64_t *numbers = s->report.numbers;
        *summary = (struct summary){.state = shard_poll_is_up(job->shard_poll, number) ? STATE_UP : STATE_JOINING,
                                    .totals = {s->bytes, s->load / REPORT_LOAD_SECONDS, numbers[REPORT_KEYS],
                                               numbers[REPORT_MEMORY], numbers[REPORT_MAXMEMORY],
                                               numbers[REPORT_LEFTOVER_KEYS]},
                                    .shared_version = numbers[REPORT_SHARED_VERSION],
                                    .slots = s->slots};
    } else {
        *summary = (struct summary){.state = job == NULL && shard->is_led ? STATE_UP : STATE_DOWN,
                                    .totals = {UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN},
                                    .shared_version = UNKNOWN};
    }
    summary->leader = shard->is_led ? shard->leader : UNKNOWN;
    for (unsigned slot = 0; s == NULL && slot < KEY_SLOTS; slot++) {
        if (shards_owner(shards, slot, NULL) == number) {
            slot_set_add(&summary->slots, slot);
        }
    }
}

static void add_summary(struct summary *sum, const struct summary *group)
{
    sum->state = group->state > sum->state ? group->state : sum->state;
    for (unsigned i = 0; i < TOTALS; i++) {
        const bool is_known = sum->totals[i] <= INT64_MAX && group->totals[i] <= INT64_MAX;
        sum->totals[i] = is_known ? sum->totals[i] + group->totals[i] : UNKNOWN;
    }
}

static void put_state(struct resp_buffer *out, const struct summary *summary)
{
    static const char *const states[] = {[STATE_UP] = "up", [STATE_JOINING] = "joining", [STATE_DOWN] = "down"};

    json_put_text(out, "state", states[summary->state]);
}

static void put_summary(struct resp_buffer *out, const struct summary *summary)
{
    static const char *const names[TOTALS] = {"bytes", "load", "keys", "memory", "maxmemory", "leftover_keys"};

    put_number(out, "leader", summary->leader);
    put_slots(out, &summary->slots);
    for (unsigned i = 0; i < TOTALS; i++) {
        put_number(out, names[i], summary->totals[i]);
    }
    put_number(out, "shared_version", summary->shared_version);
}

/* Writes the slots that this node's copy of the group owns, since without the balancer `ranges` are only hints. */
static void put_local_ranges(struct resp_buffer *out, const struct store *store)
{
    struct slot_set owned = {0};
    char text[SLOT_SET_TEXT_MAX];

    for (unsigned slot = 0; store_is_sharded(store) && slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        if (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN) {
            slot_set_add(&owned, slot);
        }
    }
    (void)slot_set_format(&owned, text);
    json_put_text(out, "local_ranges", text);
}

static void write_shard(const struct status_source *source, const struct shard *shard, struct resp_buffer *out)
{
    const struct shards *first = node_shards(source->node);
    const struct job *job = source->job;
    struct summary groups[CONFIG_GROUPS_MAX], sum;
    unsigned n = 0;

    for (const struct shards *at = first; at != NULL; at = shards_next(at), job = job != NULL ? job->next : NULL) {
        summarize(at, job, shard->number, &groups[n++]);
    }
    sum = groups[0];
    for (unsigned i = 1, n_merging = 0; i < n; i++) {
        struct summary part = groups[i];
        if (group_merges(node_group(source->node, i)) && n_merging++ > 0) {
            part.totals[TOTAL_KEYS] = 0; /* all regions have the same merged keys */
        }
        add_summary(&sum, &part);
    }
    open_object(out);
    json_put_text(out, "name", shard->name);
    put_number(out, "number", shard->number);
    put_state(out, &sum);
    json_put_flag(out, "draining", shard->is_draining);
    put_summary(out, &sum);
    put_nodes(out, shard);
    if (group_of(first)[0] != '\0') {
        json_open_array(out, "groups");
        for (unsigned i = 0; i < n; i++) {
            open_object(out);
            json_put_text(out, "name", group_name(node_group(source->node, i)));
            put_state(out, &groups[i]);
            put_summary(out, &groups[i]);
            if (source->job == NULL && shard->number == shards_own(first)) {
                put_local_ranges(out, group_store(node_group(source->node, i)));
            }
            resp_buffer_append_text(out, "}");
        }
        resp_buffer_append_text(out, "]");
    }
    resp_buffer_append_text(out, "}");
}

static void put_shards(struct resp_buffer *out, const struct status_source *source)
{
    const struct shards *shards = node_shards(source->node);

    json_open_array(out, "shards");
    for (unsigned number = 0; shards_are_on(shards) && number < STORE_SHARDS_MAX; number++) {
        if (shards_get(shards, number) != NULL) {
            write_shard(source, shards_get(shards, number), out);
        }
    }
    resp_buffer_append_text(out, "]");
}

static void put_together(struct resp_buffer *out, const struct shards *shards)
{
    const struct together *list = store_together(group_store(shards_group(shards)));

    json_open_array(out, "together");
    for (const struct together_prefix *p = list->prefixes; p < list->prefixes + list->n; p++) {
        const struct shards *of_group = shards_of(shards, node_group_of_key(shards_node(shards), arg_of(p->text)));
        const struct shard *owner =
            shards_are_on(shards) ? shards_get(shards, shards_owner(of_group, p->slot, NULL)) : NULL;
        open_object(out);
        json_put_text(out, "prefix", p->text);
        put_number(out, "slot", p->slot);
        json_put_text(out, "shard", owner != NULL ? owner->name : "");
        resp_buffer_append_text(out, "}");
    }
    resp_buffer_append_text(out, "]");
}

/* Returns about how many bytes of these moves are at their targets. */
static uint64_t put_moves(struct resp_buffer *out, const struct job *job)
{
    static const char *const stages[] = {[STORE_MOVE_SENDING] = "sending",
                                         [STORE_MOVE_FROZEN] = "frozen",
                                         [STORE_MOVE_GIVEN] = "given",
                                         [STORE_MOVE_ABORTED] = "aborted"};
    uint64_t arrived = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct polled_shard *s = shard_poll_of(job->shard_poll, number);
        const uint64_t stage = s != NULL ? s->report.numbers[REPORT_MOVE_STAGE] : STORE_MOVE_NONE;
        if (stage == STORE_MOVE_NONE || stage > STORE_MOVE_ABORTED) {
            continue;
        }
        const uint64_t bytes = s->report.numbers[REPORT_MOVE_BYTES], sent = s->report.numbers[REPORT_MOVE_BYTES_SENT];
        open_object(out);
        put_pair(out, job->shards, number, (unsigned)s->report.numbers[REPORT_MOVE_TARGET]);
        json_put_text(out, "stage", stages[stage]);
        put_number(out, "slots", s->report.numbers[REPORT_MOVE_SLOTS]);
        put_number(out, "bytes", bytes);
        put_number(out, "bytes_sent", sent);
        resp_buffer_append_text(out, "}");
        arrived += sent < bytes ? sent : bytes;
    }
    return arrived;
}

bool status_is_paused(const struct job *job)
{
    while (job != NULL && !job->is_paused) {
        job = job->next;
    }
    return job != NULL;
}

void status_name_group(const struct job *job, const char *message, char named[GOAL_MESSAGE_BYTES])
{
    const char *group = message[0] != '\0' ? group_of(job->shards) : "";
    const int len = group[0] != '\0' ? snprintf(named, GOAL_MESSAGE_BYTES, "group %s: ", group) : 0;

    (void)snprintf(named + len, GOAL_MESSAGE_BYTES - (size_t)len, "%s", message);
}

static void put_progress(struct resp_buffer *out, const struct status_source *source)
{
    struct plan_rest whole = {0}, rest = {0};
    uint64_t arrived = 0, left = UNKNOWN, seconds = UNKNOWN;
    bool is_known = source->job != NULL;

    json_open_array(out, "moves");
    for (const struct job *job = source->job; job != NULL; job = job->next) {
        arrived += put_moves(out, job);
        is_known = is_known && job->has_plan;
        whole = (struct plan_rest){whole.slots + job->whole.slots, whole.bytes + job->whole.bytes};
        rest = (struct plan_rest){rest.slots + job->rest.slots, rest.bytes + job->rest.bytes};
    }
    resp_buffer_append_text(out, "]");
    if (is_known) {
        left = rest.bytes > arrived ? rest.bytes - arrived : 0;
    }
    if (is_known && left < whole.bytes && !status_is_paused(source->job)) {
        const double seconds_so_far = (double)(source->now_ms - source->job->planned_ms) / 1000;
        seconds = (uint64_t)(seconds_so_far * (double)left / (double)(whole.bytes - left) + 0.5);
    }
    put_number(out, "slots_planned", is_known ? whole.slots : UNKNOWN);
    put_number(out, "slots_left", is_known ? rest.slots : UNKNOWN);
    put_number(out, "bytes_planned", is_known ? whole.bytes : UNKNOWN);
    put_number(out, "bytes_left", left);
    put_number(out, "seconds_left", seconds);
}

/* Writes the message of the first job that has one, preferably of a paused job. */
static void put_message(struct resp_buffer *out, const struct job *first)
{
    char message[GOAL_MESSAGE_BYTES] = "";

    for (const struct job *job = first; job != NULL && message[0] == '\0'; job = job->next) {
        if (job->is_paused || !status_is_paused(first)) {
            status_name_group(job, job->message, message);
        }
    }
    json_put_text(out, "message", message);
}

void status_write(const struct status_source *source, struct store_reply *reply)
{
    const struct shards *shards = node_shards(source->node);
    const struct goal *goal = source->goal;
    const bool is_active = goal_is_active(goal), is_paused = status_is_paused(source->job);
    struct resp_buffer text, *out = &text;

    resp_buffer_init(out);
    open_object(out);
    const bool has_shards = shards_are_on(shards) || shards_get(shards, 0) != NULL; /* or they are being turned on */
    if (source->is_unconfirmed || (source->job == NULL && has_shards)) {
        json_put_text(out, "state", "unknown");
        json_put_text(out, "goal", "");
        json_put_text(out, "outcome", "");
        json_put_text(out, "message", "shard " SHARD_FIRST_NAME " has no leader that answers");
        json_put_flag(out, "replayed", !group_awaits_replay(node_first_group(source->node)));
    } else {
        json_put_text(out, "state", !is_active ? "idle" : is_paused ? "paused" : "working");
        json_put_text(out, "goal", is_active ? goal_name(goal->kind) : "");
        json_put_text(out, "outcome", is_active || goal->kind == GOAL_NONE ? "" : goal_name(goal->kind));
        if (is_active && source->job != NULL) {
            put_message(out, source->job);
        } else {
            json_put_text(out, "message", goal->message);
        }
    }
    put_shards(out, source);
    put_together(out, shards);
    put_progress(out, source);
    resp_buffer_append_text(out, "}");
    reply_with(out, reply);
}

/* Writes the slots with the same source and target as slot `first`, and adds them to `written`. */
static void write_transfer(const struct job *job, const struct plan *plan, unsigned first, struct slot_set *written,
                           struct resp_buffer *out)
{
    const struct balance_input *input = &job->shard_poll->input;
    struct slot_set slots = {0};
    uint64_t bytes = 0, load = 0;

    for (unsigned slot = first; slot < KEY_SLOTS; slot++) {
        if (input->owner[slot] == input->owner[first] && plan->owner[slot] == plan->owner[first]) {
            slot_set_add(&slots, slot);
            slot_set_add(written, slot);
            bytes += input->bytes[slot];
            load += input->load[slot];
        }
    }
    open_object(out);
    put_pair(out, job->shards, input->owner[first], plan->owner[first]);
    put_slots(out, &slots);
    put_number(out, "bytes", bytes);
    put_number(out, "load", load / REPORT_LOAD_SECONDS);
    resp_buffer_append_text(out, "}");
}

static void write_transfers(const struct job *job, const struct plan *plan, struct resp_buffer *out)
{
    struct slot_set written = {0};

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (job->shard_poll->input.owner[slot] != plan->owner[slot] && !slot_set_has(&written, slot)) {
            write_transfer(job, plan, slot, &written, out);
        }
    }
}

/* Measure and imbalance are those of the most uneven group. */
void status_write_plan(const struct job *job, const struct plan *plans, struct store_reply *reply)
{
    static const char *const measures[] = {
        [PLAN_BY_SLOTS] = "slots", [PLAN_BY_MEMORY] = "memory", [PLAN_BY_LOAD] = "load"};
    const struct plan *plan = plans;
    struct resp_buffer text, *out = &text;

    for (unsigned i = 1; i < node_groups(job->node); i++) {
        plan = plans[i].imbalance_percent > plan->imbalance_percent ? &plans[i] : plan;
    }

    resp_buffer_init(out);
    open_object(out);
    json_put_text(out, "by", measures[plan->measure]);
    put_number(out, "imbalance_percent", plan->imbalance_percent);
    json_open_array(out, "moves");
    for (plan = plans; job != NULL; job = job->next) {
        write_transfers(job, plan++, out);
    }
    resp_buffer_append_text(out, "]");
    resp_buffer_append_text(out, "}");
    reply_with(out, reply);
}
