#include "cmd/lockstepd/node/links/linked.h"

#include <stddef.h>

/* A duplicate of a member is reported once it has kept connecting for this long, and until it has been silent for this
 * long. */
#define DUPLICATE_MS 2500u

struct linked *linked_find(struct linked_nodes *nodes, uint64_t id)
{
    for (unsigned i = 0; i < nodes->n; i++) {
        if (nodes->list[i].id == id) {
            return &nodes->list[i];
        }
    }
    return NULL;
}

struct linked *linked_add(struct linked_nodes *nodes, uint64_t id)
{
    if (nodes->n == LINKED_MAX) {
        return NULL;
    }
    nodes->list[nodes->n] = (struct linked){.id = id};
    return &nodes->list[nodes->n++];
}

void linked_remove(struct linked_nodes *nodes, struct linked *linked)
{
    *linked = nodes->list[--nodes->n];
}

struct known_node linked_identity(const struct hello *hello)
{
    return (struct known_node){hello->id, hello->copy, hello->incarnation};
}

bool linked_note_duplicate(struct linked *linked, const struct hello *hello, uint64_t now_ms)
{
    if (linked->process == 0 || hello->process == 0 || hello->process == linked->process ||
        hello->incarnation != linked->answer.incarnation) {
        return false;
    }
    linked->other_since_ms = now_ms < linked->other_ms + DUPLICATE_MS ? linked->other_since_ms : now_ms;
    linked->other_ms = now_ms;
    return true;
}

bool linked_has_duplicate(const struct linked *linked, uint64_t now_ms)
{
    return linked->other_ms >= linked->other_since_ms + DUPLICATE_MS && now_ms < linked->other_ms + DUPLICATE_MS;
}
