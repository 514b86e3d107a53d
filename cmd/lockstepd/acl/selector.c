#include "cmd/lockstepd/acl/selector.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstepd/acl/redis_names.h"
#include "store/arg.h"
#include "store/glob.h"

const char acl_no_memory[] = "out of memory";
const char acl_syntax_error[] = "Syntax error";
const char acl_unknown_command[] = "Unknown command or category name in ACL";

static const char key_after_all[] =
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try "
    "'resetkeys' to start with an empty list of patterns";
static const char channel_after_all[] =
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try "
    "'resetchannels' to start with an empty list of channels";
static const char argument_of_subcommand[] = "Allowing first-arg of a subcommand is not supported";

void acl_selector_fini(struct acl_selector *s)
{
    acl_strings_clear(&s->keys);
    acl_strings_clear(&s->channels);
    acl_strings_clear(&s->rules);
    acl_strings_clear(&s->first_arguments);
    acl_databases_fini(&s->databases);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static bool has_bit(const struct acl_selector *s, unsigned i)
{
    return i < ACL_COMMANDS_MAX && (s->commands[i / 64] >> i % 64 & 1) != 0;
}

static void set_bit(struct acl_selector *s, unsigned i, bool allowed)
{
    const uint64_t bit = UINT64_C(1) << i % 64;

    if (i < ACL_COMMANDS_MAX) {
        s->commands[i / 64] = allowed ? s->commands[i / 64] | bit : s->commands[i / 64] & ~bit;
    }
}

/* True if `word` names this command, or one of its subcommands or first arguments. */
static bool belongs_to(const char *word, const char *command)
{
    const size_t len = strlen(command);

    return strncmp(word, command, len) == 0 && (word[len] == '\0' || word[len] == '|');
}

static void forget_first_arguments(struct acl_selector *s, const char *command)
{
    for (unsigned i = s->first_arguments.n; i > 0; i--) {
        if (belongs_to(s->first_arguments.at[i - 1], command)) {
            acl_strings_remove(&s->first_arguments, i - 1);
        }
    }
}

/* Allow or forbid a command and, if it is a container, all its subcommands. */
static void set_command(struct acl_selector *s, const struct command_table *table, const struct command_entry *entry,
                        bool allowed)
{
    set_bit(s, command_table_index(table, entry), allowed);
    forget_first_arguments(s, entry->name);
    for (const struct command_entry *sub = entry; (sub = command_next_sub(entry, sub)) != NULL;) {
        set_bit(s, command_table_index(table, sub), allowed);
    }
}

/* Keep the rule for display and for storing. It replaces older ones about the same command. */
const char *acl_selector_keep(struct acl_selector *s, const char *rule)
{
    char lower[256];
    size_t len = 0;

    for (; rule[len] != '\0' && len < sizeof lower - 1; len++) {
        lower[len] = (char)tolower((unsigned char)rule[len]);
    }
    lower[len] = '\0';
    if (rule[len] != '\0') {
        return acl_syntax_error;
    }
    for (unsigned i = s->rules.n; i > 0; i--) {
        if (belongs_to(s->rules.at[i - 1] + 1, lower + 1)) {
            acl_strings_remove(&s->rules, i - 1);
        }
    }
    return acl_strings_add(&s->rules, lower, len) ? NULL : acl_no_memory;
}

static const char *apply_category(struct acl_selector *s, const struct command_table *table, const char *rule)
{
    const struct command_entry *entry;
    uint32_t category = 0;

    for (unsigned i = 0; i < CATEGORIES && category == 0; i++) {
        category = strcasecmp(rule + 2, store_category_names[i]) == 0 ? 1u << i : 0;
    }
    if (category == 0) {
        return acl_unknown_command;
    }
    for (unsigned i = 0; (entry = command_table_at(table, i)) != NULL; i++) {
        if ((command_categories(entry) & category) != 0) {
            set_command(s, table, entry, rule[0] == '+');
        }
    }
    return acl_selector_keep(s, rule);
}

/* Adds a rule that allows a command without subcommands only with one first argument, such as "select|0". */
static const char *add_first_argument(struct acl_selector *s, const char *rule)
{
    const bool known = acl_strings_find(&s->first_arguments, rule + 1) < s->first_arguments.n;

    for (const char *at = rule; *at != '\0'; at++) {
        if (*at == ' ' || iscntrl((unsigned char)*at)) { /* these separate rules in a user's stored text */
            return acl_syntax_error;
        }
    }
    if (!known && !acl_strings_add(&s->first_arguments, rule + 1, strlen(rule + 1))) {
        return acl_no_memory;
    }
    return acl_selector_keep(s, rule);
}

static const char *apply_command(struct acl_selector *s, const struct command_table *table, const char *rule)
{
    const char *bar = strchr(rule, '|');
    const size_t len = bar != NULL ? (size_t)(bar - rule) - 1 : strlen(rule + 1);
    const struct command_entry *entry = len > 0 ? command_table_find(table, rule + 1, len) : NULL;

    if (entry == NULL || entry->permission != entry) { /* a rule about it would have no effect */
        return acl_unknown_command;
    }
    if (bar != NULL && bar[1] == '\0') {
        return rule[0] == '+' ? acl_syntax_error : acl_unknown_command;
    }
    if (bar != NULL && command_next_sub(entry, entry) == NULL) {
        return rule[0] == '+' ? add_first_argument(s, rule) : acl_unknown_command;
    }
    if (bar != NULL && strchr(bar + 1, '|') != NULL) {
        return rule[0] == '+' ? argument_of_subcommand : acl_unknown_command;
    }
    entry = bar != NULL ? command_find_sub(entry, arg_of(bar + 1)) : entry;
    if (entry == NULL) {
        return acl_unknown_command;
    }
    set_command(s, table, entry, rule[0] == '+');
    return acl_selector_keep(s, rule);
}

/* Applies a + or - rule. A rule for a command that only Redis has is kept, in case a later version adds it. */
static const char *apply_signed(struct acl_selector *s, const struct command_table *table, const char *rule)
{
    const char *error = rule[1] == '@' ? apply_category(s, table, rule) : apply_command(s, table, rule);

    return error == acl_unknown_command && redis_names_have(rule + 1) ? acl_selector_keep(s, rule) : error;
}

static void set_all_commands(struct acl_selector *s, bool allowed)
{
    s->all_commands = allowed;
    memset(s->commands, allowed ? 0xff : 0, sizeof s->commands);
    acl_strings_clear(&s->rules);
    acl_strings_clear(&s->first_arguments);
}

bool acl_selector_has_command(const struct acl_selector *s, const struct command_table *table,
                              const struct command_entry *row, const struct iovec *argv, unsigned argc)
{
    bool allowed = has_bit(s, command_table_index(table, row));

    for (unsigned i = 0; i < s->first_arguments.n && !allowed && argc > 1; i++) {
        const char *word = s->first_arguments.at[i];
        allowed = strncasecmp(word, row->name, row->name_len) == 0 && word[row->name_len] == '|' &&
                  arg_is(argv[1], word + row->name_len + 1);
    }
    return allowed;
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

static const char *pattern_of(const char *rule)
{
    return strchr(rule, '~') + 1;
}

/* Returns the access that a rule such as "%RW~" allows, or 0 if the rule is invalid. */
static unsigned access_of(const char *rule)
{
    unsigned access = rule[0] == '~' ? ACL_READ | ACL_WRITE : 0;

    for (const char *at = rule + 1; rule[0] == '%' && *at != '~'; at++) {
        const int letter = toupper((unsigned char)*at);
        const unsigned one = letter == 'R' ? ACL_READ : letter == 'W' ? ACL_WRITE : 0;
        if (one == 0 || (access & one) != 0) {
            return 0;
        }
        access |= one;
    }
    return access;
}

static bool has_blank(const char *text)
{
    bool found = false;

    for (; *text != '\0' && !found; text++) {
        found = isspace((unsigned char)*text) != 0;
    }
    return found;
}

static const char *apply_key(struct acl_selector *s, const char *rule)
{
    static const char *const marks[] = {"", "%R~", "%W~", "~"};
    char canonical[4096];
    unsigned access = access_of(rule), i = 0;

    if (s->all_keys) {
        return key_after_all;
    }
    if (access == 0 || has_blank(rule) || strlen(rule) > sizeof canonical - sizeof "%RW~") {
        return acl_syntax_error;
    }
    const char *pattern = pattern_of(rule);
    while (i < s->keys.n && strcmp(pattern_of(s->keys.at[i]), pattern) != 0) {
        i++;
    }
    access |= i < s->keys.n ? access_of(s->keys.at[i]) : 0;
    /* Write "%RW~*", not "~*": that rule means allkeys, and no pattern may follow it. */
    const bool fits_all = access == (ACL_READ | ACL_WRITE) && strcmp(pattern, "*") == 0;
    (void)stpcpy(stpcpy(canonical, fits_all ? "%RW~" : marks[access]), pattern);
    if (!acl_strings_add(&s->keys, canonical, strlen(canonical))) {
        return acl_no_memory;
    }
    if (i < s->keys.n - 1) { /* the new pattern replaces the old one */
        char *old = s->keys.at[i];
        s->keys.at[i] = s->keys.at[s->keys.n - 1];
        s->keys.at[s->keys.n - 1] = old;
        acl_strings_remove(&s->keys, s->keys.n - 1);
    }
    return NULL;
}

/* Matching a text against a pattern takes about as many steps as both have bytes. A client could craft a text that
 * takes many more, so a text that exceeds this budget counts as not matching. */
#define STEPS_PER_BYTE 4u
#define MORE_STEPS ((size_t)64 * 1024)

static bool fits(struct iovec pattern, struct iovec text)
{
    size_t steps = STEPS_PER_BYTE * (pattern.iov_len + text.iov_len) + MORE_STEPS;

    return glob_match_within(pattern, text, &steps) == GLOB_YES;
}

bool acl_selector_has_key(const struct acl_selector *s, struct iovec key, unsigned access)
{
    bool found = s->all_keys;

    for (unsigned i = 0; i < s->keys.n && !found; i++) {
        const char *rule = s->keys.at[i];
        found = (access_of(rule) & access) == access && fits(arg_of(pattern_of(rule)), key);
    }
    return found;
}

/* True if the pattern ends with an unescaped star. */
static bool is_open_ended(const char *pattern)
{
    const struct iovec text = arg_of(pattern);
    bool is_open = false;

    for (size_t at = 0; at < text.iov_len;) {
        is_open = pattern[at] == '*';
        at += glob_element(pattern + at, text.iov_len - at);
    }
    return is_open;
}

/* An open-ended pattern that matches the prefix also matches every key with that prefix. */
bool acl_selector_has_prefix(const struct acl_selector *s, struct iovec prefix, unsigned access)
{
    bool found = s->all_keys;

    for (unsigned i = 0; i < s->keys.n && !found; i++) {
        const char *pattern = pattern_of(s->keys.at[i]);
        found =
            (access_of(s->keys.at[i]) & access) == access && is_open_ended(pattern) && fits(arg_of(pattern), prefix);
    }
    return found;
}

bool acl_selector_reads_any_key(const struct acl_selector *s)
{
    bool found = s->all_keys;

    for (unsigned i = 0; i < s->keys.n && !found; i++) {
        found = (access_of(s->keys.at[i]) & ACL_READ) != 0 && strcmp(pattern_of(s->keys.at[i]), "*") == 0;
    }
    return found;
}

bool acl_selector_reads_all(const struct acl_selector *s)
{
    return s->databases.denied == 0 && acl_selector_reads_any_key(s);
}

/* --- Channels ----------------------------------------------------------------------------------------------------- */

static const char *apply_channel(struct acl_selector *s, const char *rule)
{
    if (s->all_channels) {
        return channel_after_all;
    }
    if (has_blank(rule)) {
        return acl_syntax_error;
    }
    const bool known = acl_strings_find(&s->channels, rule) < s->channels.n;
    return known || acl_strings_add(&s->channels, rule, strlen(rule)) ? NULL : acl_no_memory;
}

bool acl_selector_has_channel(const struct acl_selector *s, struct iovec channel, bool is_pattern)
{
    bool found = s->all_channels;

    for (unsigned i = 0; i < s->channels.n && !found; i++) {
        const struct iovec pattern = arg_of(s->channels.at[i] + 1);
        found = is_pattern ? arg_equal(pattern, channel) : fits(pattern, channel);
    }
    return found;
}

/* --- All rules ---------------------------------------------------------------------------------------------------- */

bool acl_selector_allows_all(const struct acl_selector *s)
{
    return s->all_keys && s->all_channels && s->all_commands && s->rules.n == 0 && s->databases.denied == 0;
}

static bool is_either(const char *rule, const char *a, const char *b)
{
    return strcasecmp(rule, a) == 0 || strcasecmp(rule, b) == 0;
}

/* Apply a rule that is a single keyword. Returns false if the rule is not such a keyword. */
static bool apply_token(struct acl_selector *s, const char *rule)
{
    if (is_either(rule, "allkeys", "~*") || is_either(rule, "resetkeys", "resetkeys")) {
        s->all_keys = !is_either(rule, "resetkeys", "resetkeys");
        acl_strings_clear(&s->keys);
    } else if (is_either(rule, "allchannels", "&*") || is_either(rule, "resetchannels", "resetchannels")) {
        s->all_channels = !is_either(rule, "resetchannels", "resetchannels");
        acl_strings_clear(&s->channels);
    } else if (is_either(rule, "allcommands", "+@all") || is_either(rule, "nocommands", "-@all")) {
        set_all_commands(s, is_either(rule, "allcommands", "+@all"));
    } else {
        return false;
    }
    return true;
}

const char *acl_selector_apply(struct acl_selector *s, const struct command_table *table, const char *rule)
{
    if (apply_token(s, rule)) {
        return NULL;
    }
    if (acl_databases_is_rule(rule)) {
        return acl_databases_apply(&s->databases, rule);
    }
    switch (rule[0]) {
    case '~':
    case '%':
        return apply_key(s, rule);
    case '&':
        return apply_channel(s, rule);
    case '+':
    case '-':
        return apply_signed(s, table, rule);
    default:
        return acl_syntax_error;
    }
}

/* --- Text --------------------------------------------------------------------------------------------------------- */

static void write_strings(const struct acl_strings *words, struct resp_buffer *to, char separator)
{
    for (unsigned i = 0; i < words->n; i++) {
        resp_buffer_append(to, &separator, i > 0 ? 1 : 0);
        resp_buffer_append_text(to, words->at[i]);
    }
}

static void write_rules(const struct acl_selector *s, struct resp_buffer *to, char separator)
{
    resp_buffer_append(to, s->all_commands ? "+@all" : "-@all", 5);
    resp_buffer_append(to, &separator, s->rules.n > 0 ? 1 : 0);
    write_strings(&s->rules, to, separator);
}

void acl_selector_write_commands(const struct acl_selector *s, struct resp_buffer *to)
{
    write_rules(s, to, ' ');
}

void acl_selector_write_keys(const struct acl_selector *s, struct resp_buffer *to, char separator)
{
    resp_buffer_append(to, "~*", s->all_keys ? 2 : 0);
    write_strings(&s->keys, to, separator);
}

void acl_selector_write_channels(const struct acl_selector *s, struct resp_buffer *to, char separator)
{
    resp_buffer_append(to, "&*", s->all_channels ? 2 : 0);
    write_strings(&s->channels, to, separator);
}

void acl_selector_write_databases(const struct acl_selector *s, struct resp_buffer *to)
{
    const char *rule = s->databases.rule != NULL ? s->databases.rule : "alldbs";

    resp_buffer_append(to, rule, strcmp(rule, "resetdbs") != 0 ? strlen(rule) : 0);
}

/* `alldbs` is left out, so that nodes below LEVEL_USER_DATABASES can read the text. */
void acl_selector_write(const struct acl_selector *s, struct resp_buffer *to, char separator)
{
    acl_selector_write_keys(s, to, separator);
    resp_buffer_append(to, &separator, s->all_keys || s->keys.n > 0 ? 1 : 0);
    if (!s->all_channels) {
        resp_buffer_append(to, "resetchannels", 13);
        resp_buffer_append(to, &separator, s->channels.n > 0 ? 1 : 0);
    }
    acl_selector_write_channels(s, to, separator);
    resp_buffer_append(to, &separator, 1);
    if (s->databases.rule != NULL) {
        resp_buffer_append_text(to, s->databases.rule);
        resp_buffer_append(to, &separator, 1);
    }
    write_rules(s, to, separator);
}
