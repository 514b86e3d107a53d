/* Each fact has one source. The list is that of the first shard's log, and the highest version wins. A shard's members
 * are what its leader says, or what the list says while no leader is linked. A slot's owner is the one with the highest
 * epoch. */
#include "base/levels.h"
#include "cmd/lockstepd/node/shards/shards_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "consensus/plant.h"
#include "store/prefixes.h"
#include "store/prepared.h"
#include "store/recovery.h"
#include "store/settings.h"

bool directory_open(struct shards *shards)
{
    for (struct shards *at = shards->first; at != NULL; at = at->next) {
        if (at->directory == NULL && (at->directory = calloc(1, sizeof *at->directory)) == NULL) {
            return false;
        }
    }
    return true;
}

void directory_free(struct directory *d)
{
    if (d == NULL) {
        return;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        for (unsigned i = 0; i < d->list.rows[number].shard.n_members; i++) {
            idle_links_reset(&d->contacts[number][i]);
        }
    }
    free(d->announced.iov_base);
    free(d);
}

const struct shard *shards_get(const struct shards *shards, unsigned number)
{
    const struct directory *d = shards->directory;

    return d != NULL && number < STORE_SHARDS_MAX && d->list.rows[number].since != 0 ? &d->list.rows[number].shard
                                                                                     : NULL;
}

uint64_t shards_since(const struct shards *shards, unsigned number)
{
    return shards_get(shards, number) != NULL ? shards->directory->list.rows[number].since : 0;
}

uint64_t shards_identity(const struct shards *shards, unsigned number)
{
    const uint64_t since = shards_since(shards, number);
    const bool is_own_first = number == 0 && !shards_is_further(shards) && (shards->own == 0 || since == 0);

    return is_own_first ? UINT64_MAX : since;
}

static void note_change(struct shards *shards)
{
    shards->has_changed = true;
    shards->log.is_due = true;
}

void directory_take_level(struct shards *shards, unsigned number, unsigned level)
{
    struct directory *d = shards->directory;
    const uint64_t bit = UINT64_C(1) << number;

    if (level > d->list.rows[number].shard.level) {
        d->list.rows[number].shard.level = level;
        d->old_shards = level < LEVEL_PREPARED ? d->old_shards | bit : d->old_shards & ~bit;
        shards->has_changed = true;
    }
}

/* A shard that has not reported its level does not count: it must not stop transactions between the others. A node that
 * has just started may not know its own level, and leaves the refusal to the coordinator. */
bool shards_have_transactions(const struct shards *shards)
{
    return (shards->directory == NULL || shards->directory->old_shards == 0) &&
           replica_feature_level_may_be(group_replica(shards_group(shards)), LEVEL_PREPARED);
}

bool shards_secondaries_have_level(const struct shards *shards, unsigned level)
{
    for (unsigned i = 1; i < STORE_SHARDS_MAX; i++) {
        const struct shard *shard = shards_get(shards, i);
        if (shard != NULL && shard->level < level) {
            return false;
        }
    }
    return true;
}

/* --- Owners ------------------------------------------------------------------------------------------------------- */

unsigned shards_owner(const struct shards *shards, unsigned slot, uint64_t *epoch)
{
    const struct directory *d = shards->directory;
    const struct store *store = group_store(shards_group(shards));
    struct store_slot known = {0};

    assert(slot < KEY_SLOTS);
    /* While recovering, ignore the store's owners: a lost shard's copy may have a `give` that was never committed. */
    if (store_is_sharded(store) && store_shard(store) == shards_own(shards)) {
        if (!store_is_recovering(store)) {
            known.owner = store_slot_owner(store, slot, &known.epoch);
            known.owner = known.epoch != 0 ? known.owner : 0;
        } else if (store_slot_state(store, slot) == STORE_SLOT_READY) {
            known.owner = shards_own(shards); /* until another shard claims it */
        }
    }
    if (d != NULL && d->epochs[slot] > (PLANT(PLANT_EPOCHS_UNCOMPARED) ? 0 : known.epoch)) {
        known.owner = d->owners[slot];
        known.epoch = d->epochs[slot];
    }
    if (epoch != NULL) {
        *epoch = known.epoch;
    }
    return known.owner;
}

