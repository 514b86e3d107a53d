#include "cmd/lockstepd/join/offers.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/join/named_address.h"
#include "cmd/lockstepd/join/spare_fit.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/groups/region_name.h"
#include "cmd/lockstepd/node/spare/offer.h"
#include "cmd/lockstepd/session/permissions.h"

/* The time that a chosen spare gets to start. It learns its id with its next offer, and each member that hangs delays
 * that by a timeout. */
#define START_S 10u
/* Hanging members also delay a spare's offers, so this much time may pass between two of them. */
#define FORGET_MS 15000u

static_assert(sizeof(struct offer_answer) <= PEER_HELLO_BYTES_MAX, "an answer takes the place of a hello");

/* True if the certificate is a node's, not a client's of the same CA: it names node-ID, or a member's host. */
static bool is_of_a_node(const struct replica_info *info, const struct tls *tls)
{
    char names[1024], *rest = NULL;

    tls_peer_names(tls, names, sizeof names);
    for (const char *n = strtok_r(names, ", ", &rest); n != NULL; n = strtok_r(NULL, ", ", &rest)) {
        int used = 0;
        (void)sscanf(n, "node-%*[0-9]%n.%*[a-z0-9-]%n", &used, &used);
        if (used > 0 && n[used] == '\0' && tls_peer_is(tls, n)) {
            return true;
        }
    }
    for (unsigned i = 0; i < info->n_servers; i++) {
        struct config_member member = {0};
        if (address_parse(info->servers[i].address, &member) && tls_peer_is(tls, member.host)) {
            return true;
        }
    }
    return false;
}

/* Returns why the node could not become a member, or NULL if it could. */
static const char *objection(const struct replica_info *info, const char *address, const struct tls *tls)
{
    struct config_member spare = {0};
    bool has_region = info->n_servers == 0;

    if (!address_parse(address, &spare)) {
        return "its address is malformed";
    }
    if (tls != NULL && (!tls_peer_is(tls, spare.host) || !is_of_a_node(info, tls))) {
        return "it needs a node's certificate for the host in its option spare: see `lockstep cert add`";
    }
    for (unsigned i = 0; i < info->n_servers; i++) {
        struct config_member member = {0};
        if (address_parse(info->servers[i].address, &member) && config_members_clash(&member, &spare) &&
            strcmp(info->servers[i].address, address) != 0) {
            return "a member has one of its ports: to take that member's place, give the same ports and region";
        }
        has_region = has_region || strcmp(member.region, spare.region) == 0;
    }
    if (has_region) {
        return NULL;
    }
    if (spare.region[0] == '\0') {
        return "the cluster has regions: name one after the address in the option spare";
    }
    return info->placement.home[0] == '\0' ? "the cluster has no regions yet: run `lockstep region name`" : NULL;
}

static bool has_member_in(const struct replica_info *info, const char *region)
{
    bool has = false;

    for (unsigned i = 0; i < info->n_servers && !has; i++) {
        has = strcmp(region_of(info->servers[i].address), region) == 0;
    }
    return has;
}

/* A spare without a region was configured before the cluster had any (naming.h), so it is in the first one. */
static void complete_address(struct group *first, struct offer *offer)
{
    const size_t len = strlen(offer->address);
    char region[REGION_NAME_MAX + 1];

    if (region_of(offer->address)[0] == '\0' && naming_find(first, region) &&
        len + 1 + strlen(region) < sizeof offer->address) {
        offer->address[len] = ' ';
        memcpy(offer->address + len + 1, region, strlen(region) + 1);
    }
}

/* Lists as many members as fit into the answer. */
static void list_members(const struct replica_info *info, bool leader, char text[OFFER_MEMBERS_BYTES])
{
    for (unsigned i = 0; i < info->n_servers; i++) {
        struct config_member m = {0};
        const size_t len = strlen(text), room = OFFER_MEMBERS_BYTES - len;

        if ((info->servers[i].id == info->leader) == leader && address_parse(info->servers[i].address, &m) &&
            (size_t)snprintf(text + len, room, strchr(m.host, ':') != NULL ? "[%s]:%u:%u\n" : "%s:%u:%u\n", m.host,
                             m.port, m.peer_port) >= room) {
            text[len] = '\0';
        }
    }
}

static bool was_met(struct group *first, const struct replica_info *info, const char *address)
{
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (strcmp(info->servers[i].address, address) == 0) {
            return known_nodes_copy(group_known_nodes(first), info->servers[i].id) != 0;
        }
    }
    return false;
}

/* Returns the spare-after time that applies to the offer. However short its own is, a spare must not take over from
 * another one that is still starting. */
