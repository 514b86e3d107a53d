#include "cmd/lockstepd/control/regions/renewal.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/files/new_group.h"
#include "cmd/files/point.h"
#include "cmd/files/shard_succession.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/control/regions/inheritance.h"
#include "cmd/lockstepd/node/groups/lost/placeholder.h"
#include "cmd/lockstepd/control/regions/endings.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/uuid.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "consensus/members/region.h"
#include "consensus/wal/slots.h"
#include "store/merge.h"

#define PATH_BYTES 4300u
/* The index of an added group's first snapshot. Followers without entries don't get one that ends with entry 1. */
#define FIRST_INDEX 8u
#define MEMBERS_BYTES_MAX 65536u /* the largest configuration entry */
/* Each node gets a time slot of this length to restart automatically. It restarts early enough for the others to
 * notice. */
#define RESTART_SLOT_MS 6000u
#define RESTART_WINDOW_MS 2000u

static const char order_name[] = "renewal";
static const char first_line[] = "lockstep-renewal 1\n";
static const char last_line[] = "end\n";

/* --- The order ---------------------------------------------------------------------------------------------------- */

/* True if this node has applied every write that other groups had acknowledged when group `i` was retired here. Only
 * then does it know which prefixes they have handed over to the group, or opened. Other lost groups have nothing
 * newer. */
static bool knows_prefixes(struct node *node, unsigned i)
{
    const uint64_t since_us = group_retired_us(node_group(node, i));

    for (unsigned k = 0; k < node_groups(node); k++) {
        struct group *group = node_group(node, k);
        if (!group_is_retired(group) && replica_fresh_us(group_replica(group)) < since_us &&
            !addition_is_orphaned(node, k)) {
            return false;
        }
    }
    return true;
}

/* Returns the name of an added group of which this node has no copy, or NULL if there is none. A lost group may have
 * given a prefix to that group, so both groups would have the prefix if this node began the new one now. If the first
 * group is lost, nobody can get a copy before it has been replaced. Merge groups don't count: they all have the same
 * prefixes. */
static const char *find_missing(struct node *node, struct addition *missing)
{
    if (group_is_retired(node_first_group(node))) {
        return NULL;
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        if (addition_is_awaited(node, i) && !store_is_merge_group(group_name(node_group(node, i)))) {
            return group_name(node_group(node, i));
        }
    }
    struct addition all[CONFIG_GROUPS_MAX];
    for (unsigned i = additions_missing(node, all); i > 0; i--) {
        if (!store_is_merge_group(all[i - 1].name)) {
            *missing = all[i - 1];
            return missing->name;
        }
    }
    return NULL;
}

/* Returns why this node, whose copy was chosen, can't begin the new group yet. */
static const char *why_source_waits(struct node *node, const struct successor *s)
{
    static char text[160]; /* valid until the next call */
    struct addition missing;
    const char *name = find_missing(node, &missing);

    if (name != NULL) {
        (void)snprintf(text, sizeof text,
                       "this node has no copy of the added group %s. First run `lockstep group add %s REGION`", name,
                       name);
        return text;
    }
    return s->is_agreed ? "this node catches up with the other groups first"
                        : "the other groups have to know of it first";
}

/* Returns the first group whose copy can be replaced now, or node_groups() if there is none. */
static unsigned next_group(struct node *node, struct successor *s, const char **waits)
{
    const unsigned n = node_groups(node);
    const uint64_t self = node_config(node)->id;
    struct addition missing;

    *waits = NULL;
    for (unsigned i = 0; i < n; i++) {
        if (!group_is_retired(node_group(node, i)) || !successor_find(node, i, s) || s->has_ended) {
            continue;
        }
        const bool can_begin = addition_is_awaited(node, i) ||
                               (s->is_agreed && knows_prefixes(node, i) && find_missing(node, &missing) == NULL);
        if (s->source != 0 && (s->source == self ? can_begin : s->runs)) {
            return i;
        }
        *waits = s->source == 0      ? "it is not decided yet with which copy the new group begins"
                 : s->source != self ? "the new group does not run yet"
                                     : why_source_waits(node, s);
    }
    return n;
}