unsigned shards_run_end(const struct shards *shards, unsigned slot)
{
    const unsigned stored = store_slot_run_end(group_store(shards_group(shards)), slot);
    const unsigned heard =
        shards->directory != NULL ? slot_set_next(&shards->directory->run_starts, slot + 1) : KEY_SLOTS;

    return stored < heard ? stored : heard;
}

static void review_run_start(struct directory *d, unsigned slot)
{
    if (slot > 0 && slot < KEY_SLOTS) {
        const bool differs = d->owners[slot] != d->owners[slot - 1] || d->epochs[slot] != d->epochs[slot - 1];
        (void)slot_set_put(&d->run_starts, slot, slot + 1, differs);
    }
}

void directory_learn(struct shards *shards, unsigned first, unsigned end, unsigned owner, uint64_t epoch)
{
    struct directory *d = shards->directory;
    uint64_t known;

    if (shards->own == SHARD_UNLISTED || first >= KEY_SLOTS || owner >= STORE_SHARDS_MAX || epoch > INT64_MAX ||
        (epoch <= d->epochs[first] && !PLANT(PLANT_EPOCHS_UNCOMPARED))) {
        return;
    }
    (void)shards_owner(shards, first, &known);
    for (unsigned slot = first; slot < end; slot++) {
        d->owners[slot] = (uint8_t)owner;
        d->epochs[slot] = epoch;
    }
    review_run_start(d, first);
    review_run_start(d, end);
    rollback_forget_owner(shards, first, end);
    if (epoch > known) {
        shards->has_changed = true;
        shards->log.lacks_owners = true;
    }
}

void shards_learn(struct shards *shards, unsigned slot, unsigned owner, uint64_t epoch)
{
    directory_learn(shards, slot, slot + 1, owner, epoch);
}

/* --- Members and leaders ------------------------------------------------------------------------------------------ */

/* Returns the index of member `id`, or n_members if there is none. */
static unsigned member_index(const struct shard *shard, uint64_t id)
{
    unsigned i = 0;

    while (i < shard->n_members && shard->members[i].id != id) {
        i++;
    }
    return i;
}

struct contact *directory_contact(const struct shards *shards, struct shard_peer peer)
{
    const struct shard *shard = shards->own != SHARD_UNLISTED ? shards_get(shards, peer.shard) : NULL;
    const unsigned i = shard != NULL ? member_index(shard, peer.id) : 0;

    return shard != NULL && i < shard->n_members ? &shards->directory->contacts[peer.shard][i] : NULL;
}

struct shard_node directory_node(const struct shards *shards, struct shard_peer peer)
{
    const struct shard *shard = shards_get(shards, peer.shard);
    struct shard_node node = {.id = peer.id};

    assert(shard != NULL);
    memcpy(node.uuid, shard->uuid, sizeof node.uuid);
    return node;
}

struct shard_peer directory_peer(const struct shards *shards, const struct shard_node *node)
{
    const struct directory *d = shards->directory;

    return (struct shard_peer){d != NULL ? shard_list_find(&d->list, node->uuid) : SHARD_UNLISTED, node->id};
}

static bool is_self(const struct shards *shards, unsigned number, uint64_t id)
{
    return number == shards->own && id == node_config(shards->node)->id;
}

/* The leader is the linked member with the highest term among those that claim to lead. */
static void review_leader(struct shards *shards, struct shard *shard, const struct contact *contacts)
{
    uint64_t term = 0, leader = 0;

    for (unsigned i = 0; i < shard->n_members; i++) {
        if (shard->members[i].is_linked && contacts[i].leads && contacts[i].term >= term) {
            term = contacts[i].term;
            leader = shard->members[i].id;
        }
    }
    bool is_led = leader != 0;
    if (shard->number == shards->own && shards->seen.leader != 0 && shards->seen.term > term) {
        term = shards->seen.term;
        leader = shards->seen.leader;
        is_led = false;
    }
    if (is_led != shard->is_led || (leader != 0 && (leader != shard->leader || term != shard->term))) {
        shard->is_led = is_led;
        shard->term = leader != 0 ? term : shard->term;
        shard->leader = leader != 0 ? leader : shard->leader;
        shards->has_changed = true;
    }
}

