#include "cmd/lockstepd/node/spare/answer.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/naming/naming.h"
#include "cmd/lockstepd/node/spare/offer.h"
#include "consensus/members/replacement.h"
#include "net/peer.h"

/* A chosen spare learns its id with its next offer, and each member that hangs delays that by a timeout. */
#define START_S 10u

static_assert(sizeof(struct offer_answer) <= PEER_HELLO_BYTES_MAX, "an answer takes the place of a hello");

/* Clients have certificates of the same CA. That of a node names some node-ID, or is shared with a member. */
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

/* Why the node could not become a member; NULL: it could. */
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

/* As many as fit. */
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

/* However short its spare-after, a spare must not take over from another one that is still starting. */
static uint64_t after_us(struct group *first, const struct offer *offer)
{
    struct replacement_status status;

    replacement_status(group_replica(first), &status);
    return (status.last.stage == REPLACEMENT_RUNNING && offer->after_s < START_S ? START_S : offer->after_s) * 1000000;
}

size_t spare_answer(struct group *first, const void *bytes, size_t len, const struct tls *tls, void *out)
{
    struct offer_answer answer = {.magic = OFFER_MAGIC};
    struct replica_info info;
    struct offer offer;

    if (!offer_decode(bytes, len, &offer)) {
        return 0;
    }
    replica_info(group_replica(first), &info);
    complete_address(first, &offer);
    const char *problem = objection(&info, offer.address, tls);
    if (problem == NULL && (info.leader == 0 || info.role == REPLICA_REMOVED || group_is_retired(first))) {
        problem = "no leader is known, and no node is replaced without a quorum";
    }
    if (problem == NULL) {
        const struct spare_offer spare = {offer.address, after_us(first, &offer), was_met(first, &info, offer.address)};
        memcpy(answer.group, group_uuid(first), sizeof answer.group);
        list_members(&info, true, answer.members);
        list_members(&info, false, answer.members);
        problem = "";
        if (memcmp(offer.group, answer.group, sizeof offer.group) == 0) {
            answer.id = replacement_offer(group_replica(first), &spare, &problem);
        }
        if (!has_member_in(&info, region_of(offer.address))) {
            problem = "no member is in its region: run `lockstep region add`, or check the option spare";
        }
    }
    (void)snprintf(answer.problem, sizeof answer.problem, "%s", problem);
    memcpy(out, &answer, sizeof answer);
    return sizeof answer;
}
