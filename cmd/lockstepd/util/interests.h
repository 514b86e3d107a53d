/* Who is interested in which names: a relation between parties and topics that can be walked from both sides. Clients
 * and their channels are one, and so are clients and the keys that they cache. A party is known by the head of the list
 * of its interests, which it owns. A topic exists while somebody is interested in it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_INTERESTS_H
#define LOCKSTEP_LOCKSTEPD_UTIL_INTERESTS_H

#include <sys/uio.h>

#include "cmd/lockstepd/util/buckets.h"

/* Topics of different kinds are different, even if their names are equal. */
#define TOPIC_KINDS 3u

struct topic {
    struct hashed place;
    struct list link;      /* in interests.of_kind */
    struct list interests; /* by topic_link, oldest first */
    unsigned kind;
    size_t len;
    char name[];
};

struct interest {
    struct hashed place;
    struct list topic_link, party_link;
    struct topic *topic;
    struct list *party;
    uint32_t value; /* free for the owner's use; initially 0 */
};

struct interests {
    /* public, read only; the owner may reorder the lists */
    struct list of_kind[TOPIC_KINDS]; /* topics, oldest first */
    size_t n_topics[TOPIC_KINDS];     /* the lengths of those lists */
    struct buckets topics, pairs;     /* topics by kind and name, and interests by party and topic */
    size_t bytes;                     /* of the topics and interests */
};

void interests_init(struct interests *all);
/* Call it after the last interest was removed. */
void interests_fini(struct interests *all);

/* Returns the topic, or NULL if nobody is interested in it. */
struct topic *topic_find(const struct interests *all, unsigned kind, struct iovec name);
static inline struct iovec topic_name(const struct topic *topic)
{
    return (struct iovec){(void *)(uintptr_t)topic->name, topic->len};
}

/* Returns the party's interest in the name, or NULL if it has none. */
struct interest *interest_find(const struct interests *all, const struct list *party, unsigned kind, struct iovec name);
/* Returns the party's interest in the name, and adds it if needed. Copies the name. Returns NULL if out of memory. */
struct interest *interest_add(struct interests *all, struct list *party, unsigned kind, struct iovec name);
/* Frees the interest, and its topic with the last one. */
void interest_remove(struct interests *all, struct interest *interest);
/* Returns the memory that the interest takes if it is the only one in its topic. */
static inline size_t interest_bytes(const struct interest *interest)
{
    return sizeof *interest + sizeof *interest->topic + interest->topic->len;
}

#endif
