#include "cmd/lockstepd/session/messages/own_changes.h"

#include <stdlib.h>

#include "base/array.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/session.h"

/* Limits the client's own revisions remembered for a lagging follower. Older changes are invalidated despite NOLOOP. */
#define MADE_MAX 4096u
#define NO_MEMORY "out of memory: the client could not be notified of changes any more"

/* The invalidation for one command or transaction, held back until it is known whether the client made it. */
struct message {
    struct list link;      /* in own_changes.messages */
    struct list open_link; /* in the list `open`, until the command is over */
    struct own_changes *own;
    const struct group *group;
    uint64_t revision; /* the command's last revision */
    uint64_t until;    /* held back until exec_session.ended reaches this */
    uint64_t n_names;
    bool is_being_sent; /* `names` is borrowed */
    struct resp_buffer names;
};

/* A change of the client that this node has not applied yet. */
struct made {
    const struct group *group;
    uint64_t revision;
};

struct own_changes {
    struct session *session;
    struct list messages; /* oldest first */
    size_t bytes;         /* the size of the key names in `messages` */
    size_t memory_bytes;  /* what `messages` take */
    struct made *made;    /* oldest first */
    unsigned n_made, made_capacity;
};

/* --- Messages ----------------------------------------------------------------------------------------------------- */

static void message_free(struct message *m)
{
    m->own->bytes -= m->names.len;
    m->own->memory_bytes -= sizeof *m + m->names.capacity;
    list_remove(&m->link);
    list_remove(&m->open_link);
    resp_buffer_fini(&m->names);
    free(m);
}

static void message_send(struct message *m)
{
    struct session *s = m->own->session;

    m->is_being_sent = true;
    if (s->conn != NULL && m->names.failed) {
        conn_close(s->conn, NO_MEMORY);
    } else if (s->conn != NULL) {
        tracking_invalidate(s, m->n_names, m->names.data, m->names.len);
    }
    message_free(m);
}

/* Returns the message for the command that the group is executing, created if necessary, or NULL if memory runs out. */
static struct message *message_open(struct own_changes *own, struct list *open, const struct group *group)
{
    for (struct list *l = own->messages.prev; l != &own->messages; l = l->prev) {
        struct message *m = LIST_OWNER(l, struct message, link);
        if (m->group == group) {
            if (!list_empty(&m->open_link)) {
                return m;
            }
            break;
        }
    }
    struct message *m = calloc(1, sizeof *m);
    if (m != NULL) {
        own->memory_bytes += sizeof *m;
        m->own = own;
        m->group = group;
        list_push(&own->messages, &m->link);
        list_push(open, &m->open_link);
    }
    return m;
}

void own_changes_add(struct own_changes *own, struct list *open, const struct group *group, struct iovec name)
{
    struct session *s = own->session;

    client_memory_check(s->owner);
    if (conn_is_closing(s->conn)) {
        return;
    }
    struct message *m = message_open(own, open, group);
    if (m == NULL) {
        conn_close(s->conn, NO_MEMORY);
        return;
    }
    const size_t before = m->names.len, capacity = m->names.capacity;
    resp_write_bulk(&m->names, name.iov_base, name.iov_len);
    m->n_names++;
    own->bytes += m->names.len - before;
    own->memory_bytes += m->names.capacity - capacity;
    if (own->bytes > s->owner->config->client_output_bytes) {
        conn_close(s->conn, "output buffer limit reached");
    }
}

/* The messages themselves stay, since a caller may be walking them. */
void own_changes_free_names(struct own_changes *own)
{
    for (struct list *l = own->messages.next; l != &own->messages; l = l->next) {
        struct message *m = LIST_OWNER(l, struct message, link);
        if (!m->is_being_sent) {
            own->bytes -= m->names.len;
            own->memory_bytes -= m->names.capacity;
            resp_buffer_fini(&m->names);
            m->names.failed = true;
        }
    }
}

/* --- Whose change it was ------------------------------------------------------------------------------------------ */

