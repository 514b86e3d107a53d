/* One user: passwords, and what commands it may run on which keys, channels and databases. Any thread.
 *
 * The text of a user is the list of rules that turn an empty user into this one, as ACL LIST shows them. Where it is
 * stored, tabs stand between the rules, because a rule in parentheses has spaces inside. There the text begins with the
 * serial number, which is no rule. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_USER_H
#define LOCKSTEP_LOCKSTEPD_ACL_USER_H

#include "cmd/lockstepd/acl/selector.h"

#define ACL_VERSION_UNKNOWN UINT64_MAX

struct acl_user {
    /* public, read only */
    char *name;
    uint64_t id;       /* derived from the name, so all nodes know the user by it; never 0 */
    uint64_t revision; /* the revision of the setting that the user was read from; 0: there is none */
    uint64_t version;  /* like `revision`, but also kept in the file of users; or ACL_VERSION_UNKNOWN */
    uint64_t serial;   /* a random number: a user who was removed and created again has another one. 0: none */
    bool enabled;
    bool no_password;             /* any password is accepted */
    bool skips_sanitizing;        /* only shown: payloads of RESTORE are always checked */
    struct acl_strings passwords; /* SHA-256 in hexadecimal */
    struct acl_selector **parts;  /* the first one has the rules outside of parentheses */
    unsigned n_parts;
    bool allows_all;         /* every command, key, channel and database */
    bool has_database_rules; /* some selector has another rule than `alldbs` */
};

/* Creates a user who may do nothing. Returns NULL if memory runs out. */
struct acl_user *acl_user_new(struct iovec name);
void acl_user_free(struct acl_user *user); /* NULL is fine */
/* Returns the id that a user of this name has. */
uint64_t acl_user_id(struct iovec name);

/* Changes the user by one rule of ACL SETUSER. Returns NULL, or the text of an error. */
const char *acl_user_apply(struct acl_user *user, const struct command_table *table, struct iovec rule);
/* Returns the serial number in the text of a user. */
uint64_t acl_user_serial(struct iovec text);
/* Reads the text of a user into an empty one. Rules about commands and categories that this version does not have do
 * nothing, and are kept for newer nodes. Returns NULL, or the text of an error. */
const char *acl_user_read(struct acl_user *user, const struct command_table *table, struct iovec text);
/* Writes the user's rules. With tabs as separators, this is the text that is stored. */
void acl_user_write(const struct acl_user *user, struct resp_buffer *to, char separator);

/* True if the user is enabled, and has this password. */
bool acl_user_check_password(const struct acl_user *user, struct iovec password);
/* Returns a fingerprint by which the password can be checked again later, or 0 if it is too long for any user. */
uint64_t acl_password_fingerprint(const struct acl_user *user, struct iovec password);
/* Like acl_user_check_password, with the result of acl_password_fingerprint. */
bool acl_user_check_fingerprint(const struct acl_user *user, uint64_t mark);

#endif