void directory_review(struct shards *shards, unsigned number)
{
    struct shard *shard = &shards->directory->list.rows[number].shard;
    struct contact *contacts = shards->directory->contacts[number];
    unsigned flipped = 0;

    for (unsigned i = 0; i < shard->n_members; i++) {
        struct shard_member *m = &shard->members[i];
        struct contact *c = &contacts[i];
        const bool self = is_self(shards, number, m->id);
        if (self) {
            *c = (struct contact){
                .leads = shards->seen.leads, .term = shards->seen.term, .redirect_port = shards_redirect_port(shards)};
        }
        if (c->redirect_port != 0 && c->redirect_port != m->redirect_port) {
            m->redirect_port = c->redirect_port;
            note_change(shards);
        }
        const bool is_linked = self || (c->is_up && c->is_heard) || c->link.state != LINK_OPEN;
        flipped |= !self && is_linked != m->is_linked ? 1u << i : 0;
        m->is_linked = is_linked;
    }
    views_apply(shards, number);
    review_leader(shards, shard, contacts);
    for (unsigned i = 0; i < shard->n_members; i++) {
        if ((flipped >> i & 1) != 0) {
            shards_notify_linked(shards, (struct shard_peer){number, shard->members[i].id},
                                 shard->members[i].is_linked);
        }
    }
}

static void unlink_member(struct shards *shards, unsigned number, unsigned i)
{
    struct contact *c = &shards->directory->contacts[number][i];

    c->is_up = c->is_heard = false;
    idle_links_reset(c);
    directory_review(shards, number);
}

static bool has_same_members(const struct shard *a, const struct shard *b)
{
    bool is_same = a->n_members == b->n_members;

    for (unsigned i = 0; is_same && i < a->n_members; i++) {
        const struct shard_member *x = &a->members[i], *y = &b->members[i];
        is_same = x->id == y->id && x->port == y->port && x->peer_port == y->peer_port &&
                  strcmp(x->host, y->host) == 0 && strcmp(x->region, y->region) == 0;
    }
    return is_same;
}

static void replace_members(struct shards *shards, unsigned number, const struct shard *from)
{
    struct directory *d = shards->directory;
    struct shard *shard = &d->list.rows[number].shard;
    struct shard_member members[REPLICA_SERVERS_MAX];
    struct contact contacts[REPLICA_SERVERS_MAX] = {{0}};
    bool loses = false;

    for (unsigned i = 0; i < shard->n_members; i++) {
        if (member_index(from, shard->members[i].id) == from->n_members) {
            unlink_member(shards, number, i);
            loses = true;
        }
    }
    for (unsigned i = 0; i < from->n_members; i++) {
        const unsigned old = member_index(shard, from->members[i].id);
        const bool stays = old < shard->n_members;
        members[i] = from->members[i];
        members[i].is_linked = stays && shard->members[old].is_linked;
        if (stays) {
            contacts[i] = d->contacts[number][old];
            members[i].redirect_port = shard->members[old].redirect_port;
        }
    }
    memcpy(shard->members, members, from->n_members * sizeof members[0]);
    memcpy(d->contacts[number], contacts, sizeof contacts);
    shard->n_members = from->n_members;
    d->addresses_changed = true;
    if (loses) {
        directory_update_transport(shards); /* at once, so that a node which is wanted again gets a new link */
    }
    note_change(shards);
}

static void take_members(struct shards *shards, unsigned number, const struct shard *from)
{
    struct shard *shard = &shards->directory->list.rows[number].shard;

    if (!has_same_members(shard, from)) {
        replace_members(shards, number, from);
        gossip_announce(shards, number == shards->own ? DUE_STATE : 0);
    }
    for (unsigned i = 0; i < shard->n_members; i++) {
        if (shard->members[i].redirect_port == 0) {
            shard->members[i].redirect_port = from->members[i].redirect_port;
        }
    }
    directory_review(shards, number);
}