/* True if the client made this revision. Also drops older ones: revisions are applied in order. */
static bool made_take(struct own_changes *own, const struct group *group, uint64_t revision)
{
    bool found = false;
    unsigned n = 0;

    for (unsigned i = 0; i < own->n_made; i++) {
        if (own->made[i].group != group || own->made[i].revision > revision) {
            own->made[n++] = own->made[i];
        } else {
            found = found || own->made[i].revision == revision;
        }
    }
    own->n_made = n;
    return found;
}

/* Remembers a revision that the client made. If memory runs out, the client gets the invalidation despite NOLOOP. */
static void made_add(struct own_changes *own, struct group *group, uint64_t revision)
{
    (void)made_take(own, group, store_revision(group_store(group)));
    struct made *made =
        own->n_made < MADE_MAX ? array_reserve(own->made, own->n_made, &own->made_capacity, sizeof *made) : NULL;
    if (made != NULL) {
        own->made = made;
        made[own->n_made++] = (struct made){group, revision};
    }
}

/* Returns how many requests the client has sent to the group, or 0 if all of them have ended. */
static uint64_t busy_until(const struct session *s, const struct group *group)
{
    const struct session_part *part = &s->first;

    while (part->group != group && part->next != NULL) {
        part = part->next;
    }
    return part->group == group && part->exec.ended != part->exec.submitted ? part->exec.submitted : 0;
}

bool own_changes_are_coming(const struct own_changes *own, const struct group *group)
{
    return own->n_made > 0 || busy_until(own->session, group) != 0;
}

void own_changes_command_ended(struct list *open, struct group *group)
{
    const uint64_t revision = store_revision(group_store(group));

    for (struct list *l = open->next, *next; l != open; l = next) {
        struct message *m = LIST_OWNER(l, struct message, open_link);
        next = l->next;
        if (m->group != group) {
            continue;
        }
        list_remove(&m->open_link);
        m->revision = revision;
        m->until = busy_until(m->own->session, group);
        if (made_take(m->own, group, revision)) {
            message_free(m);
        } else if (m->until == 0) {
            message_send(m);
        }
    }
}

/* Called when a request has ended. `revision` is the one that it made, or 0 if it made none. */
static void answered_cb(struct exec_session *exec, uint64_t revision)
{
    const struct session_part *part = (const struct session_part *)exec;
    struct own_changes *own = tracking_own_changes(part->session);
    bool found = false;

    for (struct list *l = own->messages.next, *next; l != &own->messages; l = next) {
        struct message *m = LIST_OWNER(l, struct message, link);
        next = l->next;
        if (m->group != part->group || !list_empty(&m->open_link)) {
            continue;
        }
        if (m->revision == revision) {
            found = true;
            message_free(m);
        } else if (m->until <= exec->ended) {
            message_send(m);
        } else if (m->revision > revision) {
            break; /* the remaining messages are newer */
        }
    }
    if (!found && revision > store_revision(group_store(part->group))) {
        made_add(own, part->group, revision);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct own_changes *own_changes_new(struct session *s)
{
    struct own_changes *own = calloc(1, sizeof *own);

    if (own != NULL) {
        own->session = s;
        list_init(&own->messages);
        s->first.exec.answered = answered_cb;
        parts_update(s);
    }
    return own;
}

void own_changes_drop(struct own_changes *own)
{
    while (!list_empty(&own->messages)) {
        message_free(LIST_OWNER(own->messages.next, struct message, link));
    }
}

void own_changes_free(struct own_changes *own)
{
    own->session->first.exec.answered = NULL;
    parts_update(own->session);
    while (!list_empty(&own->messages)) {
        message_send(LIST_OWNER(own->messages.next, struct message, link));
    }
    free(own->made);
    free(own);
}

size_t own_changes_bytes(const struct own_changes *own)
{
    return sizeof *own + own->made_capacity * sizeof own->made[0] + own->memory_bytes;
}