/* The text of the file, while it is written. It has an order for each group. */
struct order {
    FILE *file;
    char *text;
    size_t len;
};

/* Returns false if out of memory. */
static bool order_open(struct order *o)
{
    *o = (struct order){.text = NULL};
    o->file = open_memstream(&o->text, &o->len);
    return o->file != NULL;
}

/* `copy` is the number of the new copy on this node. */
static void order_begin(struct order *o, const char *name, const struct successor *s, bool is_source, unsigned copy)
{
    char uuid[UUID_TEXT_BYTES];

    uuid_format(s->uuid, uuid);
    (void)fprintf(o->file, "%sgroup %s\nuuid %s\nhome %s\nsource %s\ncopy %u\n", first_line, name, uuid, s->home,
                  is_source ? "yes" : "no", copy);
}

/* Writes the order to disk. Returns false on failure, with errno set. */
static bool order_store(struct order *o, struct node *node)
{
    const bool ok = fclose(o->file) == 0 && small_file_write(node_config(node)->dir, order_name, o->text);
    free(o->text);
    return ok;
}

/* Writes the members of the first group, as a configuration entry. */
static void write_members(FILE *file, struct node *node)
{
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    const struct config *config = node_config(node);
    struct replica_info info;

    replica_info(group_replica(node_first_group(node)), &info);
    const struct configuration_settings settings = {.election_timeout_ms = config->election_timeout_ms,
                                                    .heartbeat_ms = config->heartbeat_ms,
                                                    .rho_ppm = config->clock_rate_error_ppm,
                                                    .feature_level = info.feature_level,
                                                    .next_id = info.next_id,
                                                    .placement = info.placement};
    for (unsigned i = 0; i < info.n_servers; i++) {
        servers[i] = (struct configuration_server){info.servers[i].id, info.servers[i].address, false};
    }
    const size_t len = configuration_bytes(servers, info.n_servers, &settings);
    unsigned char *bytes = malloc(len + 1);
    if (bytes == NULL) {
        return; /* the next start will report that the members are missing */
    }
    configuration_encode(servers, info.n_servers, &settings, bytes);
    (void)fprintf(file, "members %zu ", len);
    for (size_t i = 0; i < len; i++) {
        (void)fprintf(file, "%02x", bytes[i]);
    }
    (void)fprintf(file, "\n");
    free(bytes);
}

static bool write_order(struct node *node, unsigned i, const struct successor *s, unsigned copy)
{
    const bool is_source = s->source == node_config(node)->id;
    struct order o;

    if (!order_open(&o)) {
        return false;
    }
    order_begin(&o, group_name(node_group(node, i)), s, is_source, copy);
    if (is_source && addition_is_awaited(node, i)) {
        write_members(o.file, node);
        inheritance_write_parts(o.file, node, group_name(node_group(node, i)));
    } else if (is_source) {
        inheritance_write(o.file, node, i);
    }
    (void)fputs(last_line, o.file);
    return order_store(&o, node);
}

/* --- Groups that were added --------------------------------------------------------------------------------------- */

static void write_addition(struct order *o, struct node *node, const struct addition *a)
{
    const bool is_source = a->source == node_config(node)->id;
    struct successor s = {.source = 0};

    memcpy(s.uuid, a->uuid, sizeof s.uuid);
    memcpy(s.home, a->home, sizeof s.home);
    order_begin(o, a->name, &s, is_source, 1);
    if (is_source) {
        write_members(o->file, node);
        inheritance_write_parts(o->file, node, a->name);
    }
    (void)fputs(last_line, o->file);
    node_log(node, LOG_LEVEL_WARNING, "%s: restarting, since this group was added to the cluster", a->name);
}

static bool is_connected(struct node *node, uint64_t id)
{
    struct replica_info info;
    bool is = false;

    replica_info(group_replica(node_first_group(node)), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        is = is || (info.servers[i].id == id && info.peers[i].connected);
    }
    return is;
}

