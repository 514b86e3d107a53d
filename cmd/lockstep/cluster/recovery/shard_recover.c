#include "cmd/lockstep/cluster/recovery/shard_recover.h"

#include <stdio.h>

#include "base/error.h"
#include "base/levels.h"
#include "base/text.h"
#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_succession.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/recovery/shard_copy.h"
#include "cmd/lockstep/cluster/recovery/shard_origins.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/files/restore/restore_merge.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/question.h"
#include "consensus/members/feature_level.h"
#include "store/settings.h"

#define RANGES_SHOWN 60 /* bytes */

struct recovery {
    struct shard_recover_options *options;
    struct lost_shard lost;
    struct new_cluster nodes;
    unsigned self; /* this node's index in `nodes` */
    struct new_cluster_group groups[NEW_CLUSTER_GROUPS_MAX];
    struct shard_copy copies[NEW_CLUSTER_GROUPS_MAX];
    unsigned n;
    bool keeps_origins;
    FILE *out; /* with --json only the object goes to standard output */
};

/* --- The new nodes and groups ------------------------------------------------------------------------------------- */

static bool has_region(const struct new_cluster *nodes, const char *region)
{
    bool has = false;

    for (unsigned i = 0; i < nodes->n_nodes; i++) {
        has = has || strcmp(region_of(nodes->nodes[i].address), region) == 0;
    }
    return has;
}

static bool choose_nodes(struct recovery *r)
{
    const struct new_cluster *old = &r->lost.members;
    struct new_cluster *nodes = &r->nodes;

    if (nodes->n_nodes == 0) {
        *nodes = *old;
    }
    nodes->id = r->options->id;
    nodes->votes_alone = true;
    r->self = nodes->n_nodes;
    for (unsigned i = 0; i < nodes->n_nodes; i++) {
        r->self = nodes->nodes[i].id == nodes->id ? i : r->self;
        if (!has_region(old, region_of(nodes->nodes[i].address)) ||
            strlen(nodes->nodes[i].client.host) > SHARD_HOST_MAX) {
            return FAIL(r->lost.error,
                        "--nodes: node %" PRIu64 " is in none of the shard's regions, or its host name is too long",
                        nodes->nodes[i].id);
        }
    }
    return r->self < nodes->n_nodes || r->options->dry_run ||
           FAIL(r->lost.error, "node %" PRIu64 ".%s is not a member: name all new members with --nodes", nodes->id,
                r->lost.row.name);
}

/* Chooses the uuid of group `i`. Groups of the same name must hash keys alike in all shards, so they share the first
 * half of their uuids. */
static bool choose_uuid(struct recovery *r, unsigned i)
{
    uint8_t *uuid = r->groups[i].uuid, drawn[16];
    struct new_cluster model;

    if (!new_group_uuid(drawn) ||
        !new_cluster_uuid(&model, i == 0 ? r->lost.row.uuid : r->lost.status.groups[i].cluster)) {
        return FAIL(r->lost.error, "no uuid can be made");
    }
    if (r->lost.number != 0) {
        shard_uuid_make(model.uuid, 0, model.uuid);
    }
    memcpy(uuid, drawn, sizeof drawn);
    memcpy(uuid, model.uuid, i == 0 || r->lost.number != 0 ? SHARD_KEPT_BYTES : SHARD_CLUSTER_BYTES);
    if (store_is_merge_group(r->groups[i].name)) { /* all merge groups of this shard share these new bytes */
        memcpy(uuid + SHARD_CLUSTER_BYTES, r->groups[0].uuid + SHARD_KEPT_BYTES,
               MERGE_UUID_SHARED - SHARD_CLUSTER_BYTES);
    }
    return true;
}

/* Copies from a surviving shard the group's home, its feature level, and the timeouts that no backup provides. */
static void choose_settings(struct recovery *r, unsigned i)
{
    const struct node_status *model = &r->lost.status;
    struct new_cluster_group *group = &r->groups[i];
    const uint64_t timeout_ms = i == 0 ? model->election_timeout_ms : model->groups[i].election_timeout_ms;
    const uint32_t level = model->feature_level <= LEVEL_RECOVERY     ? LEVEL_RECOVERY
                           : model->feature_level < feature_level_max ? (uint32_t)model->feature_level
                                                                      : feature_level_max;

    r->nodes.election_timeout_ms = group->dataset.meta.configuration_len == 0 ? (uint32_t)timeout_ms : 0;
    new_cluster_settings(&r->nodes, &group->dataset);
    group->settings = r->nodes.settings;
    group->settings.history = r->copies[i].history;
    group->settings.rho_ppm = r->groups[0].settings.rho_ppm;
    if (group->settings.feature_level < level) {
        group->settings.feature_level = level;
    }
    if (model->n_groups > 0) {
        const struct node_group *like = &model->groups[i];
        struct placement *placement = &group->settings.placement;
        *placement =
            (struct placement){.survives_region = like->survives_region, .reads_everywhere = like->reads_everywhere};
        (void)snprintf(placement->home, sizeof placement->home, "%s",
                       has_region(&r->nodes, like->home) ? like->home : region_of(r->nodes.nodes[0].address));
    }
}

