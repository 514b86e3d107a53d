#include "cmd/lockstepd/node/inherited/inherited.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/inherited/cache.h"
#include "cmd/lockstepd/node/join/records.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/arg.h"

#define RETRY_MS 1000u
/* Members store their records one after the other, so a difference is reported only if it lasts. */
#define DIFFERS_MS 2000u

/* The records of the shard's members. That of this node is the one that it is about to store. */
struct members {
    struct group *group;
    struct replica_info info;
    struct iovec records[REPLICA_SERVERS_MAX];
    char own_record[LINES_BYTES];
    unsigned self; /* this node's index, or info.n_servers if it is not a member */
    unsigned n_voters;
    char ids[24]; /* a digest of the members and their votes */
    char uuid[33];
};

/* True if `value` is the option's default, which the cluster stores as "". An option whose default follows from other
 * options has no such value. */
static bool is_default(const struct config_option *option, const char *value)
{
    uint64_t size, fallback;

    return option->offset != offsetof(struct config, sentinel_tls) &&
           (strcmp(value, option->fallback) == 0 ||
            (config_parse_size(value, &size) && config_parse_size(option->fallback, &fallback) && size == fallback));
}

static void add_in_force(char text[LINES_BYTES], enum lines_mark mark, const struct config *config,
                         const struct config_option *option)
{
    char value[LINES_VALUE_BYTES];

    config_show(config, option, value, sizeof value);
    if (option->offset == offsetof(struct config, maxclients) && config->maxclients_wanted != 0) {
        (void)snprintf(value, sizeof value, "%" PRIu32, config->maxclients_wanted); /* not this host's limit */
    }
    lines_add(text, mark, option->name, is_default(option, value) ? "" : value);
}

static void find_named(struct inherited *h, const bool is_named[CONFIG_OPTIONS_MAX])
{
    h->named[0] = '\0';
    h->n_rewrites = h->config->n_rewrites;
    h->digest = 0;
    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        if (is_named[config_option_number(option)]) {
            add_in_force(h->named, LINES_NAMED, h->config, option);
        }
    }
}

void inherited_init(struct inherited *h, struct config *config, const char *folder)
{
    *h = (struct inherited){.config = config, .folder = folder};
    find_named(h, config->given);
    inherited_cache_read(folder, h->cached);
    h->keeps_defaults = lines_find(arg_of(h->cached), LINES_FLAG, LINES_KEEPS_DEFAULTS, NULL);
}

/* --- Records ------------------------------------------------------------------------------------------------------ */

static bool has_line(struct iovec record, enum lines_mark mark, const char *name, const char *value)
{
    char found[LINES_VALUE_BYTES];

    return lines_find(record, mark, name, found) && strcmp(found, value) == 0;
}

static struct iovec stored_record(const struct members *m, uint64_t id, char name[STORE_SETTING_NAME_MAX])
{
    struct store_setting setting;

    (void)snprintf(name, STORE_SETTING_NAME_MAX, INHERITED_RECORD_PREFIX "%" PRIu64, id);
    return store_setting_find(group_store(m->group), name, &setting) &&
                   has_line(setting.value, LINES_FLAG, LINES_GROUP, m->uuid)
               ? setting.value
               : arg_of("");
}

static void make_record(const struct inherited *h, struct members *m, struct iovec old)
{
    char stored[LINES_VALUE_BYTES], *record = m->own_record;
    /* Even a record without options is useful: it distinguishes defaults from a record that is yet to come. */
    bool is_needed = false;

    memcpy(record, h->named, LINES_BYTES);
    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        if (lines_find(arg_of(h->named), LINES_NAMED, option->name, NULL)) {
            continue;
        }
        lines_stored_value(group_store(m->group), option, stored);
        is_needed = is_needed || stored[0] != '\0';
        if (stored[0] != '\0' &&
            (lines_find(old, LINES_NAMED, option->name, NULL) || has_line(old, LINES_DROPPED, option->name, m->ids))) {
            lines_add(record, LINES_DROPPED, option->name, m->ids);
        }
        if (config_is_given(h->config, option)) { /* CONFIG SET has changed it until the next start */
            lines_add(record, LINES_INHERITED, option->name, stored);
        } else if (h->config->inherited[config_option_number(option)]) {
            add_in_force(record, LINES_INHERITED, h->config, option);
        }
    }
    for (unsigned i = 0; i < m->info.n_servers; i++) {
        is_needed = is_needed || (i != m->self && m->records[i].iov_len > 0);
    }
    if (is_needed || record[0] != '\0') {
        lines_add(record, LINES_FLAG, LINES_GROUP, m->uuid);
    }
}

