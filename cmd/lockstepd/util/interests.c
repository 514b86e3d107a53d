#include "cmd/lockstepd/util/interests.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/refusable.h"
#include "cmd/lockstepd/util/name_hash.h"

void interests_init(struct interests *all)
{
    *all = (struct interests){.topics = {.n = 0}};
    for (unsigned kind = 0; kind < TOPIC_KINDS; kind++) {
        list_init(&all->of_kind[kind]);
    }
}

void interests_fini(struct interests *all)
{
    assert(all->pairs.n == 0);
    assert(all->topics.n == 0);
    buckets_fini(&all->topics);
    buckets_fini(&all->pairs);
}

struct topic *topic_find(const struct interests *all, unsigned kind, struct iovec name)
{
    assert(kind < TOPIC_KINDS);
    struct hashed *at = all->n_topics[kind] > 0 ? buckets_first(&all->topics, name_hash(name, kind)) : NULL;

    for (; at != NULL; at = buckets_next(&all->topics, at)) {
        struct topic *topic = LIST_OWNER(at, struct topic, place);
        if (topic->kind == kind && topic->len == name.iov_len &&
            (topic->len == 0 || memcmp(topic->name, name.iov_base, topic->len) == 0)) {
            return topic;
        }
    }
    return NULL;
}

/* Returns a new topic, or NULL if memory is exhausted. */
static struct topic *topic_new(struct interests *all, unsigned kind, struct iovec name)
{
    struct topic *topic = malloc(sizeof *topic + name.iov_len);

    if (topic == NULL) {
        return NULL;
    }
    *topic = (struct topic){.kind = kind, .len = name.iov_len};
    if (name.iov_len > 0) {
        memcpy(topic->name, name.iov_base, name.iov_len);
    }
    list_init(&topic->interests);
    list_push(&all->of_kind[kind], &topic->link);
    buckets_add(&all->topics, &topic->place, name_hash(name, kind));
    all->n_topics[kind]++;
    return topic;
}

static uint64_t pair_hash(const struct list *party, const struct topic *topic)
{
    const uintptr_t both[] = {(uintptr_t)party, (uintptr_t)topic};

    return XXH3_64bits(both, sizeof both);
}

static struct interest *pair_find(const struct interests *all, const struct list *party, const struct topic *topic)
{
    struct hashed *at = topic != NULL ? buckets_first(&all->pairs, pair_hash(party, topic)) : NULL;

    for (; at != NULL; at = buckets_next(&all->pairs, at)) {
        struct interest *interest = LIST_OWNER(at, struct interest, place);
        if (interest->party == party && interest->topic == topic) {
            return interest;
        }
    }
    return NULL;
}

struct interest *interest_find(const struct interests *all, const struct list *party, unsigned kind, struct iovec name)
{
    return pair_find(all, party, topic_find(all, kind, name));
}

struct interest *interest_add(struct interests *all, struct list *party, unsigned kind, struct iovec name)
{
    struct topic *topic = topic_find(all, kind, name);
    struct interest *interest = pair_find(all, party, topic);

    if (interest != NULL) {
        return interest;
    }
    const size_t bytes = sizeof *interest + (topic == NULL ? sizeof *topic + name.iov_len : 0);
    if (refusable_asks(all->bytes, bytes) && !refusable_fits(0, REFUSABLE_BYTES_MIN + bytes)) {
        return NULL;
    }
    interest = malloc(sizeof *interest);
    topic = topic != NULL || interest == NULL ? topic : topic_new(all, kind, name);
    if (interest == NULL || topic == NULL) {
        free(interest);
        return NULL;
    }
    all->bytes += bytes;
    *interest = (struct interest){.topic = topic, .party = party};
    buckets_add(&all->pairs, &interest->place, pair_hash(party, topic));
    list_push(&topic->interests, &interest->topic_link);
    list_push(party, &interest->party_link);
    return interest;
}

void interest_remove(struct interests *all, struct interest *interest)
{
    struct topic *topic = interest->topic;

    buckets_remove(&all->pairs, &interest->place);
    list_remove(&interest->topic_link);
    list_remove(&interest->party_link);
    free(interest);
    all->bytes -= sizeof *interest;
    if (list_empty(&topic->interests)) {
        all->bytes -= sizeof *topic + topic->len;
        buckets_remove(&all->topics, &topic->place);
        list_remove(&topic->link);
        all->n_topics[topic->kind]--;
        free(topic);
    }
}