static bool load(struct recovery *r)
{
    const struct node_status *model = &r->lost.status;

    r->n = model->n_groups > 0 ? model->n_groups : 1;
    for (unsigned i = 0; i < r->n; i++) {
        if (model->n_groups > 0) {
            memcpy(r->groups[i].name, model->groups[i].name, sizeof r->groups[i].name);
        }
        r->copies[i] =
            (struct shard_copy){.from = r->options->from, .group = &r->groups[i], .first = i > 0 ? r->copies : NULL};
        if (!choose_uuid(r, i) || !shard_copy_load(&r->copies[i], &r->lost)) {
            return false;
        }
        choose_settings(r, i);
    }
    return true;
}

static void format_row(const struct recovery *r, char row[STORE_SETTING_VALUE_MAX])
{
    const struct listed_shard *old = &r->lost.row;
    char uuid[33];

    hex_format(uuid, r->groups[0].uuid, sizeof r->groups[0].uuid);
    size_t len =
        (size_t)snprintf(row, STORE_SETTING_VALUE_MAX, SHARD_ROW_FORMAT, uuid, old->name, old->since, old->is_draining);
    for (unsigned i = 0; i < r->nodes.n_nodes; i++) {
        const struct address *client = &r->nodes.nodes[i].client;
        const char *region = region_of(r->nodes.nodes[i].address);
        len += (size_t)snprintf(row + len, STORE_SETTING_VALUE_MAX - len, SHARD_MEMBER_FORMAT "%s%s",
                                r->nodes.nodes[i].id, client->host, client->port, r->nodes.nodes[i].peer_port, 0u,
                                region[0] != '\0' ? "," : "", region);
    }
}

/* Updates the shard list, then writes the directory, so the cluster expects any complete one. May be repeated. */
static bool write_shard(struct recovery *r)
{
    struct lost_shard *lost = &r->lost;
    struct target_dir *to = &r->options->to;
    char row[STORE_SETTING_VALUE_MAX];

    if (!target_dir_make(to, lost->error)) {
        return false;
    }
    format_row(r, row);
    r->nodes.made_ms = wall_ms();
    for (unsigned i = 0; i < r->n; i++) {
        const struct shard_succession s = {lost->number, i == 0 ? lost->list : NULL, row, r->nodes.made_ms};
        if (!shard_succession_begin(r->groups[i].dataset.store, &s)) {
            return FAIL(lost->error, "users and options leave no room for the list of shards");
        }
    }
    r->keeps_origins = shard_origins_keep(lost, r->groups, r->n);
    if (!restore_merge_origins(&r->nodes, r->groups, r->n, lost->error)) {
        return false;
    }
    if (lost->number != 0) {
        fputs("shard " SHARD_FIRST_NAME " admits the new nodes\n", stderr);
        if (!lost_shard_replace(lost, row, r->options->wait_s)) {
            return false;
        }
    }
    fprintf(stderr, "writing %s\n", to->path);
    return new_cluster_write_groups(&r->nodes, r->groups, r->n, to, lost->error);
}

/* --- The operator ------------------------------------------------------------------------------------------------- */

static void print_slots(FILE *out, const struct slot_set *slots, const char *fate)
{
    static char text[SLOT_SET_TEXT_MAX];
    const size_t len = slot_set_format(slots, text);

    if (len > 0) {
        fprintf(out, "  %u slots (%.*s%s) %s\n", slot_set_count(slots), RANGES_SHOWN, text,
                len > RANGES_SHOWN ? "..." : "", fate);
    }
}

static void explain(const struct recovery *r)
{
    char when[40], kept[80];

    for (const struct shard_copy *c = r->copies; c < r->copies + r->n; c++) {
        const char *group = c->group->name;
        point_format_time(when, c->time_ms);
        fprintf(r->out, "Shard %s%s%s begins again %s%s.\n", r->lost.row.name, group[0] != '\0' ? ", group " : "",
                group, c->time_ms != 0 ? "with a copy that ends at " : "without data", c->time_ms != 0 ? when : "");
        point_print_loss(r->out, &c->group->dataset);
        (void)snprintf(kept, sizeof kept, "keep %" PRIu64 " keys. LATER WRITES TO THEM ARE LOST.", c->keys);
        print_slots(r->out, &c->kept, kept);
        print_slots(r->out, &c->missing, "have no copy. THEIR KEYS ARE LOST.");
        print_slots(r->out, &c->moved, "of the copy belong to other shards, and stay there.");
    }
    fputs("Slots that were being moved go to the shard with their newest complete copy.\n"
          "Other shards keep their keys. Users, options and functions stay as they have them.\n",
          r->out);
    if (r->lost.number == 0) {
        fputs("All shards get the search indexes of the copy. Repeat any later FT.CREATE and FT.DROPINDEX.\n", r->out);
    }
    for (size_t i = 0; i < json_array_size(r->lost.down); i++) {
        fprintf(r->out, "Shard %s is down, too. Shard %s serves only when that one runs, or is recovered.\n",
                json_string_value(json_array_get(r->lost.down, i)), r->lost.row.name);
    }
    (void)fflush(r->out);
}