/* Returns the record that this node has stored. `name` gets the name of that setting. */
static struct iovec read_members(const struct inherited *h, struct members *m, char name[STORE_SETTING_NAME_MAX])
{
    uint64_t ids = 0;

    uuid_format(group_uuid(m->group), m->uuid);
    m->self = m->info.n_servers;
    for (unsigned i = 0; i < m->info.n_servers; i++) {
        const struct replica_server *server = &m->info.servers[i];
        m->records[i] = stored_record(m, server->id, name);
        m->self = server->id == h->config->id ? i : m->self;
        m->n_voters += server->voter;
        ids += (server->id * server->id * server->id + (server->id << 32)) * (server->voter ? 3 : 1);
    }
    (void)snprintf(m->ids, sizeof m->ids, "%" PRIx64, ids);
    const struct iovec old = stored_record(m, h->config->id, name);
    make_record(h, m, old);
    if (m->self < m->info.n_servers) {
        m->records[m->self] = arg_of(m->own_record);
    }
    return old;
}

/* --- The cluster's values ----------------------------------------------------------------------------------------- */

static bool shard_decides(const struct members *m, const struct config_option *option)
{
    return option->change == CONFIG_INHERITED_PORT || !shard_uuid_is_further(group_uuid(m->group));
}

/* Applies the rules in inherited.h. If member `dropper` names the option, it counts as if it had dropped its line. */
static void decide(const struct members *m, const struct config_option *option, unsigned dropper,
                   char value[LINES_VALUE_BYTES])
{
    char own[LINES_VALUE_BYTES];
    unsigned n_dropped = 0;
    bool is_named = false;

    lines_stored_value(group_store(m->group), option, value);
    for (unsigned i = 0; i < m->info.n_servers && shard_decides(m, option); i++) {
        const bool names = lines_find(m->records[i], LINES_NAMED, option->name, own);
        unsigned n_same = 0;
        for (unsigned k = i; names && k < m->info.n_servers; k++) {
            n_same +=
                m->info.servers[k].voter && k != dropper && has_line(m->records[k], LINES_NAMED, option->name, own);
        }
        if (n_same > m->n_voters / 2) {
            memcpy(value, own, LINES_VALUE_BYTES);
            return;
        }
        is_named = is_named || (names && i != dropper);
        n_dropped += m->info.servers[i].voter &&
                     (names ? i == dropper : has_line(m->records[i], LINES_DROPPED, option->name, m->ids));
    }
    if (!is_named && n_dropped > m->n_voters / 2) {
        value[0] = '\0';
    }
}

/* Stores the values that the cluster lacks. Returns false if it has all of them already. */
static bool store_values(const struct members *m)
{
    char name[STORE_SETTING_NAME_MAX], stored[LINES_VALUE_BYTES], wanted[LINES_VALUE_BYTES];
    bool stores = false;

    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        lines_stored_value(group_store(m->group), option, stored);
        decide(m, option, UINT32_MAX, wanted);
        if (strcmp(stored, wanted) != 0) {
            lines_setting_name(option, name);
            records_write(m->group, name, wanted);
            stores = true;
        }
    }
    return stores;
}

/* --- Inheriting --------------------------------------------------------------------------------------------------- */

/* Sets `value` to what this node would inherit if it started without naming the option, or to "" for the default. */
static void find_inheritance(const struct inherited *h, const struct members *m, const struct config_option *option,
                             char value[LINES_VALUE_BYTES])
{
    char own[LINES_VALUE_BYTES];

    decide(m, option, m->self, value);
    const bool has_had_it = lines_find(arg_of(h->cached), LINES_INHERITED, option->name, NULL) ||
                            (lines_find(arg_of(h->named), LINES_NAMED, option->name, own) && strcmp(own, value) == 0);
    if (h->keeps_defaults && !has_had_it) {
        value[0] = '\0';
    }
}