static uint64_t after_us(const struct gate *gate, const struct offer *offer)
{
    const bool replaces = replacement_newest(group_replica(gate->first_group))->stage == REPLACEMENT_RUNNING;
    const uint64_t set_s = gate->config->spare_after_min_s, least_s = replaces && set_s < START_S ? START_S : set_s;

    return (offer->after_s > least_s ? offer->after_s : least_s) * 1000000;
}

/* --- The list ----------------------------------------------------------------------------------------------------- */

static bool is_offering(const struct gate *gate, const struct offering_spare *spare)
{
    return spare->offered_ms != 0 && uv_now(gate->loop) < spare->offered_ms + FORGET_MS;
}

/* Returns the entry of this spare, or else the entry with the oldest offer. */
static struct offering_spare *find_entry(struct gate *gate, const struct config_member *node)
{
    struct offering_spare *list = gate->offers.list, *oldest = list;

    for (struct offering_spare *spare = list; spare < list + REPLACEMENT_SPARES_MAX; spare++) {
        if (spare->node.peer_port == node->peer_port && strcmp(spare->node.host, node->host) == 0) {
            return spare;
        }
        oldest = spare->offered_ms < oldest->offered_ms ? spare : oldest;
    }
    *oldest = (struct offering_spare){0};
    return oldest;
}

static struct offering_spare *note_offer(struct gate *gate, const struct config_member *node, uint64_t process)
{
    struct offering_spare *spare = find_entry(gate, node);

    if (!is_offering(gate, spare) || spare->process != process) {
        *spare = (struct offering_spare){.process = process, .since_ms = uv_now(gate->loop)};
    }
    spare->node = *node;
    spare->offered_ms = uv_now(gate->loop);
    return spare;
}

static void note_decision(struct gate *gate, struct offering_spare *spare, const struct gate_candidate *c)
{
    if (c->refusal[0] != '\0' && !rules_is_same_reason(c->refusal, spare->refusal)) {
        gate_report(gate, NULL, c);
    }
    spare->credential = c->credential;
    memcpy(spare->refusal, c->refusal, sizeof spare->refusal);
}

unsigned offers_refused(const struct gate *gate, struct refused_spare refused[REPLACEMENT_SPARES_MAX])
{
    unsigned n = 0;

    for (unsigned i = 0; gate != NULL && i < REPLACEMENT_SPARES_MAX; i++) {
        const struct offering_spare *spare = &gate->offers.list[i];
        if (is_offering(gate, spare) && spare->refusal[0] != '\0') {
            refused[n].node = spare->node;
            memcpy(refused[n++].why, spare->refusal, sizeof spare->refusal);
        }
    }
    return n;
}

void offers_report_choice(struct gate *gate, struct session *session, const char *address)
{
    struct gate_candidate c = {.kind = APPLICANT_SPARE};

    if (address_parse(address, &c.node)) {
        c.credential = find_entry(gate, &c.node)->credential;
        c.result = probes_result(&gate->probes, &c.node, 0);
        gate_report(gate, session, &c);
    }
}

/* --- One offer ---------------------------------------------------------------------------------------------------- */

/* Returns the id of the member at this address, or 0 if there is none. Sets `*is_expected` if the cluster waits for a
 * node there that an operator's command has named, or that was admitted when its replacement began. */
static uint64_t find_member(struct group *first, const struct replica_info *info, const char *address,
                            bool *is_expected)
{
    const struct replacement *last = replacement_newest(group_replica(first));

    *is_expected = last->stage == REPLACEMENT_RUNNING && last->new_id == 0 && strcmp(last->address, address) == 0;
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (strcmp(info->servers[i].address, address) == 0) {
            *is_expected = *is_expected || (!info->servers[i].voter && !was_met(first, info, address));
            return info->servers[i].id;
        }
    }
    return 0;
}

/* Returns NULL if the spare is admitted, or else the reason. Each offer starts the probe whose result the next offer
 * uses. `address` is the completed address of `sent`. */