/* True for a merge group, and for the group of a region whose merge group is missing, too. */
static bool is_added_jointly(const struct addition *a, const struct addition *missing, unsigned n)
{
    bool is = store_is_merge_group(a->name);

    for (unsigned i = 0; i < n && !is; i++) {
        is = region_has_merge_group(a->name, missing[i].name);
    }
    return is;
}

/* True if it is too early to join. Groups for which is_added_jointly holds should all arrive with one restart. So a
 * node joins none of them while another one is about to run. */
static bool is_early(struct node *node, const struct addition *missing, unsigned n)
{
    bool is = false;

    for (const struct addition *a = missing; a < missing + n; a++) {
        if (a->source == node_config(node)->id || (a->runs && !is_added_jointly(a, missing, n))) {
            return false;
        }
        is = is || (!a->runs && is_added_jointly(a, missing, n) && is_connected(node, a->source));
    }
    return is;
}

/* One restart brings all groups that this node can begin or follow now. */
static enum renewal_begun begin_additions(struct node *node, const char **waits)
{
    struct addition missing[CONFIG_GROUPS_MAX];
    const unsigned n = additions_missing(node, missing);
    const bool waits_for_more = is_early(node, missing, n);
    struct order o = {.file = NULL};

    for (const struct addition *a = missing; a < missing + n && !waits_for_more; a++) {
        if (a->runs || a->source == node_config(node)->id) {
            if (o.file == NULL && !order_open(&o)) {
                return RENEWAL_IO;
            }
            write_addition(&o, node, a);
        }
    }
    if (o.file == NULL) {
        *waits = n > 0 ? "the new group does not run yet" : *waits;
        return RENEWAL_NOTHING;
    }
    return order_store(&o, node) ? RENEWAL_RESTART : RENEWAL_IO;
}

enum renewal_begun renewal_begin(struct node *node, const char **waits)
{
    struct successor s = {.source = 0};
    const unsigned i = next_group(node, &s, waits), ended = ending_find(node);

    if (i == node_groups(node) && ended < node_groups(node)) {
        return ending_drop(node, ended) ? RENEWAL_RESTART : RENEWAL_IO;
    }
    if (i == node_groups(node)) {
        return begin_additions(node, waits);
    }
    if (!write_order(node, i, &s, 1)) {
        return RENEWAL_IO;
    }
    node_log(node, LOG_LEVEL_WARNING, "%s: restarting, to replace this node's copy of the lost group",
             group_name(node_group(node, i)));
    return RENEWAL_RESTART;
}

bool renewal_begin_copy(struct node *node, unsigned i, unsigned copy)
{
    struct successor same = {.source = 0};

    memcpy(same.uuid, group_uuid(node_group(node, i)), sizeof same.uuid);
    (void)snprintf(same.home, sizeof same.home, "%s", group_name(node_group(node, i)));
    if (!write_order(node, i, &same, copy)) {
        return false;
    }
    node_log(node, LOG_LEVEL_WARNING, "%s: restarting with copy %u, which is empty", group_name(node_group(node, i)),
             copy);
    return true;
}

/* True if this node votes in a group that still exists. */
static bool has_votes(struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (!group_is_retired(group) && replica_is_voter(group_replica(group))) {
            return true;
        }
    }
    return false;
}

/* True if this node may restart now. A region's nodes restart one at a time, and only while another one is up, so that
 * its clients always have a node. */
static bool is_restart_slot(struct node *node)
{
    struct group *first = node_first_group(node);
    struct env *env = group_env(first);
    struct replica_info info;
    const char *region = "";
    unsigned n = 0, position = 0, others = 0;

    replica_info(group_replica(first), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        region = info.servers[i].id == info.id ? region_of(info.servers[i].address) : region;
    }
    for (unsigned i = 0; i < info.n_servers; i++) {
        const bool is_near = strcmp(region_of(info.servers[i].address), region) == 0;
        const bool is_self = info.servers[i].id == info.id;
        position = is_self ? n : position;
        n += is_near;
        others += is_near && !is_self && info.peers[i].connected;
    }
    const uint64_t wall_ms = env->ops->wall_ms(env);
    return n <= 1 ||
           (others > 0 && wall_ms / RESTART_SLOT_MS % n == position && wall_ms % RESTART_SLOT_MS < RESTART_WINDOW_MS);
}

