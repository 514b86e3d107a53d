#include "cmd/lockstepd/session/users/accounting.h"

#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

static struct user_usage *row_of(struct sessions *owner, const struct acl_user *user)
{
    struct user_usages *usages = &owner->observer.users;
    struct user_usage *row = user != NULL ? user_usages_get(usages, user->id, user->name) : NULL;

    return row != NULL ? row : &usages->nobody;
}

void accounting_assign(struct session *s, const struct acl_user *user)
{
    if (s->usage->id != (user != NULL ? user->id : 0)) {
        s->usage->connections -= s->usage->id != 0;
        s->usage = row_of(s->owner, user);
        s->usage->connections += s->usage->id != 0;
    }
}

void accounting_add_time(void *sessions, const struct meter_call *call, uint64_t ns)
{
    struct sessions *owner = sessions;

    if (call->session == NULL || call->session->reports) { /* the client's node gets the time, and counts it */
        return;
    }
    struct user_usage *row = user_usages_find(&owner->observer.users, call->session->user.id);
    if (row == NULL) {
        row = row_of(owner, acl_users_find_id(&owner->permissions->users, call->session->user.id));
    }
    row->cpu_ns += ns;
}

void accounting_tick(struct sessions *owner)
{
    struct user_usages *usages = &owner->observer.users;

    for (struct user_usage *row = user_usages_next(usages, NULL), *next; row != NULL; row = next) {
        next = user_usages_next(usages, row);
        if (row->connections == 0 && acl_users_find(&owner->permissions->users, arg_of(row->name)) == NULL) {
            user_usages_remove(usages, row);
        }
    }
}