void directory_take_members(struct shards *shards, unsigned number, const struct shard *from)
{
    assert(shards_has_list(shards));
    for (struct shards *at = shards; at != NULL; at = at->next) {
        take_members(at, number, from);
    }
}

/* True if a member of the shard claims to lead, even if the link to it is not up yet. */
static bool has_leader_contact(const struct directory *d, unsigned number)
{
    bool has = false;

    for (unsigned i = 0; i < d->list.rows[number].shard.n_members; i++) {
        has = has || d->contacts[number][i].leads;
    }
    return has;
}

void directory_take_addresses(struct shards *shards, unsigned number, const struct shard *from)
{
    const struct directory *d = shards->directory;
    struct shard known = d->list.rows[number].shard;

    if (has_leader_contact(d, number)) {
        return;
    }
    for (unsigned i = 0; i < known.n_members; i++) {
        const unsigned told = member_index(from, known.members[i].id);
        if (told < from->n_members && !d->contacts[number][i].is_up) {
            known.members[i] = from->members[told];
        }
    }
    directory_take_members(shards, number, &known);
}

void directory_own_members(struct shards *shards, struct shard *shard)
{
    struct member members[REPLICA_SERVERS_MAX];
    struct replica_info info;

    shard->n_members = members_get(shards->node, &info, members);
    for (unsigned i = 0; i < shard->n_members; i++) {
        struct shard_member *m = &shard->members[i];
        *m = (struct shard_member){.id = members[i].id, .port = members[i].port, .peer_port = members[i].peer_port};
        memcpy(m->host, members[i].host, sizeof m->host);
        memcpy(m->region, members[i].region, sizeof m->region);
    }
}

/* --- The list ----------------------------------------------------------------------------------------------------- */

static bool is_same_shard(const struct shard_row *a, const struct shard_row *b)
{
    return a->since == b->since && memcmp(a->shard.uuid, b->shard.uuid, sizeof a->shard.uuid) == 0;
}

/* True if the list belongs to this cluster. Where possible, this compares more than the first half of the uuid, since
 * clusters with the same name and the same first ids share that half. */
static bool is_of_this_cluster(const struct shards *shards, const struct shard_list *list)
{
    const uint8_t *uuid = shards_uuid(shards);

    if (!shard_uuid_is_further(uuid)) {
        return memcmp(list->first, uuid, sizeof list->first) == 0;
    }
    if (shards->directory != NULL && shards->directory->list.version > 0) {
        /* A recovery of the first shard changes the rest of its uuid. */
        return memcmp(list->first, shards->directory->list.first, SHARD_KEPT_BYTES) == 0;
    }
    return shard_uuid_same_cluster(list->first, uuid);
}

/* Forget the shards that are not in `list`, or all if this node's own one is not. */
static void forget_shards(struct shards *shards, const struct shard_list *list)
{
    struct directory *d = shards->directory;
    const bool stays =
        shards->own != SHARD_UNLISTED && is_same_shard(&d->list.rows[shards->own], &list->rows[shards->own]);

    if (!stays || d->list.rows[0].since != list->rows[0].since) {
        memset(d->epochs, 0, sizeof d->epochs); /* epochs restart when shards are turned on again */
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        struct shard_row *row = &d->list.rows[number];
        if (row->since != 0 && (!stays || !is_same_shard(row, &list->rows[number]))) {
            for (unsigned i = 0; i < row->shard.n_members; i++) {
                unlink_member(shards, number, i);
            }
            *row = (struct shard_row){0};
            d->views[number] = (struct views){0};
            d->old_shards &= ~(UINT64_C(1) << number);
        }
    }
    shards->own = stays ? shards->own : SHARD_UNLISTED;
    memset(d->guests, 0, sizeof d->guests);
    d->addresses_changed = true;
    directory_update_transport(shards); /* so that a node which is wanted again gets a new link */
}