/* True if this node only joins the next new group, and is not its source. Creating a group may fail, and the node would
 * then restart again and again, so that needs an operator. */
static bool only_follows(struct node *node)
{
    const uint64_t self = node_config(node)->id;
    struct successor s = {.source = 0};
    struct addition missing[CONFIG_GROUPS_MAX];
    const char *waits;

    if (next_group(node, &s, &waits) < node_groups(node)) {
        return s.source != self;
    }
    if (ending_find(node) < node_groups(node)) {
        return true;
    }
    const unsigned n = additions_missing(node, missing);
    for (unsigned i = 0; i < n; i++) {
        if (missing[i].source == self) {
            return false;
        }
    }
    return n > 0;
}

bool renewal_needs_nobody(struct node *node)
{
    return !has_votes(node) && is_restart_slot(node) && only_follows(node);
}

/* --- At the start ------------------------------------------------------------------------------------------------- */

struct renewal {
    struct node_dir *dir;
    struct log *log;
    uint64_t id; /* this node's id */
    FILE *order; /* the rest of the file, up to "end" */
    char name[CONFIG_REGION_MAX + 1], home[CONFIG_REGION_MAX + 1];
    uint8_t uuid[16];
    bool is_source;
    bool is_added;          /* this node has no copy of the group yet */
    unsigned copy;          /* number of the new copy on this node */
    unsigned group, number; /* position in `dir`, and number of the new folder */
    char from[PATH_BYTES], to[PATH_BYTES];
};

