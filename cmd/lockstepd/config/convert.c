#include "cmd/lockstepd/config/convert.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "cmd/lockstepd/config/internal.h"

/* Redis's defaults, for options whose default differs here and matters to clients. */
static const char redis_defaults[] = "port 6379\nprotected-mode yes\n";

/* Options that name Redis's own files, which the node must not use. */
static const struct {
    const char *name, *value; /* NULL: the option is left out */
    const char *reason;
} replaced[] = {{"dir", "/var/lib/lockstep", "the node needs a directory of its own"},
                {"logfile", NULL, "that file is Redis's; the node logs to standard error"},
                {"pidfile", NULL, "that file is Redis's; systemd needs none"},
                {"include", NULL, "the options of the included files are in this one"}};

struct conversion {
    FILE *out, *problems;
    int n_problems;
    char last[CONFIG_NAME_BYTES]; /* the name of the last option that was left out */
};

/* Writes `text` as a comment. It may quote a value with a line feed, which must not end the comment. */
static void comment(struct conversion *c, const char *text, bool is_problem)
{
    char line[CONFIG_ERROR_MAX];

    (void)snprintf(line, sizeof line, "%s", text);
    for (char *at = line; *at != '\0'; at++) {
        *at = iscntrl((unsigned char)*at) ? '?' : *at;
    }
    (void)fprintf(c->out, "# %s%s\n", is_problem ? "ATTENTION: " : "", line);
    if (is_problem) {
        (void)fprintf(c->problems, "attention: %s\n", line);
        c->n_problems++;
    }
}

/* Write a comment for a skipped line. The value of a Redis-only option is omitted, since it may be a password. */
static void skipped_cb(void *ctx, const char *name, const char *why)
{
    struct conversion *c = ctx;
    const struct config_advice *advice = config_option_find(name) == NULL ? config_advice_of_redis(name) : NULL;
    char text[CONFIG_ERROR_MAX];

    if (advice == NULL) {
        comment(c, why, true);
    } else if (strcmp(name, c->last) != 0) {
        const bool instead = advice->matters && advice->instead != NULL;
        (void)snprintf(text, sizeof text, "%s: %s%s%s", name, advice->reason, instead ? "; " : "",
                       instead ? advice->instead : "");
        comment(c, text, advice->matters);
    }
    (void)snprintf(c->last, sizeof c->last, "%s", name);
}

static bool replace(struct conversion *c, struct config *config, char *error)
{
    for (size_t i = 0; i < sizeof replaced / sizeof replaced[0]; i++) {
        const struct config_option *option = config_option_find(replaced[i].name);
        if (config_is_given(config, option)) {
            (void)fprintf(c->out, "# %s: %s\n", option->name, replaced[i].reason);
        }
        config->given[config_option_number(option)] = false;
        if (replaced[i].value != NULL && !config_set(config, option, replaced[i].value, error)) {
            return false;
        }
    }
    if (!config_is_given(config, config_option_find("bind"))) {
        comment(c, "bind is missing: Redis then listens on all addresses, and Lockstep on 127.0.0.1", true);
    }
    return true;
}

static void write_options(FILE *out, const struct config *config)
{
    const struct config_option *option;
    char value[CONFIG_VALUE_BYTES_MAX];

    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        if (config_is_given(config, option)) {
            config_show(config, option, value, sizeof value);
            (void)fprintf(out, "%s ", option->name);
            config_write_value(out, value);
            (void)fputc('\n', out);
        }
    }
}

static bool convert(struct conversion *c, struct config *config, const char *path, char *error)
{
    const struct config_tolerance tolerance = {.skipped = skipped_cb, .ctx = c};

    if (!config_read_text(config, "defaults", redis_defaults, sizeof redis_defaults - 1, error) ||
        !config_read_tolerantly(config, path, &tolerance, error) || !replace(c, config, error)) {
        return false;
    }
    (void)fputs("\n# The lines above say what was left out of Redis's file, and why.\n"
                "# This node is a cluster of its own. For several nodes, add id and member.\n",
                c->out);
    write_options(c->out, config);
    if (!config_finish(config, error)) {
        comment(c, error, true);
    }
    if (fflush(c->out) != 0 || ferror(c->out)) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "the new file can't be written: %s", strerror(errno));
        return false;
    }
    return true;
}

int config_convert(const char *path, FILE *out, FILE *problems)
{
    struct conversion c = {.out = out, .problems = problems};
    struct config config;
    char error[CONFIG_ERROR_MAX] = "out of memory";
    const bool ok = config_init(&config) && convert(&c, &config, path, error);

    if (!ok) {
        (void)fprintf(problems, "%s\n", error);
    }
    config_fini(&config);
    return ok ? c.n_problems : -1;
}