static void write_cache(struct inherited *h, const char *text)
{
    char line[LOG_LINE_MAX];
    const bool had_failed = h->cache_is_stale;

    h->cache_is_stale = strcmp(text, h->cached) != 0 && !inherited_cache_write(h->folder, text);
    if (!h->cache_is_stale) {
        (void)snprintf(h->cached, sizeof h->cached, "%s", text);
    } else if (!had_failed) {
        (void)snprintf(line, sizeof line, "can't write the file `inherited` in %.400s: %s. Trying again", h->folder,
                       strerror(errno));
        log_write(h->config->log, LOG_LEVEL_WARNING, 0, line);
    }
}

/* Applies an inherited value. Returns true if the option has changed. */
static bool take(struct inherited *h, struct group *group, const struct config_option *option, const char *value)
{
    char before[LINES_VALUE_BYTES], now[LINES_VALUE_BYTES], text[CONFIG_ERROR_MAX];

    config_show(h->config, option, before, sizeof before);
    /* If this fails, `status` reports the difference. */
    (void)config_inherit(h->config, option, value[0] != '\0' ? value : NULL, text);
    config_show(h->config, option, now, sizeof now);
    if (strcmp(before, now) != 0) {
        (void)snprintf(text, sizeof text, "%s is %.200s now, as in the cluster", option->name,
                       option->type == CONFIG_PASSWORD ? "another" : now);
        log_write(h->config->log, LOG_LEVEL_INFO, group_term(group), text);
    }
    return strcmp(before, now) != 0;
}

static bool follow(struct inherited *h, const struct members *m)
{
    char text[LINES_BYTES] = "", value[LINES_VALUE_BYTES], port[8];
    bool has_changed = false, gets_ports = false;

    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        find_inheritance(h, m, option, value);
        if (option->change == CONFIG_INHERITED_PORT && value[0] != '\0') {
            gets_ports = true;
            /* Record the port as taken, so that this node keeps it if another node comes to its host later. */
            if (h->config->inherited[config_option_number(option)]) {
                (void)config_get(h->config, option, port, sizeof port);
                lines_add(text, LINES_FLAG, option->name, port);
            }
        }
        if (value[0] != '\0') {
            lines_add(text, LINES_INHERITED, option->name, value);
        }
        if (option->change < CONFIG_INHERITED_AT_START &&
            (value[0] != '\0' || h->config->inherited[config_option_number(option)])) {
            has_changed = take(h, m->group, option, value) || has_changed;
        }
    }
    if (gets_ports) {
        lines_add_members(text, &m->info, h->config->id);
    }
    if (h->keeps_defaults) {
        lines_add(text, LINES_FLAG, LINES_KEEPS_DEFAULTS, "");
    }
    write_cache(h, text);
    return has_changed;
}

/* --- Differences -------------------------------------------------------------------------------------------------- */

/* True if this node is expected to have the port, because it is stored or most voters have it. `port` gets a number
 * that others use. Nodes on one host need different ports, so a node differs only if it has none. */
static bool is_port_expected(const struct members *m, const struct config_option *option, char port[LINES_VALUE_BYTES])
{
    const bool is_stored = port[0] != '\0';
    char own[LINES_VALUE_BYTES];
    unsigned n = 0;

    for (unsigned i = 0; i < m->info.n_servers && !is_stored; i++) {
        if (m->info.servers[i].voter && lines_find(m->records[i], LINES_NAMED, option->name, own) && own[0] != '\0') {
            memcpy(port, own, LINES_VALUE_BYTES);
            n++;
        }
    }
    return option->offset != offsetof(struct config, redirect_port) && (is_stored || n > m->n_voters / 2);
}

static void show(const struct config_option *option, const char *value, char *text, size_t capacity)
{
    value = value[0] == '\0' ? option->fallback : option->type == CONFIG_PASSWORD ? "a password" : value;
    (void)snprintf(text, capacity, "%.*s", (int)capacity - 1, value[0] != '\0' ? value : "none");
}

static void compare(const struct members *m, const struct config_option *option, struct config_difference *found)
{
    char wanted[LINES_VALUE_BYTES], value[LINES_VALUE_BYTES];
    const bool is_port = option->change == CONFIG_INHERITED_PORT;

    decide(m, option, UINT32_MAX, wanted);
    const bool expects_port = is_port && is_port_expected(m, option, wanted);
    for (unsigned i = 0; i < m->info.n_servers; i++) {
        const bool is_named = lines_find(m->records[i], LINES_NAMED, option->name, value);
        if (!is_named && !lines_find(m->records[i], LINES_INHERITED, option->name, value)) {
            value[0] = '\0';
        }
        const bool is_unknown = m->records[i].iov_len == 0;
        const bool keeps_unwanted_port = !is_named && value[0] != '\0' && wanted[0] == '\0';
        if (is_unknown ||
            (is_port ? !(expects_port && value[0] == '\0') && !keeps_unwanted_port : strcmp(value, wanted) == 0)) {
            continue;
        }
        if (found->option != NULL) {
            found->n_more++;
            continue;
        }
        *found = (struct config_difference){.option = option, .node = m->info.servers[i].id, .is_named = is_named};
        show(option, value, found->value, sizeof found->value);
        show(option, wanted, found->wanted, sizeof found->wanted);
    }
}

