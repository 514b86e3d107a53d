#include "cmd/lockstepd/pool/overview.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/util/json.h"
#include "store/settings.h"

/* However short spare-after is, a new node gets this long to start. */
#define START_MS 20000u

static bool is_at(const struct pool_address *a, const struct config_member *b)
{
    return a->peer_port == b->peer_port && strcmp(a->host, b->host) == 0;
}

const struct pool_poll_report *pool_overview_claimant(const struct pool_overview *o,
                                                      const struct config_member *address)
{
    for (unsigned i = 0; o->poll.shards != NULL && i < STORE_SHARDS_MAX; i++) {
        const struct pool_poll_report *report = &o->poll.shards[i].report;
        bool claims = is_at(&report->arriving_address, address);
        for (unsigned k = 0; k < report->n; k++) {
            claims = claims || is_at(&report->members[k].address, address);
        }
        if (claims) {
            return report;
        }
    }
    return NULL;
}

void pool_overview_keep_arriving(struct pool_overview *o)
{
    for (struct roster_node *node = o->roster.nodes; node != NULL && node < o->roster.nodes + o->roster.n; node++) {
        const struct pool_poll_report *claimant = pool_overview_claimant(o, &node->address);
        if (claimant != NULL && is_at(&claimant->arriving_address, &node->address)) {
            node->seen_ms = uv_now(o->gate->loop);
        }
    }
}

/* True if the list of shards has this address in a shard without a fresh report, such as one without a leader. */
static bool is_listed(const struct pool_overview *o, const struct config_member *address)
{
    const struct shards *shards = node_shards(o->gate->node);
    bool is = false;

    for (unsigned i = 0; shards_are_on(shards) && i < STORE_SHARDS_MAX; i++) {
        const struct shard *shard = o->poll.shards[i].is_fresh ? NULL : shards_get(shards, i);
        for (unsigned k = 0; shard != NULL && k < shard->n_members; k++) {
            is = is || (shard->members[k].peer_port == address->peer_port &&
                        strcmp(shard->members[k].host, address->host) == 0);
        }
    }
    return is;
}

/* Ids are never used again, and an outdated leader has a lower next id. A cluster that is founded anew at the same
 * addresses has the same uuid, but another history. A node that no leader has reached yet has no history. */
enum pool_membership pool_overview_membership(const struct pool_overview *o, const struct pool_notice *notice)
{
    struct config_member address = {.peer_port = notice->address.peer_port};

    for (const struct pool_poll_shard *s = o->poll.shards; s < o->poll.shards + STORE_SHARDS_MAX; s++) {
        bool is_removed = s->is_fresh && notice->id < s->report.next_id;
        for (unsigned k = 0; k < s->report.n; k++) {
            is_removed = is_removed && s->report.members[k].id != notice->id;
        }
        if (s->report.n > 0 && (s->report.history == notice->history || notice->history == 0) &&
            memcmp(s->report.uuid, notice->uuid, sizeof notice->uuid) == 0) {
            return is_removed ? POOL_IS_REMOVED : POOL_MAY_BE_MEMBER;
        }
    }
    memcpy(address.host, notice->address.host, sizeof notice->address.host);
    return pool_overview_claimant(o, &address) != NULL || is_listed(o, &address) ||
                   forming_id_of(o->gate->first_group, &address) != 0
               ? POOL_MAY_BE_MEMBER
               : POOL_SHARD_IS_UNKNOWN;
}

/* --- The planner's input ------------------------------------------------------------------------------------------ */

static bool set_node(struct fleet *p, struct fleet_node *node, const struct pool_address *address,
                     const struct place *place)
{
    node->host = fleet_host(p, place);
    node->port = address->port;
    node->is_pooled = place->pool_nodes != 0;
    memcpy(node->region, address->region, sizeof node->region);
    return node->host < FLEET_HOSTS_MAX;
}

/* Returns the member's place. A new member has not recorded it yet, so the roster is the fallback. */
static const struct place *place_of_member(const struct pool_overview *o, const struct pool_poll_member *member)
{
    for (unsigned i = 0; member->place.pool_nodes == 0 && i < o->roster.n; i++) {
        if (is_at(&member->address, &o->roster.nodes[i].address)) {
            return &o->roster.nodes[i].notice.place;
        }
    }
    return &member->place;
}

static bool add_shard(const struct pool_overview *o, struct fleet *p, unsigned number)
{
    const struct config *config = o->gate->config;
    const struct pool_poll_report *r = &o->poll.shards[number].report;
    const uint64_t dead_ms = 1000 * max_u64(config->spare_after_s, config->spare_after_min_s);
    struct fleet_shard *s = &p->shards[number];
    bool ok = true;

    *s = (struct fleet_shard){.n = (unsigned)r->n,
                              .data_bytes = r->data_bytes,
                              .limit_bytes = r->limit_bytes,
                              .is_stale = r->n > 0 && !o->poll.shards[number].is_fresh,
                              .is_replacing = r->leaving != 0,
                              .leaving = r->leaving,
                              .arriving = r->arriving};
    for (unsigned i = 0; ok && i < r->n; i++) {
        const struct pool_poll_member *m = &r->members[i];
        const bool is_dead = m->down_ms >= max_u64(dead_ms, m->id == r->arriving ? START_MS : 0);
        s->members[i] = (struct fleet_node){.id = m->id,
                                            .state = is_dead          ? FLEET_DEAD
                                                     : m->down_ms > 0 ? FLEET_DOWN
                                                                      : FLEET_UP,
                                            .leads = m->id == r->leader};
        ok = set_node(p, &s->members[i], &m->address, place_of_member(o, m));
    }
    return ok;
}

