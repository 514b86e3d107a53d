#include "cmd/lockstepd/acl/users.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/util/small_file_save.h"
#include "store/arg.h"
#include "store/settings.h"

#define FILE_NAME "users"
#define FILE_BYTES_MAX (2u * STORE_SETTINGS_BYTES_MAX)
#define PREFIX_BYTES (sizeof STORE_USER_PREFIX - 1)
#define REVISION_OF_FILE ((uint64_t)INT64_MAX) /* marks users read from the file; no setting has it */

/* Ends the process when memory runs out: a node that missed a change would admit users who are locked out. */
static _Noreturn void end_without_memory(void)
{
    (void)fputs("lockstepd: out of memory for the users of the cluster\n", stderr);
    _Exit(1);
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

static int compare(const struct acl_user *user, struct iovec name)
{
    const size_t len = strlen(user->name);
    const int order = memcmp(user->name, name.iov_base, len < name.iov_len ? len : name.iov_len);

    return order != 0 ? order : (len > name.iov_len) - (len < name.iov_len);
}

/* Returns the index at which the user is, or would be inserted. */
static unsigned index_of(const struct acl_users *users, struct iovec name)
{
    unsigned low = 0, high = users->n;

    while (low < high) {
        const unsigned middle = low + (high - low) / 2;
        if (compare(users->at[middle], name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct acl_user *acl_users_find(const struct acl_users *users, struct iovec name)
{
    const unsigned i = index_of(users, name);

    return i < users->n && compare(users->at[i], name) == 0 ? users->at[i] : NULL;
}

struct acl_user *acl_users_find_id(struct acl_users *users, uint64_t id)
{
    unsigned i = users->found;

    if (i >= users->n || users->at[i]->id != id) {
        i = 0;
    }
    while (i < users->n && users->at[i]->id != id) {
        i++;
    }
    users->found = i;
    return i < users->n ? users->at[i] : NULL;
}

static uint64_t random_number(void)
{
    uint64_t number = 0;

    while (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number || number == 0) {
    }
    return number;
}

struct acl_user *acl_users_copy(const struct acl_users *users, struct iovec name)
{
    const struct acl_user *known = acl_users_find(users, name);
    struct acl_user *copy = acl_user_new(name);
    struct resp_buffer text;

    resp_buffer_init(&text);
    if (copy != NULL && known == NULL) {
        copy->serial = random_number();
    }
    if (copy != NULL && known != NULL) {
        acl_user_write(known, &text, '\t');
        copy->revision = known->revision;
        copy->version = known->version;
        if (text.failed || acl_user_read(copy, users->table, (struct iovec){text.data, text.len}) != NULL) {
            acl_user_free(copy);
            copy = NULL;
        }
    }
    resp_buffer_fini(&text);
    return copy;
}

/* Insert a user into the table, which takes ownership of it. */
static void insert(struct acl_users *users, struct acl_user *user)
{
    const unsigned place = index_of(users, arg_of(user->name));
    struct acl_user **at = realloc(users->at, (users->n + 1) * sizeof(struct acl_user *));

    if (at == NULL) {
        end_without_memory();
    }
    users->at = at;
    memmove(at + place + 1, at + place, (users->n - place) * sizeof(struct acl_user *));
    at[place] = user;
    users->n++;
}

/* Move the rules of `new` into `user`, whose address must stay valid for clients. Frees `new`. */
static void replace(struct acl_user *user, struct acl_user *new)
{
    const struct acl_user old = *user;

    *user = *new;
    *new = old;
    acl_user_free(new);
}

/* True for the user `default` if the option `own-default-user` is set. */
static bool is_ignored(const struct acl_users *users, struct iovec name)
{
    return users->own_default && arg_equal(name, arg_of(ACL_DEFAULT_USER));
}

/* Create a user, or give it new rules. */
static struct acl_user *put(struct acl_users *users, struct iovec name, struct iovec text, uint64_t revision)
{
    struct acl_user *known = acl_users_find(users, name), *new = acl_user_new(name);

    const char *error = new != NULL ? acl_user_read(new, users->table, text) : acl_no_memory;
    if (error == acl_no_memory) {
        end_without_memory();
    }
    if (error != NULL) { /* no version writes such a text */
        (void)acl_user_apply(new, users->table, arg_of("reset"));
    }
    new->revision = new->version = revision;
    if (known == NULL) {
        insert(users, new);
        return new;
    }
    replace(known, new);
    return known;
}

/* --- The user `default` ------------------------------------------------------------------------------------------- */

void acl_users_set_password(struct acl_users *users, const char *hash)
{
    static const char permissions[] = "~*\t&*\t+@all";
    char text[PASSWORD_HASH_BYTES + 64];

    (void)snprintf(users->password, sizeof users->password, "%s", hash);
    if (users->standard == NULL || users->standard->revision == 0) {
        (void)snprintf(text, sizeof text, "on\t%s\t%s", hash[0] != '\0' ? hash : "nopass", permissions);
        users->standard = put(users, arg_of(ACL_DEFAULT_USER), arg_of(text), 0);
    }
}

bool acl_users_init(struct acl_users *users, const struct command_table *table)
{
    assert(command_table_count(table) <= ACL_COMMANDS_MAX);
    *users = (struct acl_users){.table = table};
    acl_users_set_password(users, "");
    return users->standard != NULL;
}

void acl_users_fini(struct acl_users *users)
{
    for (unsigned i = 0; i < users->n; i++) {
        acl_user_free(users->at[i]);
    }
    free(users->at);
    *users = (struct acl_users){.n = 0};
}

/* --- The settings of the cluster ---------------------------------------------------------------------------------- */

static bool is_user(const struct store_setting *setting, struct iovec *name)
{
    const struct iovec whole = setting->name;

    *name = (struct iovec){(char *)whole.iov_base + PREFIX_BYTES, whole.iov_len - PREFIX_BYTES};
    return whole.iov_len > PREFIX_BYTES && memcmp(whole.iov_base, STORE_USER_PREFIX, PREFIX_BYTES) == 0;
}

/* Reads new and changed users from the store. Returns true if there were any. */
static bool read_changed(struct acl_users *users, const struct store *store, const struct acl_listener *listener)
{
    struct store_setting setting;
    struct iovec name;
    bool any = false;

    for (unsigned i = 0; store_setting_at(store, i, &setting); i++) {
        if (!is_user(&setting, &name) || is_ignored(users, name)) {
            continue;
        }
        struct acl_user *known = acl_users_find(users, name);
        if (known == NULL || known->revision != setting.revision) {
            if (known != NULL && known->serial != acl_user_serial(setting.value)) { /* removed and created again */
                listener->removed(listener->ctx, known);
            }
            listener->changed(listener->ctx, put(users, name, setting.value, setting.revision));
            any = true;
        }
    }
    return any;
}

static bool is_stored(const struct store *store, const struct acl_user *user)
{
    char name[STORE_SETTING_NAME_MAX + 1];
    struct store_setting setting;

    (void)snprintf(name, sizeof name, STORE_USER_PREFIX "%s", user->name);
    return store_setting_find(store, name, &setting);
}

/* Reset the user `default`. Its setting can vanish only if this directory got the data of another cluster. */
static void restore_standard(struct acl_users *users, const struct acl_listener *listener)
{
    char password[PASSWORD_HASH_BYTES];

    memcpy(password, users->password, sizeof password);
    users->standard->revision = 0;
    acl_users_set_password(users, password);
    listener->changed(listener->ctx, users->standard);
}

/* Drops the users that the store no longer has. Returns true if there were any. */
static bool drop_removed(struct acl_users *users, const struct store *store, const struct acl_listener *listener)
{
    bool any = false;

    for (unsigned i = users->n; i > 0; i--) {
        struct acl_user *user = users->at[i - 1];
        if (user->revision == 0 || is_stored(store, user)) {
            continue;
        }
        any = true;
        if (user == users->standard) {
            restore_standard(users, listener);
            continue;
        }
        users->n--;
        memmove(users->at + i - 1, users->at + i, (users->n - (i - 1)) * sizeof(struct acl_user *));
        listener->removed(listener->ctx, user);
        acl_user_free(user);
    }
    return any;
}

bool acl_users_follow(struct acl_users *users, const struct store *store, const struct acl_listener *listener)
{
    const uint64_t settings = store_settings_digest(store);

    if (settings == users->settings) {
        return false;
    }
    users->settings = settings;
    const bool changed = read_changed(users, store, listener);
    return drop_removed(users, store, listener) || changed;
}

/* --- The file ----------------------------------------------------------------------------------------------------- */

/* In the file, each user has a line with its name and rules, separated by tabs. The line before it holds the user's
 * version and has no tab. Release 0.2.0 does not write that line, and ignores it. */
bool acl_users_load(struct acl_users *users, const char *dir)
{
    char *text = malloc(FILE_BYTES_MAX);
    char *line = text;
    uint64_t version = ACL_VERSION_UNKNOWN;

    if (text == NULL || !small_file_read(dir, FILE_NAME, text, FILE_BYTES_MAX)) {
        free(text);
        return false;
    }
    for (char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        char *tab = memchr(line, '\t', (size_t)(end - line));
        const struct iovec name = {line, tab != NULL ? (size_t)(tab - line) : 0};
        if (tab != NULL && !is_ignored(users, name)) {
            put(users, name, (struct iovec){tab, (size_t)(end - tab)}, REVISION_OF_FILE)->version = version;
        }
        version = tab == NULL && isdigit((unsigned char)line[0]) ? strtoull(line, NULL, 10) : ACL_VERSION_UNKNOWN;
    }
    free(text);
    users->settings = UINT64_MAX; /* forces a comparison with the settings, even if there are none */
    return true;
}

bool acl_users_save(const struct acl_users *users, const char *dir)
{
    struct resp_buffer text;
    bool saved = false;

    resp_buffer_init(&text);
    for (unsigned i = 0; i < users->n; i++) {
        const struct acl_user *user = users->at[i];
        if (user->revision != 0) {
            char version[24];
            resp_buffer_append(&text, version,
                               (size_t)snprintf(version, sizeof version, "%" PRIu64 "\n", user->version));
            resp_buffer_append_text(&text, user->name);
            resp_buffer_append(&text, "\t", 1);
            acl_user_write(user, &text, '\t');
            resp_buffer_append(&text, "\n", 1);
        }
    }
    resp_buffer_append(&text, "", 1);
    errno = ENOMEM;
    saved = !text.failed && small_file_save(dir, FILE_NAME, text.data);
    resp_buffer_fini(&text);
    return saved;
}
