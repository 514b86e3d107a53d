#include "cmd/lockstepd/pool/forming.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/control/balancer/balancer.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/groups/identity.h"
#include "cmd/lockstepd/node/join/records.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/util/uuid.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "store/settings.h"

#define SETTING "pool-forming"
#define GIVE_UP_MS 120000u
#define RESULT_MS 3000u

static void format(const struct forming *f, char text[STORE_SETTING_VALUE_MAX])
{
    static_assert(sizeof *f + 24 <= STORE_SETTING_VALUE_MAX, "the text fits");
    (void)snprintf(text, STORE_SETTING_VALUE_MAX, "%s\n%" PRIu64 "\n%s\n%s\n%s", f->name, f->since_ms, f->layout,
                   f->together, f->members);
}

static bool take_line(char **rest, char *to, size_t capacity)
{
    const char *line = strsep(rest, "\n");

    return *rest != NULL && arg_text(arg_of(line), to, capacity);
}

bool forming_read(struct group *first, struct forming *f)
{
    char text[STORE_SETTING_VALUE_MAX + 1], *rest = text, since[24] = "";
    struct store_setting setting;
    const bool ok = store_setting_find(group_store(first), SETTING, &setting) &&
                    arg_text(setting.value, text, sizeof text) && take_line(&rest, f->name, sizeof f->name) &&
                    take_line(&rest, since, sizeof since) && take_line(&rest, f->layout, sizeof f->layout) &&
                    take_line(&rest, f->together, sizeof f->together) &&
                    arg_text(arg_of(rest), f->members, sizeof f->members);

    f->since_ms = strtoull(since, NULL, 10);
    return ok;
}

void forming_store(struct group *first, const struct forming *f)
{
    char text[STORE_SETTING_VALUE_MAX];

    format(f, text);
    (void)executor_set_text(group_executor(first), "absent", SETTING, text, EXECUTOR_DROP);
}

static unsigned members_of(const struct forming *f, struct config_member members[REPLICA_SERVERS_MAX])
{
    unsigned n = 0;

    for (const char *rest = f->members; n < REPLICA_SERVERS_MAX && pool_members_next(&rest, &members[n]); n++) {
        members[n].id = n + 1;
    }
    return n;
}

uint32_t forming_id_of(struct group *first, const struct config_member *address)
{
    struct config_member members[REPLICA_SERVERS_MAX];
    struct forming f;
    uint32_t id = forming_read(first, &f) ? members_of(&f, members) : 0;

    while (id > 0 && !config_members_clash(&members[id - 1], address)) {
        id--;
    }
    return id;
}

uint64_t forming_salt(const struct forming *f)
{
    return XXH3_64bits_withSeed(f->name, strlen(f->name), f->since_ms);
}

/* --- Listing ------------------------------------------------------------------------------------------------------ */

/* True if the node runs as that member, and is admitted. */
static bool has_begun(struct gate *gate, const struct config_member *member)
{
    struct gate_candidate c = {.kind = APPLICANT_SHARD, .node = *member};

    c.node.id = 0; /* peer-via names the members of this node's shard */
    c.result = probes_result(&gate->probes, &c.node, uv_now(gate->loop) - RESULT_MS);
    if (c.result != NULL && c.result->outcome == JOIN_PROBE_ANSWERED && c.result->profile.id == member->id) {
        c.key = c.result->key;
        c.credential = c.key[0] != '\0' ? CREDENTIAL_CERTIFICATE : CREDENTIAL_NONE;
        return gate_check(gate, &c);
    }
    if (!probes_is_under_way(&gate->probes, &c.node)) {
        probes_begin(&gate->probes, &c.node, NULL);
    }
    return false;
}

/* Records only an error, since success shows in the list of shards. */
static void added_cb(void *ctx, struct reply_reader *reply)
{
    struct forming_request *request = ctx;
    struct reply_element element = {.kind = REPLY_NULL};

    if (reply != NULL) {
        reply_next(reply, &element);
    }
    if (element.kind == REPLY_ERROR) {
        (void)snprintf(request->error, sizeof request->error, "%.*s", (int)element.text.iov_len,
                       (const char *)element.text.iov_base);
    }
    request->is_open = false;
}

/* Once all members run, makes the request to add the shard, as an operator would. It computes what the shard would
 * reply to SELF. */
static bool add(const struct forming *f, struct gate *gate, struct balancer *balancer, struct forming_request *request)
{
    struct config_member members[REPLICA_SERVERS_MAX];
    const unsigned n = members_of(f, members);
    char numbers[REPLICA_SERVERS_MAX][3][24], text[UUID_TEXT_BYTES];
    struct iovec argv[BALANCER_ARGS_MAX] = {arg_of("add"), arg_of(f->name), arg_of("together"), arg_of(f->together)};
    unsigned argc = f->together[0] != '\0' ? 4 : 2;
    uint8_t uuid[16];
    bool is_ready = n > 1;

    for (unsigned i = 0; i < n; i++) {
        is_ready = has_begun(gate, &members[i]) && is_ready;
    }
    if (!is_ready) {
        return false;
    }
    identity_of_shard(group_uuid(gate->first_group), members, n, forming_salt(f), uuid);
    uuid_format(uuid, text);
    argv[argc++] = arg_of(text);
    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(numbers[i][0], sizeof numbers[i][0], "%" PRIu64, members[i].id);
        (void)snprintf(numbers[i][1], sizeof numbers[i][1], "%u", members[i].port);
        (void)snprintf(numbers[i][2], sizeof numbers[i][2], "%u", members[i].peer_port);
        argv[argc++] = arg_of(numbers[i][0]);
        argv[argc++] = arg_of(members[i].host);
        argv[argc++] = arg_of(numbers[i][1]);
        argv[argc++] = arg_of(numbers[i][2]);
    }
    argv[argc] = arg_of(f->layout);
    return balancer_call(balancer, argv, argc + (f->layout[0] != '\0'), added_cb, request);
}

static bool is_listed(const struct shards *shards, const char *name)
{
    bool is = false;

    for (unsigned i = 0; shards_are_on(shards) && i < STORE_SHARDS_MAX; i++) {
        is = is || (shards_get(shards, i) != NULL && strcmp(shards_get(shards, i)->name, name) == 0);
    }
    return is;
}

void forming_tick(struct gate *gate, struct balancer *balancer, struct forming_request *request)
{
    const uint64_t now_ms = wall_clock_us() / 1000;
    char text[STORE_SETTING_VALUE_MAX];
    struct forming f;

    if (request->is_open || !forming_read(gate->first_group, &f)) {
        return;
    }
    const bool is_done = is_listed(node_shards(gate->node), f.name);
    if (!is_done && now_ms < f.since_ms + GIVE_UP_MS && f.since_ms < now_ms + GIVE_UP_MS) {
        request->is_open = add(&f, gate, balancer, request);
        return;
    }
    if (!is_done) {
        node_log(gate->node, LOG_LEVEL_WARNING, "the new shard %s is given up: %s", f.name,
                 request->error[0] != '\0' ? request->error : "its nodes have not started, or are not admitted");
    }
    request->error[0] = '\0';
    format(&f, text);
    records_remove(gate->first_group, SETTING, text);
}