static bool add_waiting(const struct pool_overview *o, struct fleet *p, const struct roster_node *node)
{
    struct fleet_node *added = &p->nodes[p->n_nodes++];

    *added = (struct fleet_node){.owner = node,
                                 .bytes = node->bytes,
                                 .is_taken = !node->is_checked || roster_problem(node)[0] != '\0' ||
                                             uv_now(o->gate->loop) < node->reserved_until_ms ||
                                             pool_overview_claimant(o, &node->address) != NULL ||
                                             is_listed(o, &node->address) ||
                                             forming_id_of(o->gate->first_group, &node->address) != 0};
    return set_node(p, added, &node->notice.address, &node->notice.place);
}

static bool mark_draining(const struct pool_overview *o, struct fleet *p)
{
    struct store_setting setting;
    bool ok = true;

    for (unsigned i = 0; ok && store_setting_at(group_store(o->gate->first_group), i, &setting); i++) {
        const size_t len = strlen(POOL_DRAINING_PREFIX);
        struct place place = {0};
        if (arg_begins_with(setting.name, arg_of(POOL_DRAINING_PREFIX)) &&
            arg_text((struct iovec){(char *)setting.name.iov_base + len, setting.name.iov_len - len}, place.host,
                     sizeof place.host)) {
            const unsigned host = fleet_host(p, &place);
            ok = host < FLEET_HOSTS_MAX;
            p->hosts[ok ? host : 0].is_draining = true;
        }
    }
    return ok;
}

struct fleet *pool_overview_fleet(const struct pool_overview *o)
{
    struct fleet *p = calloc(1, sizeof *p);
    bool ok = p != NULL;

    for (unsigned i = 0; ok && i < STORE_SHARDS_MAX; i++) {
        ok = add_shard(o, p, i);
    }
    for (unsigned i = 0; ok && i < o->roster.n; i++) {
        ok = add_waiting(o, p, &o->roster.nodes[i]);
    }
    if (!ok || !mark_draining(o, p)) {
        free(p);
        return NULL;
    }
    return p;
}

/* --- The reply ---------------------------------------------------------------------------------------------------- */

static void write_field(struct resp_buffer *out, const char *before, const char *name, const char *text)
{
    buffer_printf(out, "%s\"%s\":", before, name);
    json_bytes(out, arg_of(text));
}

static void write_host(const struct fleet *p, unsigned host, struct resp_buffer *out)
{
    unsigned n_members = 0, n_down = 0, n_leaders = 0, n_free = 0, n_refused = 0;
    const char *region = "", *problem = "";

    for (const struct fleet_shard *s = p->shards; s < p->shards + STORE_SHARDS_MAX; s++) {
        for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
            n_members += m->host == host;
            n_down += m->host == host && m->state != FLEET_UP;
            n_leaders += m->host == host && m->leads && !s->is_stale;
            region = m->host == host ? m->region : region;
        }
    }
    for (const struct fleet_node *node = p->nodes; node < p->nodes + p->n_nodes; node++) {
        const bool is_refused = node->host == host && roster_problem(node->owner)[0] != '\0';
        n_free += node->host == host && !node->is_taken;
        n_refused += is_refused;
        problem = is_refused ? roster_problem(node->owner) : problem;
        region = node->host == host ? node->region : region;
    }
    write_field(out, host > 0 ? ",{" : "{", "name", p->hosts[host].place.host);
    write_field(out, ",", "zone", p->hosts[host].place.zone);
    write_field(out, ",", "region", region);
    buffer_printf(out, ",\"draining\":%s,\"members\":%u,\"down\":%u,\"leaders\":%u,\"free\":%u,\"refused\":%u",
                  p->hosts[host].is_draining ? "true" : "false", n_members, n_down, n_leaders, n_free, n_refused);
    write_field(out, ",", "problem", problem);
    buffer_printf(out, "}");
}

static const char *host_of(const struct fleet *p, const struct fleet_shard *s, uint64_t id)
{
    const char *host = "";

    for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
        host = m->id == id ? p->hosts[m->host].place.host : host;
    }
    return host;
}

static void write_shards(const struct pool_overview *o, const struct fleet *p, struct resp_buffer *out)
{
    const char *comma = "";
    struct forming forming;

    buffer_printf(out, ",\"moves\":[");
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        const struct fleet_shard *s = &p->shards[i];
        if (s->is_replacing && pool_poll_shard_name(&o->poll, i) != NULL) {
            buffer_printf(out, "%s{\"shard\":\"%s\",\"node\":%" PRIu64, comma, pool_poll_shard_name(&o->poll, i),
                          s->leaving);
            write_field(out, ",", "from", host_of(p, s, s->leaving));
            write_field(out, ",", "to", host_of(p, s, s->arriving));
            buffer_printf(out, "}");
            comma = ",";
        }
    }
    buffer_printf(out, "],\"silent\":[");
    comma = "";
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        if (pool_poll_shard_name(&o->poll, i) != NULL && !o->poll.shards[i].is_fresh) {
            buffer_printf(out, "%s\"%s\"", comma, pool_poll_shard_name(&o->poll, i));
            comma = ",";
        }
    }
    buffer_printf(out, "],\"forming\":[");
    if (forming_read(o->gate->first_group, &forming)) {
        json_bytes(out, arg_of(forming.name));
    }
    buffer_printf(out, "]");
}

void pool_overview_write(const struct pool_overview *o, const struct fleet *p, struct resp_buffer *out)
{
    buffer_printf(out, "{\"hosts\":[");
    for (unsigned i = 0; i < p->n_hosts; i++) {
        write_host(p, i, out);
    }
    buffer_printf(out, "]");
    write_shards(o, p, out);
    write_field(out, ",", "waits", o->waits);
    buffer_printf(out, "}");
}
