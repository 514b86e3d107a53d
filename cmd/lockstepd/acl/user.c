#include "cmd/lockstepd/acl/user.h"

#include <inttypes.h>
#include <stdio.h>
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <xxhash.h>

#include "base/text.h"
#include "cmd/lockstepd/config/password.h"
#include "store/arg.h"

#define HASH_LEN 64u /* the length of a SHA-256 hash in hexadecimal */

/* The prefix of the serial number in a user's stored text. No rule begins like this. */
static const char serial_mark[] = "serial:";
#define SERIAL_MARK_LEN (sizeof serial_mark - 1)
#define SERIAL_DIGITS 16u

static const char bad_hash[] =
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
static const char no_such_password[] = "The password you are trying to remove from the user does not exist";

/* --- Life --------------------------------------------------------------------------------------------------------- */

uint64_t acl_user_id(struct iovec name)
{
    return XXH3_64bits(name.iov_base, name.iov_len) | 1;
}

/* Returns false if out of memory. */
static bool add_part(struct acl_user *user, struct acl_selector *part)
{
    struct acl_selector **parts = realloc(user->parts, (user->n_parts + 1) * sizeof(struct acl_selector *));

    if (parts != NULL) {
        user->parts = parts;
        user->parts[user->n_parts++] = part;
    }
    return parts != NULL;
}

static void free_part(struct acl_selector *part)
{
    if (part != NULL) {
        acl_selector_fini(part);
        free(part);
    }
}

struct acl_user *acl_user_new(struct iovec name)
{
    struct acl_user *user = calloc(1, sizeof *user);
    struct acl_selector *root = calloc(1, sizeof *root);

    if (user != NULL) {
        user->name = strndup(name.iov_base, name.iov_len);
        user->id = acl_user_id(name);
    }
    if (user == NULL || user->name == NULL || root == NULL || !add_part(user, root)) {
        free(root);
        acl_user_free(user);
        return NULL;
    }
    return user;
}

static void clear_parts(struct acl_user *user, unsigned from)
{
    while (user->n_parts > from) {
        free_part(user->parts[--user->n_parts]);
    }
}

void acl_user_free(struct acl_user *user)
{
    if (user != NULL) {
        clear_parts(user, 0);
        free(user->parts);
        acl_strings_clear(&user->passwords);
        free(user->name);
        free(user);
    }
}

/* --- Passwords ---------------------------------------------------------------------------------------------------- */

static bool is_hash(struct iovec text)
{
    size_t n = 0;
    const char *at = text.iov_base;

    while (n < text.iov_len && ((at[n] >= '0' && at[n] <= '9') || (at[n] >= 'a' && at[n] <= 'f'))) {
        n++;
    }
    return n == text.iov_len && n == HASH_LEN;
}

/* Applies a password rule, which begins with >, <, # or !. */
static const char *apply_password(struct acl_user *user, struct iovec rule)
{
    const char kind = *(const char *)rule.iov_base;
    const struct iovec value = {(char *)rule.iov_base + 1, rule.iov_len - 1};
    char hash[PASSWORD_HASH_BYTES];

    if (kind == '>' || kind == '<') {
        if (value.iov_len > PASSWORD_BYTES_MAX) {
            return "The password is too long";
        }
        password_hash_bytes(value, hash);
    } else if (is_hash(value)) {
        hash[0] = '#';
        memcpy(hash + 1, value.iov_base, HASH_LEN);
        hash[1 + HASH_LEN] = '\0';
    } else {
        return bad_hash;
    }
    const unsigned i = acl_strings_find(&user->passwords, hash + 1);
    const bool known = i < user->passwords.n;
    if (kind == '<' || kind == '!') {
        if (known) {
            acl_strings_remove(&user->passwords, i);
        }
        return known ? NULL : no_such_password;
    }
    if (!known && !acl_strings_add(&user->passwords, hash + 1, HASH_LEN)) {
        return acl_no_memory;
    }
    user->no_password = false;
    return NULL;
}

static bool has_hash(const struct acl_user *user, const char given[PASSWORD_HASH_BYTES])
{
    char known[PASSWORD_HASH_BYTES] = "#";
    bool fits = false;

    for (unsigned i = 0; i < user->passwords.n; i++) {
        memcpy(known + 1, user->passwords.at[i], HASH_LEN + 1);
        fits |= password_hashes_equal(known, given);
    }
    return fits;
}