/* Adopt a list. `led` has a bit for each shard with a known leader; such a shard keeps the members that it reported. */
static void take_list(struct shards *shards, const struct shard_list *list, uint64_t led)
{
    struct directory *d = shards->directory;
    forget_shards(shards, list);
    d->list.version = list->version;
    d->list.together = list->together;
    memcpy(d->list.first, list->first, sizeof list->first);
    const unsigned own = shard_list_find(list, shards_uuid(shards));
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard_row *from = &list->rows[number];
        struct shard_row *row = &d->list.rows[number];
        if (from->since == 0) {
            continue;
        }
        const bool is_known = row->since != 0 && ((led >> number & 1) != 0 || number == own);
        row->since = from->since;
        row->shard.number = number;
        row->shard.is_draining = from->shard.is_draining;
        memcpy(row->shard.uuid, from->shard.uuid, sizeof row->shard.uuid);
        memcpy(row->shard.name, from->shard.name, sizeof row->shard.name);
        if (!is_known) {
            take_members(shards, number, &from->shard);
        }
    }
    shards->own = own;
    if (own != SHARD_UNLISTED) {
        directory_review(shards, own);
    }
    d->addresses_changed = true;
    note_change(shards);
    gossip_announce(shards, DUE_STATE);
}

void directory_take_list(struct shards *shards, const struct shard_list *list)
{
    uint64_t led = 0;

    assert(shards_has_list(shards));
    if (!is_of_this_cluster(shards, list) || !directory_open(shards) ||
        list->version <= shards->directory->list.version) {
        return;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        led |= (uint64_t)has_leader_contact(shards->directory, number) << number;
    }
    for (struct shards *at = shards; at != NULL; at = at->next) {
        take_list(at, list, led);
    }
}

/* --- This node's group -------------------------------------------------------------------------------------------- */

static struct own_state own_state(const struct shards *shards)
{
    const struct store *store = group_store(shards_group(shards));
    const struct replica *replica = group_replica(shards_group(shards));

    return (struct own_state){.settings = store_settings_digest(store),
                              .slots = store_slots_digest(store),
                              .prefixes = store_prefixes_digest(store),
                              .term = replica_term(replica),
                              .leader = replica_leader(replica),
                              .level = replica_feature_level(replica),
                              .leads = replica_is_leader(replica)};
}

static bool has_same_role(const struct own_state *a, const struct own_state *b)
{
    return a->term == b->term && a->leader == b->leader && a->leads == b->leads && a->level == b->level;
}

bool directory_is_stale(const struct shards *shards)
{
    const struct own_state now = own_state(shards);

    return now.settings != shards->seen.settings || now.slots != shards->seen.slots ||
           now.prefixes != shards->seen.prefixes || !has_same_role(&now, &shards->seen);
}

/* `lockstep region recover` gives a group another uuid. The other groups have recorded that. */
static void find_lost_uuid(struct shards *shards, const struct shard_list *list)
{
    const uint8_t *now = group_uuid(shards_group(shards));

    for (unsigned number = 0; number < STORE_SHARDS_MAX && shards->next != NULL; number++) {
        const uint8_t *listed = number == 0 ? list->first : list->rows[number].shard.uuid;
        if (memcmp(listed, now, sizeof list->first) != 0 && successor_comes_after(shards->node, listed, now)) {
            memcpy(shards->lost_uuid, listed, sizeof shards->lost_uuid);
            shards->has_lost_uuid = true;
        }
    }
}

/* True if the list may name this shard by a former uuid, whose record in another group is not loaded yet. */
static bool may_find_itself(const struct shards *shards, const struct shard_list *list)
{
    return shards->next != NULL && shard_list_find(list, shards_uuid(shards)) == SHARD_UNLISTED;
}

static void follow_list(struct shards *shards)
{
    const struct store *store = group_store(shards_group(shards));

    if (shard_list_stored_version(store) <= (shards->directory != NULL ? shards->directory->list.version : 0)) {
        return;
    }
    struct shard_list *list = calloc(1, sizeof *list);
    if (list == NULL || !directory_open(shards)) {
        shards->seen.settings = 0; /* makes the next call try again */
    } else if (shard_list_load(list, store)) {
        find_lost_uuid(shards, list);
        if (!shards_is_further(shards) || shards->own != SHARD_UNLISTED || !may_find_itself(shards, list)) {
            directory_take_list(shards, list);
        }
    }
    free(list);
}