static void say(const struct renewal *r, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

static void say(const struct renewal *r, int level, const char *format, ...)
{
    char line[LOG_LINE_MAX];
    const int n = snprintf(line, sizeof line, "%s: ", r->name);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(line + n, sizeof line - (size_t)n, format, args);
    va_end(args);
    log_write(r->log, level, 0, line);
}

static bool read_head(struct renewal *r)
{
    char line[sizeof first_line], uuid[UUID_TEXT_BYTES], source[4];

    if (fgets(line, sizeof line, r->order) == NULL || strcmp(line, first_line) != 0 ||
        fscanf(r->order, "group %16s uuid %32s home %16s source %3s copy %u ", r->name, uuid, r->home, source,
               &r->copy) != 5 ||
        !uuid_parse(uuid, r->uuid)) {
        return false;
    }
    r->is_source = strcmp(source, "yes") == 0;
    while (r->group < node_dir_groups(r->dir) && strcmp(node_dir_name(r->dir, r->group), r->name) != 0) {
        r->group++;
    }
    r->is_added = r->group == node_dir_groups(r->dir);
    return r->group < GROUPS_MAX && node_dir_name(r->dir, 0)[0] != '\0'; /* else the file `groups` is still missing */
}

/* Writes the new group, which begins with this node as its only voter. The leader brings the voters into line with the
 * new home. */
static bool write_group(const struct renewal *r, struct dataset *content, char *error)
{
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    struct configuration_settings settings;
    const struct snapshot_meta *meta = &content->meta;
    const struct file_env_config config = {.dir = r->to, .mode = FILE_ENV_WRITE};
    struct new_group group = {.id = r->id, .servers = servers, .settings = &settings};

    if (meta->configuration_len == 0 || !configuration_check(meta->configuration, meta->configuration_len,
                                                             REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &settings)) {
        (void)snprintf(error, NEW_GROUP_ERROR_MAX, "the copy does not say who the members are");
        return false;
    }
    memcpy(group.uuid, r->uuid, sizeof group.uuid);
    group.made_ms = r->is_added ? new_group_made_ms(r->uuid) : wall_clock_us() / 1000;
    group.n_servers = configuration_servers(meta->configuration, servers, REPLICA_SERVERS_MAX);
    for (unsigned i = 0; i < group.n_servers; i++) {
        servers[i].voter = servers[i].id == r->id;
    }
    configuration_begin(&settings, meta->index);
    settings.placement = (struct placement){0};
    memcpy(settings.placement.home, r->home, sizeof r->home);
    struct env *env = file_env_new(&config, error);
    if (env == NULL) {
        return false;
    }
    const bool ok = new_group_write(&group, content, env, error);
    file_env_free(env);
    return ok;
}

/* Builds the dataset of an added group: no keys, and the members that the order names. */
static bool begin_empty(const struct renewal *r, struct dataset *content, char *error)
{
    size_t len = 0;

    (void)snprintf(error, POINT_ERROR_MAX, "the members are missing, or memory is exhausted");
    if (!dataset_empty(content) || fscanf(r->order, "members %zu ", &len) != 1 || len > MEMBERS_BYTES_MAX) {
        return false;
    }
    unsigned char *bytes = malloc(len + 1);
    content->configuration = bytes; /* freed with `content` */
    for (size_t i = 0; bytes != NULL && i < len; i++) {
        unsigned byte;
        if (fscanf(r->order, "%2x", &byte) != 1) {
            return false;
        }
        bytes[i] = (unsigned char)byte;
    }
    content->meta.configuration = bytes;
    content->meta.configuration_len = (uint32_t)len;
    content->meta.index = FIRST_INDEX;
    content->meta.term = 1;
    return bytes != NULL && fscanf(r->order, " ") == 0 && inheritance_take(r->order, r->name, content->store);
}

/* True if the new group must reconcile its slots with the other shards, as its replica may have missed moves. */
static bool reconciles(const struct dataset *content)
{
    const struct snapshot_meta *meta = &content->meta;
    struct configuration_settings settings;

    return store_is_sharded(content->store) && meta->configuration_len > 0 &&
           configuration_check(meta->configuration, meta->configuration_len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX,
                               &settings) &&
           settings.feature_level >= LEVEL_RECOVERY;
}

static bool begin_with_copy(struct renewal *r, struct dataset *content, char *error)
{
    const struct point newest = {.locked = true, .salvage = POINT_SALVAGE_KNOWN};

    say(r, LOG_LEVEL_INFO, "making the new group of this node's copy in %s", r->from);
    if (!point_load(r->from, &newest, content, error, NULL)) {
        return false;
    }
    if (reconciles(content)) {
        const struct shard_succession s = {.number = store_shard(content->store)};
        (void)shard_succession_begin(content->store, &s); /* fails only if given a list of shards */
    }
    (void)snprintf(error, POINT_ERROR_MAX, "the prefixes of the other groups don't fit into it");
    return inheritance_take(r->order, r->name, content->store);
}

/* True if this node has no dataset to start from. The order then names the members. */
static bool is_empty(const struct renewal *r)
{
    const int first = fgetc(r->order);

    (void)ungetc(first, r->order);
    return r->is_added || first == 'm';
}

static bool convert(struct renewal *r)
{
    struct dataset content = {.store = NULL};
    char error[POINT_ERROR_MAX];

    const bool ok = (is_empty(r) ? begin_empty(r, &content, error) : begin_with_copy(r, &content, error)) &&
                    write_group(r, &content, error);
    dataset_fini(&content);
    if (!ok) {
        say(r, LOG_LEVEL_ERROR, "can't make the new group: %s", error);
    }
    return ok;
}

/* Copies the file in which a node that has joined keeps the cluster's timeouts, in its first group's folder
 * (join.h). */
static bool copy_joined(const struct renewal *r)
{
    static const char name[] = "joined";
    char text[4096];

    return r->group > 0 || !small_file_read(r->from, name, text, sizeof text) || small_file_write(r->to, name, text);
}

/* Writes the new copy's state. Other nodes refuse older copies once they have met this one (links/known_nodes.h). */
static bool write_state(const struct renewal *r)
{
    const struct file_env_config config = {.dir = r->to, .mode = FILE_ENV_WRITE};
    struct slots_state state = {.id = r->id, .copy = r->copy};
    struct slots *slots = NULL;
    char error[FILE_ENV_ERROR_MAX];
    struct env *env = file_env_new(&config, error);

    if (env == NULL) {
        return false;
    }
    memcpy(state.cluster, r->uuid, sizeof state.cluster);
    do {
        state.incarnation = env->ops->random(env);
    } while (state.incarnation == 0);
    const bool ok = slots_create(env, &state, &slots) == SLOTS_OK;
    if (ok) {
        slots_close(slots);
    }
    file_env_free(env);
    return ok;
}

static enum start_error make_folder(struct renewal *r)
{
    enum start_error error = node_dir_make_folder(r->dir, r->to, sizeof r->to, &r->number);

    if (!r->is_added) {
        (void)snprintf(r->from, sizeof r->from, "%s", node_dir_group(r->dir, r->group));
    }
    if (error != START_OK) {
        return error;
    }
    if (r->is_source && !convert(r)) {
        return START_OK; /* the old copy stays in use */
    }
    if ((!r->is_source && !write_state(r)) || !copy_joined(r) || !uuid_file_write(r->to, r->uuid, r->copy)) {
        say(r, LOG_LEVEL_ERROR, "can't write the folder of the new group: %s", strerror(errno));
        return START_IO;
    }
    error = node_dir_set(r->dir, r->group, r->name, r->number);
    if (error == START_OK && !r->is_added) {
        placeholder_remove(r->from);
        say(r, LOG_LEVEL_INFO, "this node has a new copy now. The files of the old one stay in %s", r->from);
    }
    return error;
}

static bool is_done(const struct renewal *r)
{
    uint8_t uuid[16];
    unsigned copy;

    return !r->is_added && uuid_file_read(node_dir_group(r->dir, r->group), uuid, &copy) &&
           memcmp(uuid, r->uuid, sizeof uuid) == 0 && copy == r->copy;
}

/* Go to the order after the one at `start`, however much of that was read. Returns false if there is none. */
static bool find_next(FILE *file, long start)
{
    char *line = NULL;
    size_t size = 0;
    bool has_ended = false;

    (void)fseek(file, start, SEEK_SET);
    while (!has_ended && getline(&line, &size, file) > 0) {
        has_ended = strcmp(line, last_line) == 0;
    }
    free(line);
    return ungetc(fgetc(file), file) != EOF;
}

static bool is_newer(const char *dir)
{
    char text[2 * sizeof first_line];

    return small_file_read(dir, order_name, text, sizeof text) && small_file_is_newer(text, "lockstep-renewal ", 1);
}

enum start_error renewal_run(struct node_dir *dir, uint64_t id, struct log *log)
{
    FILE *file = small_file_open(node_dir_path(dir), order_name);
    enum start_error error = START_OK;
    long start;

    if (file == NULL && errno == ENOENT) {
        return START_OK;
    }
    if (file == NULL) {
        error = errno == EACCES ? START_DENIED : START_IO;
        log_printf(log, LOG_LEVEL_ERROR, "can't read %s/%s: %s. Repair that, and start this node again",
                   node_dir_path(dir), order_name, strerror(errno));
        return error;
    }
    if (is_newer(node_dir_path(dir))) {
        log_printf(log, LOG_LEVEL_ERROR, "a newer version wrote %s/%s: start that version", node_dir_path(dir),
                   order_name);
        (void)fclose(file);
        return START_CONFIG;
    }
    do {
        struct renewal r = {.dir = dir, .log = log, .id = id, .order = file};
        start = ftell(file);
        if (!read_head(&r)) {
            say(&r, LOG_LEVEL_ERROR, "%s/%s is damaged, and is not used: run `lockstep region recover` again",
                node_dir_path(dir), order_name);
        } else if (!is_done(&r)) {
            error = make_folder(&r);
        }
    } while (error == START_OK && find_next(file, start));
    (void)fclose(file);
    if (error == START_OK) {
        (void)small_file_remove(node_dir_path(dir), order_name);
    }
    return error;
}