/* Computes the hash to look up among the user's passwords: that of `password`, or else that of `password` after a byte
 * order mark. A password from a file may begin with the mark. Clients that read the same file send it, and people
 * don't, so both must work. */
static void hash_for(const struct acl_user *user, struct iovec password, char hash[PASSWORD_HASH_BYTES])
{
    enum { MARK_BYTES = 3 };
    char marked[MARK_BYTES + PASSWORD_BYTES_MAX] = "\xEF\xBB\xBF";

    assert(password.iov_len <= PASSWORD_BYTES_MAX);
    password_hash_bytes(password, hash);
    if (password.iov_len > 0 && !has_hash(user, hash)) {
        memcpy(marked + MARK_BYTES, password.iov_base, password.iov_len);
        password_hash_bytes((struct iovec){marked, MARK_BYTES + password.iov_len}, hash);
    }
}

bool acl_user_check_password(const struct acl_user *user, struct iovec password)
{
    char given[PASSWORD_HASH_BYTES];

    if (!user->enabled || user->no_password || password.iov_len > PASSWORD_BYTES_MAX) {
        return user->enabled && user->no_password;
    }
    hash_for(user, password, given);
    return has_hash(user, given);
}

static uint64_t mark_of_hash(const char *hash)
{
    return XXH3_64bits(hash, HASH_LEN) | 1;
}

uint64_t acl_password_fingerprint(const struct acl_user *user, struct iovec password)
{
    char hash[PASSWORD_HASH_BYTES];

    if (password.iov_len > PASSWORD_BYTES_MAX) {
        return 0;
    }
    if (user->no_password) {
        password_hash_bytes(password, hash);
    } else {
        hash_for(user, password, hash);
    }
    return mark_of_hash(hash + 1);
}

bool acl_user_check_fingerprint(const struct acl_user *user, uint64_t mark)
{
    bool fits = user->no_password;

    for (unsigned i = 0; i < user->passwords.n && !fits; i++) {
        fits = mark_of_hash(user->passwords.at[i]) == mark;
    }
    return user->enabled && fits;
}

/* --- Rules -------------------------------------------------------------------------------------------------------- */

/* Where rules come from. Unknown rules from the store are kept, since a newer version may have written them. */
enum source { FROM_CLIENT, FROM_STORE };

static const char *apply_to_part(struct acl_selector *part, const struct command_table *table, struct iovec rule,
                                 enum source source)
{
    char *text = strndup(rule.iov_base, rule.iov_len);
    const char *error = acl_no_memory;

    if (text != NULL) {
        error = strlen(text) == rule.iov_len ? acl_selector_apply(part, table, text) : acl_syntax_error;
        error = error == acl_unknown_command && source == FROM_STORE ? acl_selector_keep(part, text) : error;
    }
    free(text);
    return error;
}

/* Returns the next token, and moves `*text` past it. The token is empty if none is left. */
static struct iovec next_token(struct iovec *text, bool (*separates)(char c))
{
    const char *at = text->iov_base, *end = at + text->iov_len;

    while (at < end && separates(*at)) {
        at++;
    }
    const char *word = at;
    while (at < end && !separates(*at)) {
        at++;
    }
    *text = (struct iovec){(void *)(uintptr_t)at, (size_t)(end - at)};
    return (struct iovec){(void *)(uintptr_t)word, (size_t)(at - word)};
}

/* Applies a selector in parentheses, such as "(~key* +get)". */
static const char *apply_parentheses(struct acl_user *user, const struct command_table *table, struct iovec rule,
                                     enum source source)
{
    struct iovec inside = {(char *)rule.iov_base + 1, rule.iov_len - 2}, word;
    struct acl_selector *part = calloc(1, sizeof *part);
    const char *error = part != NULL ? NULL : acl_no_memory;

    while (error == NULL && (word = next_token(&inside, char_is_space)).iov_len > 0) {
        error = apply_to_part(part, table, word, source);
    }
    if (error == NULL && !add_part(user, part)) {
        error = acl_no_memory;
    }
    if (error != NULL) {
        free_part(part);
    }
    return error;
}

static void reset(struct acl_user *user)
{
    acl_strings_clear(&user->passwords);
    user->no_password = false;
    user->enabled = false;
    user->skips_sanitizing = false;
    clear_parts(user, 1);
    acl_selector_fini(user->parts[0]);
    memset(user->parts[0], 0, sizeof *user->parts[0]);
}