/* --- The tick ----------------------------------------------------------------------------------------------------- */

/* Returns a digest of everything that the rules depend on. */
static uint64_t digest_of(const struct members *m)
{
    uint64_t digest = store_settings_digest(group_store(m->group)) + replica_is_leader(group_replica(m->group));

    for (unsigned i = 0; i < m->info.n_servers; i++) {
        digest = digest * 31 + 2 * m->info.servers[i].id + m->info.servers[i].voter;
    }
    return digest;
}

static bool advance(struct inherited *h, struct members *m, uint64_t now_ms)
{
    char name[STORE_SETTING_NAME_MAX];
    const struct iovec old = read_members(h, m, name);
    const char *record = m->own_record;
    const bool has_changed = follow(h, m);
    bool is_done = !has_changed && (m->self == m->info.n_servers || arg_equal(old, arg_of(record)));
    h->found = (struct config_difference){.option = NULL};
    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        compare(m, option, &h->found);
    }
    if (!is_done && !has_changed && now_ms >= h->next_ms) {
        records_write(m->group, name, record);
        h->next_ms = now_ms + RETRY_MS;
    } else if (is_done && replica_is_leader(group_replica(m->group))) {
        is_done = !store_values(m);
    }
    h->next_ms = is_done ? 0 : h->next_ms;
    h->digest = is_done ? digest_of(m) : 0;
    return has_changed;
}

/* Behind a slow link, a copy is always too stale for group_is_current, although it keeps up. */
bool inherited_keeps_up(struct inherited *h, struct group *first, uint64_t now_ms)
{
    const uint64_t fresh_us = replica_fresh_us(group_replica(first));

    if (fresh_us > h->fresh_us) {
        h->fresh_us = fresh_us;
        h->keeps_up_until_ms = now_ms + GROUP_COPY_AGE_US_MAX / 1000;
    }
    return !replica_is_loading(group_replica(first)) && (group_is_current(first) || now_ms < h->keeps_up_until_ms);
}

bool inherited_tick(struct inherited *h, struct group *first, uint64_t now_ms)
{
    struct replica *replica = group_replica(first);
    const bool is_current = inherited_keeps_up(h, first, now_ms);
    struct members m = {.group = first};
    bool has_changed = false;

    /* A node that catches up passes through the levels of the past, which don't count. */
    if (!h->keeps_defaults && (is_current || !h->has_ticked) &&
        !replica_feature_level_may_be(replica, LEVEL_INHERITED)) {
        char text[LINES_BYTES];
        h->keeps_defaults = true;
        memcpy(text, h->cached, sizeof text);
        lines_add(text, LINES_FLAG, LINES_KEEPS_DEFAULTS, "");
        write_cache(h, text);
    }
    h->has_ticked = true;
    if (!is_current || replica_is_removed(replica) || replica_feature_level(replica) < LEVEL_INHERITED) {
        return false;
    }
    if (shard_uuid_is_further(group_uuid(first)) &&
        !store_setting_find(group_store(first), RECORD_SHARED_VERSION, &(struct store_setting){0})) {
        return false; /* until its shard is added, the node keeps what it got at its start */
    }
    if (h->n_rewrites != h->config->n_rewrites) {
        find_named(h, h->config->rewritten);
    }
    replica_info(replica, &m.info);
    if (h->digest != digest_of(&m) || (h->cache_is_stale && now_ms >= h->next_cache_ms)) {
        h->next_cache_ms = now_ms + RETRY_MS;
        has_changed = advance(h, &m, now_ms);
    }
    h->differs_since_ms = h->found.option == NULL ? 0 : h->differs_since_ms != 0 ? h->differs_since_ms : now_ms;
    h->config->difference = now_ms >= h->differs_since_ms + DIFFERS_MS ? h->found : (struct config_difference){0};
    return has_changed;
}
