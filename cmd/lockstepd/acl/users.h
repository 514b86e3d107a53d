/* All users, as this node knows them. They are settings of the cluster (store/settings.h): each node reads them from
 * its copy of the first group. A file in the data directory keeps them while the node starts, because the node must not
 * serve unauthenticated clients before it has loaded its data. Loop thread only.
 *
 * Nobody has to create the user `default`. As long as the cluster has no setting for it, the user may do everything and
 * has the password of this node's option `requirepass`. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_USERS_H
#define LOCKSTEP_LOCKSTEPD_ACL_USERS_H

#include "cmd/lockstepd/acl/user.h"
#include "cmd/lockstepd/config/password.h"
#include "store/store.h"

#define ACL_DEFAULT_USER "default"

struct acl_users {
    /* public */
    bool own_default; /* never read the user `default` from the settings. Set before acl_users_load */
    /* public, read only */
    const struct command_table *table;
    struct acl_user **at; /* in the order of their names */
    unsigned n;
    struct acl_user *standard; /* the user `default` */
    /* private */
    unsigned found;                     /* index of the last user found by id: scripts repeat lookups */
    uint64_t settings;                  /* digest of the settings that the users were read from; 0: none */
    char password[PASSWORD_HASH_BYTES]; /* the option `requirepass` */
};

/* Callbacks for users that change or are removed. A removed user is valid until `removed` returns. */
struct acl_listener {
    void (*changed)(void *ctx, struct acl_user *user);
    void (*removed)(void *ctx, struct acl_user *user);
    void *ctx;
};

/* Initializes the table with only the user `default`. Returns false if memory runs out. */
bool acl_users_init(struct acl_users *users, const struct command_table *table);
void acl_users_fini(struct acl_users *users);

/* These return the user with this name or id, or NULL if there is none. */
struct acl_user *acl_users_find(const struct acl_users *users, struct iovec name);
struct acl_user *acl_users_find_id(struct acl_users *users, uint64_t id);

/* Gives a copy of the user to edit, or a new user if there is none (acl_user_free). Returns NULL without memory. */
struct acl_user *acl_users_copy(const struct acl_users *users, struct iovec name);

/* Sets this node's `requirepass`, given as a hash (config/password.h). */
void acl_users_set_password(struct acl_users *users, const char *hash);
/* Reads all users whose settings have changed since the last call. Returns false if none has. */
bool acl_users_follow(struct acl_users *users, const struct store *store, const struct acl_listener *listener);

/* These load and save the file of users in `dir`. Loading fails if there is none. A failed save sets errno. */
bool acl_users_load(struct acl_users *users, const char *dir);
bool acl_users_save(const struct acl_users *users, const char *dir);

#endif