/* Replace wildcard hosts by those in the list. A node that binds all addresses and has no member line doesn't know its
 * own address, but the list has the one by which it was added. */
static void keep_hosts(struct shard *own, const struct shard *listed)
{
    for (struct shard_member *m = own->members; m < own->members + own->n_members; m++) {
        const unsigned i = member_index(listed, m->id);
        if (address_is_wildcard(m->host) && i < listed->n_members) {
            memcpy(m->host, listed->members[i].host, sizeof m->host);
        }
    }
}

static void follow_members(struct shards *shards)
{
    struct shard own = *shards_get(shards, shards->own);

    directory_own_members(shards, &own);
    keep_hosts(&own, shards_get(shards, shards->own));
    if (shard_is_valid(&own)) {
        directory_take_members(shards, shards->own, &own);
    }
}

void directory_follow(struct shards *shards)
{
    const struct own_state before = shards->seen, now = own_state(shards);

    shards->seen = now;
    if (shards_has_list(shards) &&
        (now.settings != before.settings || (shards->next != NULL && shards->own == SHARD_UNLISTED))) {
        follow_list(shards);
    }
    if (now.settings != before.settings) {
        shards->log.is_due = shards->directory != NULL || shards->log.plan != NULL;
    }
    if (now.prefixes != before.prefixes) {
        shards->has_changed = true;
    }
    if (now.slots != before.slots) {
        note_change(shards);
        shards->log.lacks_owners = true;
    }
    if (shards->own == SHARD_UNLISTED) {
        return;
    }
    assert(shards->directory != NULL);
    if (shards_has_list(shards)) {
        follow_members(shards);
    }
    directory_review(shards, shards->own);
    if (now.leads) {
        directory_take_level(shards, shards->own, now.level);
    }
    const bool is_new_reign = now.leads && (!before.leads || now.term != before.term);
    gossip_announce(shards, (is_new_reign || now.leads != before.leads ? DUE_STATE : 0) |
                                (now.level != before.level ? DUE_STATE | DUE_VIEWS : 0) |
                                (is_new_reign ? DUE_OWNERS | DUE_VIEWS : 0));
    if (now.leads && now.slots != before.slots) {
        shards->directory->owners_changed = shards->directory->has_due = true;
    }
}

/* --- The transport ------------------------------------------------------------------------------------------------ */

static unsigned list_addresses(const struct shards *shards, struct shard_address *addresses)
{
    const struct directory *d = shards->directory;
    unsigned n = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX && shards->own != SHARD_UNLISTED; number++) {
        const struct shard *shard = shards_get(shards, number);
        for (unsigned i = 0; shard != NULL && i < shard->n_members; i++) {
            const struct shard_member *m = &shard->members[i];
            if (!is_self(shards, number, m->id)) {
                const struct shard_peer peer = {number, m->id};
                addresses[n] = (struct shard_address){directory_node(shards, peer), shard->name, m->host, m->peer_port,
                                                      idle_links_wish(shards, peer)};
                seed_divert(&d->seed, peer, &addresses[n++]);
            }
        }
    }
    for (unsigned i = 0; i < SHARD_GUESTS_MAX; i++) {
        const struct guest *g = &d->guests[i];
        if (g->node.id != 0) {
            addresses[n++] =
                (struct shard_address){g->node, g->shard_name, g->member.host, g->member.peer_port, SHARD_LINK_OPEN};
        }
    }
    assert(n <= SHARD_LINKS_MAX);
    return n;
}

void directory_update_transport(struct shards *shards)
{
    struct directory *d = shards->directory;
    struct shard_address *addresses =
        shards_has_list(shards) && d->addresses_changed ? malloc(SHARD_LINKS_MAX * sizeof *addresses) : NULL;

    if (addresses != NULL) {
        const struct shard *own = shards_get(shards, shards->own);
        d->addresses_changed = !shard_transport_want(shards->node, own != NULL ? own->name : "", addresses,
                                                     list_addresses(shards, addresses));
        free(addresses);
    }
}