/* Apply a keyword about the user itself, not about its permissions. Returns false for any other rule. */
static bool apply_token(struct acl_user *user, struct iovec rule)
{
    if (arg_is(rule, "on") || arg_is(rule, "off")) {
        user->enabled = arg_is(rule, "on");
    } else if (arg_is(rule, "nopass") || arg_is(rule, "resetpass")) {
        user->no_password = arg_is(rule, "nopass");
        acl_strings_clear(&user->passwords);
    } else if (arg_is(rule, "sanitize-payload") || arg_is(rule, "skip-sanitize-payload")) {
        user->skips_sanitizing = arg_is(rule, "skip-sanitize-payload");
    } else if (arg_is(rule, "clearselectors")) {
        clear_parts(user, 1);
    } else if (arg_is(rule, "reset")) {
        reset(user);
    } else {
        return false;
    }
    return true;
}

static const char *apply(struct acl_user *user, const struct command_table *table, struct iovec rule,
                         enum source source)
{
    const char *text = rule.iov_base;

    if (rule.iov_len == 0 || apply_token(user, rule)) {
        return NULL;
    }
    if (strchr("><#!", text[0]) != NULL && text[0] != '\0') {
        return apply_password(user, rule);
    }
    if (text[0] == '(' && text[rule.iov_len - 1] == ')' && rule.iov_len > 1) {
        return apply_parentheses(user, table, rule, source);
    }
    return apply_to_part(user->parts[0], table, rule, source);
}

static void update_summary(struct acl_user *user)
{
    user->allows_all = false;
    user->has_database_rules = false;
    for (unsigned i = 0; i < user->n_parts; i++) {
        user->allows_all = user->allows_all || acl_selector_allows_all(user->parts[i]);
        user->has_database_rules = user->has_database_rules || user->parts[i]->databases.rule != NULL;
    }
}

const char *acl_user_apply(struct acl_user *user, const struct command_table *table, struct iovec rule)
{
    const char *error = apply(user, table, rule, FROM_CLIENT);

    update_summary(user);
    return error;
}

/* --- Text --------------------------------------------------------------------------------------------------------- */

static bool is_tab(char c)
{
    return c == '\t';
}

/* Returns the serial number at the start of `text`, and moves `text` past it. Returns 0 if there is none. */
static uint64_t take_serial(struct iovec *text)
{
    struct iovec rest = *text;
    const struct iovec word = next_token(&rest, is_tab);
    char digits[SERIAL_DIGITS + 1] = "";

    if (word.iov_len != SERIAL_MARK_LEN + SERIAL_DIGITS || memcmp(word.iov_base, serial_mark, SERIAL_MARK_LEN) != 0) {
        return 0;
    }
    memcpy(digits, (const char *)word.iov_base + SERIAL_MARK_LEN, SERIAL_DIGITS);
    *text = rest;
    return strtoull(digits, NULL, 16);
}

uint64_t acl_user_serial(struct iovec text)
{
    return take_serial(&text);
}

const char *acl_user_read(struct acl_user *user, const struct command_table *table, struct iovec text)
{
    struct iovec word;
    const char *error = NULL;

    user->serial = take_serial(&text);

    while (error == NULL && (word = next_token(&text, is_tab)).iov_len > 0) {
        error = apply(user, table, word, FROM_STORE);
    }
    update_summary(user);
    return error;
}

static void write_token(struct resp_buffer *to, const char *word, char separator)
{
    resp_buffer_append_text(to, word);
    resp_buffer_append(to, &separator, 1);
}

void acl_user_write(const struct acl_user *user, struct resp_buffer *to, char separator)
{
    char serial[SERIAL_MARK_LEN + SERIAL_DIGITS + 1];

    if (separator == '\t' && user->serial != 0) {
        (void)snprintf(serial, sizeof serial, "%s%016" PRIx64, serial_mark, user->serial);
        write_token(to, serial, separator);
    }
    write_token(to, user->enabled ? "on" : "off", separator);
    if (user->no_password) {
        write_token(to, "nopass", separator);
    }
    if (user->skips_sanitizing) {
        write_token(to, "skip-sanitize-payload", separator);
    }
    for (unsigned i = 0; i < user->passwords.n; i++) {
        resp_buffer_append(to, "#", 1);
        write_token(to, user->passwords.at[i], separator);
    }
    acl_selector_write(user->parts[0], to, separator);
    for (unsigned i = 1; i < user->n_parts; i++) {
        resp_buffer_append(to, &separator, 1);
        resp_buffer_append(to, "(", 1);
        acl_selector_write(user->parts[i], to, ' ');
        resp_buffer_append(to, ")", 1);
    }
}