static const char *check(struct gate *gate, const struct replica_info *info, const struct offer *sent,
                         const char *address, const struct tls *tls)
{
    struct group *first = gate->first_group;
    struct gate_candidate c = {.kind = APPLICANT_SPARE, .is_old = offer_process(sent) == 0};
    char key[TLS_KEY_ID_BYTES] = "";

    (void)address_parse(address, &c.node);
    c.node.id = find_member(first, info, address, &c.is_expected);
    struct offering_spare *spare = note_offer(gate, &c.node, offer_process(sent));
    if (tls != NULL) {
        tls_peer_key_id(tls, key);
    }
    if (!probes_is_under_way(&gate->probes, &c.node)) {
        probes_begin(&gate->probes, &c.node, NULL);
    }
    c.result = probes_result(&gate->probes, &c.node, spare->since_ms);
    if (c.result == NULL || gate->permissions->users_unknown ||
        (tls != NULL && c.result->key[0] != '\0' && strcmp(key, c.result->key) != 0)) {
        return OFFER_IS_CHECKED;
    }
    c.key = tls != NULL ? key : c.result->key;
    c.credential = c.is_expected && named_address_matches(first, address) ? CREDENTIAL_COMMAND
                   : tls != NULL                                          ? CREDENTIAL_CERTIFICATE
                                                                          : CREDENTIAL_NONE;
    const struct profile *profile = c.result->outcome == JOIN_PROBE_ANSWERED ? &c.result->profile : NULL;
    if (profile != NULL && (profile->id != 0 || !offer_is_of(sent, profile->process))) {
        (void)snprintf(c.refusal, sizeof c.refusal, "%s has its address: check the option spare",
                       profile->id != 0 && profile->id == c.node.id ? "a member that is up" : "another node");
    } else {
        (void)gate_check(gate, &c);
    }
    note_decision(gate, spare, &c);
    return c.refusal[0] == '\0' ? NULL : spare->refusal;
}

static struct place place_of_spare(struct gate *gate, const char *address)
{
    struct config_member node = {0};

    (void)address_parse(address, &node);
    const struct join_probe_result *result = probes_result(&gate->probes, &node, 0);
    struct place place = result != NULL ? result->place : (struct place){0};
    if (place.host[0] == '\0') {
        (void)snprintf(place.host, sizeof place.host, "%.127s", node.host);
    }
    return place;
}

/* Returns the id under which the spare is to start, or 0 if it has to wait. */
static uint64_t pass_on(struct gate *gate, const struct replica_info *info, const struct offer *offer,
                        const char **problem)
{
    struct group *first = gate->first_group;
    const struct place place = place_of_spare(gate, offer->address);
    struct spare_offer spare = {
        .address = offer->address, .after_us = after_us(gate, offer), .was_met = was_met(first, info, offer->address)};

    spare_fit_check(gate->node, &place, spare.fits);
    const struct replacement before = *replacement_newest(group_replica(first));
    const uint64_t id = replacement_offer(group_replica(first), &spare, problem);
    const struct replacement *now = replacement_newest(group_replica(first));

    if (now->stage == REPLACEMENT_RUNNING && (before.stage != REPLACEMENT_RUNNING || before.old_id != now->old_id)) {
        offers_report_choice(gate, NULL, now->address);
    }
    return id;
}

static void note_objection(struct gate *gate, const char *address, uint64_t process, const char *objection)
{
    struct gate_candidate c = {.kind = APPLICANT_SPARE};

    if (address_parse(address, &c.node)) {
        (void)snprintf(c.refusal, sizeof c.refusal, "%s", objection);
        note_decision(gate, note_offer(gate, &c.node, process), &c);
    }
}

/* Fills in the answer to an offer, and returns the problem to report in it. `problem` is the result of check(). A
 * refused spare learns the members too, so that each of them can warn of it. */
static const char *consider(struct gate *gate, const struct replica_info *info, const struct offer *offer,
                            const char *problem, struct offer_answer *answer)
{
    struct group *first = gate->first_group;

    memcpy(answer->group, group_uuid(first), sizeof answer->group);
    list_members(info, true, answer->members);
    list_members(info, false, answer->members);
    if (problem != NULL) {
        replacement_withdraw(group_replica(first), offer->address);
        return problem;
    }
    problem = "";
    if (memcmp(offer->group, answer->group, sizeof offer->group) == 0) {
        answer->id = pass_on(gate, info, offer, &problem);
    }
    return has_member_in(info, region_of(offer->address))
               ? problem
               : "no member is in its region: run `lockstep region add`, or check the option spare";
}

size_t offers_answer(struct gate *gate, const void *bytes, size_t len, const struct tls *tls, void *out)
{
    struct group *first = gate->first_group;
    struct offer_answer answer = {.magic = OFFER_MAGIC};
    struct replica_info info;
    struct offer offer;

    if (!offer_decode(bytes, len, &offer)) {
        return 0;
    }
    replica_info(group_replica(first), &info);
    const struct offer sent = offer;
    complete_address(first, &offer);
    const char *problem = objection(&info, offer.address, tls);
    if (problem != NULL) {
        note_objection(gate, offer.address, offer_process(&sent), problem);
    } else if (info.leader == 0 || info.role == REPLICA_REMOVED || group_is_retired(first)) {
        problem = "no leader is known, and no node is replaced without a quorum";
    } else {
        problem = consider(gate, &info, &offer, check(gate, &info, &sent, offer.address, tls), &answer);
    }
    (void)snprintf(answer.problem, sizeof answer.problem, "%s", problem);
    memcpy(out, &answer, sizeof answer);
    return sizeof answer;
}
