#include "cmd/lockstepd/session/users/accounting.h"

#include "cmd/lockstepd/config/user_limits.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/name_hash.h"

static void set_limits(const struct sessions *owner, struct user_usage *row)
{
    const struct user_limits limits = user_limits_find(owner->config->user_limits, row->name);

    row->connections_max = limits.connections;
    row->requests_max = limits.requests;
}

static struct user_usage *row_of(struct sessions *owner, const struct acl_user *user)
{
    struct user_usages *usages = &owner->observer.users;

    if (user == NULL) {
        return &usages->nobody;
    }
    struct user_usage *row = user_usages_find(usages, user->id);
    if (row == NULL && (row = user_usages_get(usages, user->id, user->name)) != NULL) {
        set_limits(owner, row);
    }
    return row != NULL ? row : &usages->nobody;
}

struct user_usage *accounting_row(const struct session *s)
{
    const struct acl_user *user = s->kind == SESSION_CLIENT && s->login.is_trusted ? s->login.user : NULL;

    return user != NULL && user->id == s->usage->id ? s->usage : row_of(s->owner, user);
}

void accounting_assign(struct session *s, struct user_usage *row)
{
    s->usage->connections -= s->usage->id != 0;
    s->usage = row != NULL ? row : &s->owner->observer.users.nobody;
    s->usage->connections += s->usage->id != 0;
}

void accounting_add_time(void *sessions, const struct meter_call *call, uint64_t ns)
{
    struct sessions *owner = sessions;

    if (call->session->reports) { /* the client's node gets the time, and counts it */
        return;
    }
    struct user_usage *row = user_usages_find(&owner->observer.users, call->session->user.id);
    if (row == NULL) {
        row = row_of(owner, acl_users_find_id(&owner->permissions->users, call->session->user.id));
    }
    row->cpu_ns += ns;
}

void accounting_follow_limits(void *sessions)
{
    struct sessions *owner = sessions;
    struct user_usages *usages = &owner->observer.users;
    const char *text = owner->config != NULL ? owner->config->user_limits : ""; /* the node may still be starting */
    const uint64_t hash = text[0] != '\0' ? name_hash(arg_of(text), 0) : 0;

    if (hash == owner->user_limits_hash) {
        return;
    }
    owner->user_limits_hash = hash;
    for (struct user_usage *row = user_usages_next(usages, NULL); row != NULL; row = user_usages_next(usages, row)) {
        set_limits(owner, row);
    }
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        session_update_conditions(s);
    }
}

void accounting_tick(struct sessions *owner)
{
    struct user_usages *usages = &owner->observer.users;

    for (struct user_usage *row = user_usages_next(usages, NULL), *next; row != NULL; row = next) {
        next = user_usages_next(usages, row);
        if (row->connections == 0 && !row->bucket.has_rounds &&
            acl_users_find(&owner->permissions->users, arg_of(row->name)) == NULL) {
            user_usages_remove(usages, row);
        }
    }
}
