#include "cmd/lockstepd/metrics/users.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/sessions.h"

/* In the ranking, an open connection weighs as much as a second of work. So a user that only leaks them is shown. */
#define CONNECTION_WEIGHT_US 1000000u

struct user_label user_label_of(const char *name)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.@";
    struct user_label label = {""};
    size_t len = 0;

    for (const char *c = name; *c != '\0' && len + sizeof "%XX" <= sizeof label.text; c++) {
        len += (size_t)snprintf(label.text + len, sizeof "%XX", strchr(plain, *c) != NULL ? "%c" : "%%%02X",
                                (unsigned char)*c);
    }
    return label;
}

/* The executor knows `default` as user 0 until its rules are stored. */
static uint64_t id_of(const struct sessions *owner, const struct executor_usage *usage)
{
    return usage->user != 0 ? usage->user : owner->permissions->users.standard->id;
}

static struct user_metrics of_clients(const struct sessions *owner, const struct acl_user *user)
{
    static const struct user_usage none;
    const struct user_usage *found = user_usages_find(&owner->observer.users, user->id);
    const struct user_usage *usage = found != NULL ? found : &none;

    return (struct user_metrics){.name = user->name,
                                 .id = user->id,
                                 .connections = usage->connections,
                                 .rejected_connections = usage->rejected_connections,
                                 .requests = usage->requests,
                                 .cpu_us = usage->cpu_ns / 1000,
                                 .throttled_us = usage->throttled_ms * 1000};
}

static void add_group(const struct sessions *owner, struct group *group, struct user_metrics *all, unsigned n)
{
    struct executor_usage usage;

    for (unsigned i = 0; executor_usage(group_executor(group), i, &usage); i++) {
        const uint64_t id = id_of(owner, &usage);
        struct user_metrics *user = all;
        while (user < all + n && user->id != id) {
            user++;
        }
        if (user < all + n) { /* else the user was deleted */
            user->work_us += usage.work_ns / 1000;
            user->waited_us += usage.waited_ns / 1000;
        }
    }
}

/* Returns the user's weight in the ranking, or 0 if the user has not used this node. */
static uint64_t weight_of(const struct user_metrics *u)
{
    return u->cpu_us + u->work_us + u->requests + u->rejected_connections + u->connections * CONNECTION_WEIGHT_US;
}

static int heavier_first_cb(const void *a, const void *b)
{
    return (weight_of(a) < weight_of(b)) - (weight_of(a) > weight_of(b));
}

void users_sample_take(struct users_sample *sample, struct sessions *owner)
{
    const struct acl_users *users = &owner->permissions->users;
    struct user_metrics *all = malloc(users->n * sizeof *all);

    sample->n = sample->n_left_out = 0;
    if (all == NULL) {
        return;
    }
    for (unsigned i = 0; i < users->n; i++) {
        all[i] = of_clients(owner, users->at[i]);
    }
    for (unsigned i = 0; i < node_groups(owner->node); i++) {
        add_group(owner, node_group(owner->node, i), all, users->n);
    }
    qsort(all, users->n, sizeof *all, heavier_first_cb);
    for (unsigned i = 0; i < users->n && weight_of(&all[i]) > 0; i++) {
        if (sample->n < USERS_SHOWN_MAX) {
            sample->at[sample->n++] = all[i];
        } else {
            sample->n_left_out++;
        }
    }
    free(all);
}

void users_write_info(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    struct users_sample users;

    (void)g;
    users_sample_take(&users, s->owner);
    for (const struct user_metrics *u = users.at; u < users.at + users.n; u++) {
        buffer_printf(out, "userstat_%s:", user_label_of(u->name).text);
        buffer_printf(out,
                      "connections=%" PRIu64 ",rejected_connections=%" PRIu64 ",requests=%" PRIu64 ",cpu_usec=%" PRIu64,
                      u->connections, u->rejected_connections, u->requests, u->cpu_us);
        buffer_printf(out, ",work_usec=%" PRIu64 ",waited_usec=%" PRIu64 ",throttled_usec=%" PRIu64 "\r\n", u->work_us,
                      u->waited_us, u->throttled_us);
    }
    buffer_printf(out, "users_left_out:%u\r\n", users.n_left_out);
}

static uint64_t code_of(uint64_t id)
{
    return (id >> 12) + 1;
}

uint64_t users_find_delaying(const struct sessions *owner)
{
    struct executor_usage usage;

    for (unsigned g = 0; g < node_groups(owner->node); g++) {
        for (unsigned i = 0; executor_usage(group_executor(node_group(owner->node, g)), i, &usage); i++) {
            if (usage.delays_others) {
                return code_of(id_of(owner, &usage));
            }
        }
    }
    return 0;
}

const char *users_name_of_code(const struct sessions *owner, uint64_t code)
{
    const struct acl_users *users = &owner->permissions->users;

    for (unsigned i = 0; i < users->n && code != 0; i++) {
        if (code_of(users->at[i]->id) == code) {
            return users->at[i]->name;
        }
    }
    return NULL;
}
