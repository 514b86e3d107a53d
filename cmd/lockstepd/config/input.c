/* Reads whole inputs: a file with the files that it includes, a text, or the flags. line.c knows the syntax. */
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstepd/config/internal.h"
#include "cmd/lockstepd/config/rewrite.h"

#define ERRORS_MAX 500u /* the most errors per input, which may not be a configuration at all */
#define FILES_MAX 256u  /* files per input, counting includes */
#define DEPTH_MAX 8u    /* nesting depth of includes */

/* A file that is being read, or is queued to be read. */
struct source {
    struct source *below; /* the source to read after this one */
    const char *at, *end; /* the rest of the text */
    unsigned line, depth;
    bool seen[CONFIG_OPTIONS_MAX]; /* the options that this source has set */
    char name[256];                /* the source's name in error messages */
    char text[];
};

struct input {
    struct config_errors errors;
    const struct config_tolerance *tolerance; /* NULL: every problem is an error */
    struct source *top;
    unsigned files;
    bool has_members, may_include;
};

static bool push_text(struct input *in, const char *name, const char *text, size_t len, unsigned depth, char *why)
{
    if (saved_text_is_utf16(text, len)) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "%.200s: the file is in UTF-16: save it as UTF-8", name);
        return false;
    }
    struct source *source = calloc(1, sizeof *source + len);
    if (source == NULL) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "out of memory");
        return false;
    }
    source->at = len > 0 ? memcpy(source->text, text, len) : source->text;
    source->end = source->at + len;
    source->depth = depth;
    (void)snprintf(source->name, sizeof source->name, "%s", name);
    source->below = in->top;
    in->top = source;
    in->files++;
    return true;
}

static bool push_file(struct input *in, const char *path, unsigned depth, char *why)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "%.500s: %s", path, strerror(errno));
        return false;
    }
    bool ok = false;
    char *text = malloc(CONFIG_FILE_BYTES_MAX + 1);
    const size_t len = text == NULL ? 0 : fread(text, 1, CONFIG_FILE_BYTES_MAX + 1, file);
    if (text == NULL) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "out of memory");
    } else if (ferror(file)) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "%.500s: %s", path, strerror(errno));
    } else if (len > CONFIG_FILE_BYTES_MAX) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "%.500s: larger than %zu bytes", path, CONFIG_FILE_BYTES_MAX);
    } else {
        ok = push_text(in, path, text, len, depth, why);
    }
    free(text);
    (void)fclose(file);
    return ok;
}

static int glob_failed_cb(const char *path, int error)
{
    (void)path;
    return error != ENOENT;
}

/* Queue the files that match a glob pattern, in the order of their names. The pattern may match nothing. */
static bool include(struct input *in, const char *pattern, unsigned depth, char *why)
{
    glob_t found;

    if (!in->may_include) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "include is only allowed in a file");
        return false;
    }
    if (depth > DEPTH_MAX) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "includes are nested more than %u deep: does a file include itself?",
                       DEPTH_MAX);
        return false;
    }
    const int status =
        glob(pattern, strpbrk(pattern, "*?[") == NULL ? GLOB_NOCHECK | GLOB_NOESCAPE : 0, glob_failed_cb, &found);
    bool ok = (status == 0 || status == GLOB_NOMATCH) && in->files + found.gl_pathc <= FILES_MAX;
    if (!ok) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "%.500s: %s", pattern,
                       status == 0 ? "too many files" : "the directory can't be read");
    }
    for (size_t i = found.gl_pathc; ok && i > 0; i--) {
        ok = push_file(in, found.gl_pathv[i - 1], depth, why);
    }
    globfree(&found);
    return ok;
}

/* Stores a value. Each option except `member` and `include` may stand once in each source, and replaces the value of
 * earlier sources. The first `member` of an input drops those of the input before: flags replace the file's list. */
static bool set(struct input *in, struct source *source, const struct config_option *option, const char *value,
                char *why)
{
    struct config *config = in->errors.config;
    const unsigned number = config_option_number(option);

    if (config_is_include(option)) {
        return config_set(config, option, value, why) && include(in, value, source->depth + 1, why);
    }
    if (option->type == CONFIG_MEMBER) {
        config->n_members = in->has_members ? config->n_members : 0;
        in->has_members = true;
    } else if (source->seen[number] && in->tolerance == NULL) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "option '%s' is given twice", option->name);
        return false;
    }
    source->seen[number] = true;
    config->included[number] = config->included[number] || source->depth > 0;
    return config_set(config, option, value, why);
}

static void read_line(struct input *in, struct source *source)
{
    struct config_line line;
    char why[CONFIG_ERROR_MAX];
    const char *at = source->at, *end = config_line_end(at, source->end, &source->at);

    source->line++;
    if (config_read_line(at, end, &line, why) ? set(in, source, line.option, line.value, why) : why[0] == '\0') {
        return;
    }
    at += saved_text_mark_bytes(at, (size_t)(end - at));
    const char *comment = memchr(at, '#', (size_t)(end - at));
    const char *lookalike = saved_text_lookalike(at, (size_t)((comment != NULL ? comment : end) - at));
    if (lookalike != NULL) {
        (void)snprintf(why + strlen(why), sizeof why - strlen(why), ". The line has %s", lookalike);
    }
    if (in->tolerance != NULL) {
        in->tolerance->skipped(in->tolerance->ctx, line.name, why);
    } else {
        config_errors_add(&in->errors, "%.200s:%u: %.800s", source->name, source->line, why);
    }
}