static bool confirm(struct recovery *r)
{
    fputs("Old nodes that still run may serve their clients, and what those write is lost, too.\n"
          "Are all old nodes of the shard stopped? Type yes to continue: ",
          r->out);
    return question_is_confirmed(r->out) || FAIL(r->lost.error, "nothing was changed");
}

static void print_start(const struct recovery *r, unsigned i, const char *dir)
{
    fprintf(r->out, "  lockstepd --id %" PRIu64 " --dir %s --bind %s --port %u --peer-port %u\n", r->nodes.nodes[i].id,
            dir, r->nodes.nodes[i].client.host, r->nodes.nodes[i].client.port, r->nodes.nodes[i].peer_port);
}

static void advise(const struct recovery *r)
{
    char address[ADDRESS_TEXT_MAX];

    address_format(address, &r->nodes.nodes[r->self].client);
    fputs("Start this node with its usual options:\n", r->out);
    print_start(r, r->self, r->options->to.path);
    if (r->nodes.n_nodes > 1) {
        fputs("Then make the data directory of each other node on its host, and start it likewise:\n", r->out);
    }
    for (unsigned i = 0; i < r->nodes.n_nodes; i++) {
        if (i != r->self) {
            fprintf(r->out, "  lockstep shard recover %s --join %s --id %" PRIu64 " --to DATADIR --set-aside\n",
                    r->lost.row.name, address, r->nodes.nodes[i].id);
            print_start(r, i, "DATADIR");
        }
    }
    fputs("When they all have the data, the shard serves, and `lockstep shard status` shows it up.\n", r->out);
    for (unsigned i = 0; i < r->n; i++) {
        if (store_is_merge_group(r->groups[i].name)) {
            if (!r->keeps_origins) {
                fputs(
                    "Merged keys were being moved, or another shard is down. So their slots can move again only after\n"
                    "`lockstep region recover`.\n",
                    r->out);
            }
            fputs("Then run `lockstep region thaw`, which lists the frozen shares of bounded counters.\n", r->out);
            break;
        }
    }
}

static json_t *json_slots(const struct slot_set *slots)
{
    static char text[SLOT_SET_TEXT_MAX];

    return json_stringn(text, slot_set_format(slots, text));
}

static void print_json(const struct recovery *r)
{
    json_t *groups = json_array();

    for (const struct shard_copy *c = r->copies; c < r->copies + r->n; c++) {
        (void)json_array_append_new(groups, json_pack("{s:s, s:I, s:I, s:o, s:o, s:o}", "name", c->group->name,
                                                      "time_ms", (json_int_t)c->time_ms, "keys", (json_int_t)c->keys,
                                                      "kept", json_slots(&c->kept), "missing", json_slots(&c->missing),
                                                      "moved", json_slots(&c->moved)));
    }
    json_print(json_pack("{s:s, s:b, s:O, s:o}", "shard", r->lost.row.name, "written", !r->options->dry_run, "down",
                         r->lost.down, "groups", groups));
}

static bool run(struct recovery *r)
{
    const struct shard_recover_options *o = r->options;

    if ((!o->dry_run && !target_dir_prepare(&o->to, r->lost.error)) || !lost_shard_find(&r->lost, o->seeds, o->name)) {
        return false;
    }
    if (r->lost.running != 0 && !o->dry_run) {
        return FAIL(r->lost.error, "node %" PRIu64 ".%s still runs: stop it. Its data directory may be the best --from",
                    r->lost.running, o->name);
    }
    if (!choose_nodes(r) || !load(r)) {
        return false;
    }
    explain(r);
    if (!o->dry_run) {
        if ((!o->yes && !confirm(r)) || !write_shard(r)) {
            return false;
        }
        advise(r);
    }
    if (o->json) {
        print_json(r);
    }
    return true;
}

int shard_recover(struct shard_recover_options *o)
{
    static struct recovery r; /* too large for the stack */

    if ((o->from != NULL) == o->empty || (o->from != NULL && o->from[0] == '\0') ||
        (!o->dry_run && (o->to.path == NULL || o->id == 0))) {
        fputs("lockstep shard: recover needs either --from or --empty, and --to and --id (lockstep shard --help)\n",
              stderr);
        return EXIT_USAGE;
    }
    r.options = o;
    r.out = o->json ? stderr : stdout;
    if (o->nodes != NULL && !new_cluster_nodes(&r.nodes, o->nodes)) {
        return EXIT_USAGE;
    }
    const bool ok = run(&r);
    if (!ok) {
        fprintf(stderr, "lockstep shard: %s\n", r.lost.error);
    }
    for (unsigned i = 0; i < r.n; i++) {
        dataset_fini(&r.groups[i].dataset);
    }
    lost_shard_fini(&r.lost);
    return ok ? EXIT_OK : EXIT_FAILED;
}
