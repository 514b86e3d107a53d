#include "cmd/lockstep/completion/completion.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstep/completion/live_names.h"
#include "cmd/lockstep/help_text.h"
#include "store/command.h"

#define OPERANDS_MAX 16
#define CONNECT_WORDS_MAX 32
#define TIMEOUT_MS 1000u

struct request {
    char **words; /* the command's words, up to the one that is being typed */
    int n_words;
    const char *word;    /* the word that is being typed */
    const char *partial; /* the part of `word` to complete: what follows "--option=" or a comma */
    const struct command_line *line;
    const char *operands[OPERANDS_MAX];
    int n_operands;
    char *connect[CONNECT_WORDS_MAX + 1]; /* a command line of the options that say how to reach the cluster */
    int n_connect;
    bool is_offline; /* no cluster may be asked */
    bool wants_files;
};

static const char *const connect_options[] = {"addr", "timeout-ms", "tls", "cacert", "cert", "key", NULL};
static const char *const *const tls_options = connect_options + 2;

static bool is(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* Offers a word as a completion. Words from servers go into a shell's command line, so only plain ones pass. */
static void offer(const struct request *r, const char *word, size_t len)
{
    const size_t typed = strlen(r->partial);

    if (len == 0 || len < typed || strncasecmp(word, r->partial, typed) != 0 ||
        strspn(word, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-+") < len) {
        return;
    }
    printf("%.*s", (int)(r->partial - r->word), r->word);
    for (size_t i = 0; i < len; i++) {
        putchar(isupper((unsigned char)r->partial[0]) && is(r->words[0], "cli") ? toupper((unsigned char)word[i])
                                                                                : word[i]);
    }
    putchar('\n');
}

static const struct option_rule *rule_find(const struct request *r, const char *word)
{
    const size_t len = strcspn(word, "=");

    for (const struct option_rule *rule = r->line->rules; rule->name != NULL; rule++) {
        if (word[1] == '-' ? strlen(rule->name) + 2 == len && strncmp(rule->name, word + 2, len - 2) == 0
                           : word[1] == rule->letter) {
            return rule;
        }
    }
    return NULL;
}

static void offer_live(struct request *r, const char *kind)
{
    struct seeds seeds = {.n = 0};
    uint32_t timeout_ms = TIMEOUT_MS;
    const struct option_rule rules[] = {{.name = "addr", .seeds = &seeds},
                                        {.name = "timeout-ms", .u32 = &timeout_ms, .min = 1, .max = 3600000},
                                        {.name = NULL}};
    const char *word;
    json_t *value;

    if (r->is_offline || rule_find(r, "--addr") == NULL ||
        options_read(&(struct command_line){.usage = "", .rules = rules}, r->n_connect, r->connect) != OPTIONS_OK) {
        return;
    }
    json_t *words = live_names_get(kind, &seeds, timeout_ms);
    json_object_foreach(words, word, value)
    {
        offer(r, word, strlen(word));
    }
    json_decref(words);
}

/* --- The help text ------------------------------------------------------------------------------------------------ */

/* Offers the first words of a block's items, or the second words of those that begin with `first`. */
static void offer_items(const struct request *r, const char *heading, const char *first)
{
    char name[HELP_TEXT_WORD_BYTES], word[HELP_TEXT_WORD_BYTES], last[HELP_TEXT_WORD_BYTES] = "";

    for (const char *item = help_text_next_item(strstr(r->line->usage, heading)); item != NULL;
         item = help_text_next_item(item)) {
        help_text_word(item, 0, name);
        help_text_word(item, first != NULL, word);
        if ((first == NULL || is(first, name)) && islower((unsigned char)word[0]) && !is(word, last)) {
            offer(r, word, strlen(word));
            memcpy(last, word, strlen(word) + 1);
        }
    }
}

/* `owner` is the command or option that the placeholder belongs to. It says what a NAME or an ID is. */
static void offer_values(struct request *r, const char *placeholder, const char *owner)
{
    static const char *const paths[] = {"FILE", "DIR", "PATH", "PLACE", "BACKUP", "REPO", "CONF"};

    r->wants_files = is(owner, "dir");
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        r->wants_files = r->wants_files || strstr(placeholder, paths[i]) != NULL;
    }
    if (is(placeholder, "SETTING") || (is(placeholder, "VALUE") && r->n_operands > 0)) {
        offer_items(r, "Settings:\n", is(placeholder, "VALUE") ? r->operands[r->n_operands - 1] : NULL);
    } else if (isupper((unsigned char)placeholder[0])) {
        offer_live(r, is(placeholder, "NAME")                        ? owner
                      : is(placeholder, "ID") && is(owner, "member") ? "NODE"
                      : is(placeholder, "WHOSE")                     ? "REGION"
                                                                     : placeholder);
    } else {
        for (const char *at = placeholder; *at != '\0'; at += strspn(at, "|")) {
            offer(r, at, strcspn(at, "|"));
            at += strcspn(at, "|");
        }
    }
}

static void offer_operands(struct request *r)
{
    const char *actions = strstr(r->line->usage, HELP_TEXT_ACTIONS);
    char word[HELP_TEXT_WORD_BYTES] = "", name[HELP_TEXT_WORD_BYTES];

    if (actions == NULL) {
        help_text_word(r->line->usage, 3 + r->n_operands, word); /* after "Usage: lockstep COMMAND" */
    } else if (r->n_operands == 0) {
        offer_items(r, HELP_TEXT_ACTIONS, NULL);
    } else {
        /* The name is new, so no cluster knows it. */
        r->is_offline = r->is_offline || (is(r->operands[0], "add") && r->n_operands == 1);
        for (const char *item = help_text_next_item(actions); item != NULL && word[0] == '\0';
             item = help_text_next_item(item)) {
            help_text_word(item, 0, name);
            help_text_word(is(name, r->operands[0]) ? item : "", r->n_operands, word);
        }
    }
    offer_values(r, word, r->words[0]);
}

static void offer_option_values(struct request *r, const struct option_rule *rule)
{
    char text[HELP_TEXT_WORD_BYTES] = "FILE"; /* the options for TLS have no rules */

    if (rule != NULL) {
        (void)snprintf(text, sizeof text, "\n  --%s ", rule->name);
        const char *item = strstr(r->line->usage, text);
        help_text_word(item != NULL ? item + 3 : "", 1, text);
    }
    r->is_offline = r->is_offline || is(text, "COMMAND"); /* COMMAND is a shell command */
    r->partial = strrchr(r->partial, ',') != NULL ? strrchr(r->partial, ',') + 1 : r->partial;
    offer_values(r, text, rule != NULL ? rule->name : "");
}

/* --- The command line --------------------------------------------------------------------------------------------- */

static void offer_option(const struct request *r, const char *name)
{
    char word[HELP_TEXT_WORD_BYTES];

    (void)snprintf(word, sizeof word, "--%s", name);
    offer(r, word, strlen(word));
}

static void offer_options(const struct request *r)
{
    for (const struct option_rule *rule = r->line->rules; rule->name != NULL; rule++) {
        offer_option(r, rule->name);
    }
    for (const char *const *name = tls_options; *name != NULL && rule_find(r, "--addr") != NULL; name++) {
        offer_option(r, *name);
    }
    offer_option(r, "help");
}

static bool is_for_connecting(const char *word)
{
    const size_t len = strcspn(word, "=");

    for (const char *const *name = connect_options; *name != NULL && word[1] == '-'; name++) {
        if (strlen(*name) + 2 == len && strncmp(word + 2, *name, len - 2) == 0) {
            return true;
        }
    }
    return false;
}

/* Classifies the finished words. Returns the option whose value is being typed, or NULL. */
static const char *words_read(struct request *r)
{
    r->connect[r->n_connect++] = r->words[0];
    for (int i = 1; i < r->n_words - 1; i++) {
        char *word = r->words[i];
        if (word[0] != '-' || word[1] == '\0') {
            r->operands[r->n_operands < OPERANDS_MAX ? r->n_operands++ : OPERANDS_MAX - 1] = word;
            continue;
        }
        const struct option_rule *rule = rule_find(r, word);
        const bool connects = is_for_connecting(word) && r->n_connect + 2 <= CONNECT_WORDS_MAX;
        const bool has_value = rule != NULL ? rule->flag == NULL : connects && !is(word, "--tls");
        const bool value_follows = has_value && (word[1] == '-' ? strchr(word, '=') == NULL : word[2] == '\0');
        /* An abbreviation, or an option of redis-cli, may name another cluster than the one that would be asked. */
        r->is_offline = r->is_offline || (!connects && (rule == NULL || (has_value && is(r->words[0], "cli"))));
        if (value_follows && ++i == r->n_words - 1) {
            return word;
        }
        for (int k = value_follows ? i - 1 : i; connects && k <= i; k++) {
            r->connect[r->n_connect++] = r->words[k];
        }
    }
    return NULL;
}

static void line_cb(void *ctx, const struct command_line *line)
{
    struct request *r = ctx;

    r->line = line;
    const char *option = words_read(r), *equals = strchr(r->word, '=');
    if (option != NULL) {
        offer_option_values(r, rule_find(r, option));
    } else if (r->word[0] == '-' && equals != NULL) {
        r->partial = equals + 1;
        offer_option_values(r, rule_find(r, r->word));
    } else if (r->word[0] == '-' || r->n_operands >= line->operands_max) {
        offer_options(r);
    } else {
        offer_operands(r);
    }
}

int completion_run(const struct subcommand *commands, size_t n_commands, char **words, int n_words)
{
    struct request r = {.words = words, .n_words = n_words, .word = words[n_words - 1], .partial = words[n_words - 1]};
    char help[] = "--help";

    for (const struct subcommand *command = commands; command < commands + n_commands; command++) {
        if (n_words == 1 || (n_words == 2 && is(words[0], "help"))) {
            offer(&r, command->name, strlen(command->name));
        } else if (is(words[0], command->name)) {
            options_inspect(line_cb, &r);
            (void)command->run(2, (char *[]){words[0], help, NULL});
        }
    }
    if (n_words == 1 && r.word[0] == '-') {
        offer_option(&r, "help");
        offer_option(&r, "version");
    } else if (n_words == 1) {
        offer(&r, "help", strlen("help"));
    }
    return r.wants_files ? COMPLETION_FILES : EXIT_OK;
}