/* Reads and frees all sources. */
static bool read_sources(struct input *in)
{
    while (in->top != NULL) {
        struct source *source = in->top;
        if (source->at < source->end && in->errors.n < ERRORS_MAX) {
            read_line(in, source);
        } else {
            in->top = source->below;
            free(source);
        }
    }
    return in->errors.n == 0;
}

bool config_read_text(struct config *config, const char *name, const char *text, size_t len, char *error)
{
    struct input in = {.errors = {.config = config, .first = error}};

    return push_text(&in, name, text, len, 0, error) && read_sources(&in);
}

bool config_read_tolerantly(struct config *config, const char *path, const struct config_tolerance *tolerance,
                            char *error)
{
    struct input in = {.errors = {.config = config, .first = error}, .tolerance = tolerance, .may_include = true};

    if (!push_file(&in, path, 0, error)) {
        return false;
    }
    free(config->file);
    config->file = realpath(path, NULL);
    return read_sources(&in);
}

bool config_read_file(struct config *config, const char *path, char *error)
{
    return config_read_tolerantly(config, path, NULL, error);
}

static bool is_flag(const char *word)
{
    return strncmp(word, "--", 2) == 0;
}

static bool has_only_numbers(const char *text)
{
    return text[strspn(text, "0123456789. \"'")] == '\0';
}

/* True if this option of Redis can be ignored: it is harmless, or its value turns off what Lockstep lacks anyway. The
 * value must be one word, followed only by numbers as in `save 60 1`. Anything else could be a mistyped flag or a file
 * name that matters. */
static bool can_ignore(const char *name, const char *value)
{
    const struct config_advice *advice = config_advice_unless_mistyped(name);

    if (advice == NULL || value == NULL) {
        return advice != NULL && advice->harmless;
    }
    const bool is_plain = (value[0] != '-' || has_only_numbers(value + 1)) && strstr(value, "--") == NULL &&
                          (strstr(value, ".conf") == NULL || strcmp(name, "cluster-config-file") == 0) &&
                          has_only_numbers(value + strcspn(value, " \t\r\n"));
    return is_plain && (advice->harmless || (!advice->matters && strcasecmp(value, "no") == 0));
}

/* Returns the number of words that the flag has, with its value, or 0 if the flag can't be ignored. */
static int ignore_flag(struct config *config, const char *name, char **words, int n)
{
    const char *end = words[0] + strcspn(words[0], "= ");
    const size_t len = strlen(config->ignored_flags);
    int used = *end == '\0' && n > 1 && !is_flag(words[1]) ? 2 : 1;

    if (!can_ignore(name, *end != '\0' ? end + 1 : used == 2 ? words[1] : NULL)) {
        return 0;
    }
    while (used < n && has_only_numbers(words[used])) {
        used++;
    }
    (void)snprintf(config->ignored_flags + len, sizeof config->ignored_flags - len, " --%s", name);
    return used;
}

/* Reads the flag that begins at words[0]. It is `--name value`, `--name=value`, or one word with the name and the value
 * as in a file. Returns the number of words that it has, or 0 with the error in `why`. */
static int read_flag(struct input *in, struct source *flags, char **words, int n, char *why)
{
    struct config_line line;
    const char *text = words[0] + 2, *end = text + strcspn(text, "= ");
    const char *value = *end == ' ' ? line.value : *end == '=' ? end + 1 : n > 1 ? words[1] : NULL;

    if (*end == ' ' && strstr(end, " --") != NULL) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "this argument has several flags: give each its own");
        return 0;
    }
    const struct config_option *option = config_read_name(text, (size_t)(end - text), line.name, why);
    if (option == NULL) {
        return ignore_flag(in->errors.config, line.name, words, n);
    }
    if (value == NULL) {
        (void)snprintf(why, CONFIG_ERROR_MAX, "value is missing");
        return 0;
    }
    if ((*end == ' ' && !config_read_line(text, text + strlen(text), &line, why)) ||
        !set(in, flags, option, value, why)) {
        return 0;
    }
    in->errors.config->flagged[config_option_number(option)] = true;
    return *end == '\0' ? 2 : 1;
}

bool config_read_flags(struct config *config, int argc, char **argv, int first, char *error)
{
    struct input in = {.errors = {.config = config, .first = error}, .may_include = true};
    struct source flags = {.depth = 0};
    char why[CONFIG_ERROR_MAX];

    for (int i = first; i < argc && in.errors.n == 0;) {
        const char *flag = argv[i];
        if (!is_flag(flag)) {
            config_errors_add(&in.errors, "unexpected argument '%.200s': flags start with --", flag);
            break;
        }
        const int used = read_flag(&in, &flags, argv + i, argc - i, why);
        if (used == 0) { /* the rest of the word may be a password */
            const size_t len = strcspn(flag, " ");
            config_errors_add(&in.errors, "%.*s: %.900s", len < 100 ? (int)len : 100, flag, why);
        }
        i += used;
        (void)read_sources(&in);
    }
    return in.errors.n == 0;
}
