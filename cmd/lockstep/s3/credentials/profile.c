#include "cmd/lockstep/s3/credentials/profile.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/saved_text.h"

#define FILE_BYTES_MAX ((size_t)4 << 20)

const char *aws_variable(const char *name, const char *other)
{
    const char *value = getenv(name);

    if (value == NULL || value[0] == '\0') {
        value = other != NULL ? getenv(other) : NULL;
    }
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static char *trim(char *text)
{
    for (size_t len = strlen(text); len > 0 && isspace((unsigned char)text[len - 1]); len--) {
        text[len - 1] = '\0';
    }
    return text + strspn(text, " \t");
}

char *aws_read_text(const char *path, char error[S3_ERROR_MAX])
{
    char *text = calloc(1, FILE_BYTES_MAX + 1);
    FILE *file = text != NULL ? fopen(path, "re") : NULL;

    if (file == NULL) {
        (void)s3_fail(error, "can't read %s: %s", path, strerror(errno));
        free(text);
        return NULL;
    }
    const size_t len = fread(text, 1, FILE_BYTES_MAX, file), mark = saved_text_mark_bytes(text, len);
    const char *why = ferror(file) != 0                ? strerror(errno)
                      : len == FILE_BYTES_MAX          ? "it is too large"
                      : saved_text_is_utf16(text, len) ? "it is in UTF-16: save it as UTF-8"
                                                       : NULL;
    (void)fclose(file);
    if (why != NULL) {
        (void)s3_fail(error, "can't read %s: %s", path, why);
        free(text);
        return NULL;
    }
    memmove(text, text + mark, len - mark + 1);
    return text;
}

const char *aws_profile_name(void)
{
    const char *name = aws_variable("AWS_PROFILE", "AWS_DEFAULT_PROFILE");

    return name != NULL ? name : "default";
}

/* True if `heading`, the text after a "[", names this profile. The config file has [profile NAME], except [default]. */
static bool is_section_of(char *heading, const char *name, bool is_config)
{
    heading[strcspn(heading, "]")] = '\0';
    heading = trim(heading);
    if (is_config && strncmp(heading, "profile", 7) == 0 && isblank((unsigned char)heading[7])) {
        heading += 7 + strspn(heading + 7, " \t\"'");
        heading[strcspn(heading, "\"'")] = '\0';
    } else if (is_config && strcmp(heading, "default") != 0) {
        return false;
    }
    return strcmp(heading, name) == 0;
}

/* Adds a line's setting to the profile, and returns its value, or NULL if the line is not a setting. */
static const char *add_setting(json_t *profile, char *line)
{
    char *value = line;

    (void)strsep(&value, "=:");
    if (value == NULL || saved_text_lookalike(line, strlen(line)) != NULL) {
        return NULL;
    }
    for (char *at = trim(line); *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    value = trim(value);
    if (strcmp(line, "credential_process") != 0) { /* in a command, comments are left to the shell */
        for (char *at = value; *at != '\0'; at++) {
            if (isblank((unsigned char)at[0]) && (at[1] == '#' || at[1] == ';')) {
                at[1] = '\0';
            }
        }
    }
    if (strncmp(line, "aws_", 4) == 0 && saved_text_lookalike(value, strlen(value)) != NULL) {
        return NULL;
    }
    return json_object_set_new_nocheck(profile, line, json_string_nocheck(trim(value))) == 0 ? value : NULL;
}

unsigned aws_profile_parse(json_t *profile, const char *name, char *text, bool is_config)
{
    const char *newline = strchr(text, '\n') != NULL ? "\n" : "\r";
    /* The indent of a line like "s3 =", whose nested settings are not the profile's. */
    size_t parent_indent = SIZE_MAX;
    bool is_inside = false;

    for (unsigned number = 1; text != NULL; number++) {
        char *line = strsep(&text, newline);
        const size_t indent = strspn(line, " \t");
        line = trim(line + saved_text_mark_bytes(line, strlen(line)));
        if (line[0] == '[') {
            is_inside = is_section_of(line + 1, name, is_config);
            parent_indent = SIZE_MAX;
        } else if (is_inside && line[0] != '\0' && line[0] != '#' && line[0] != ';' && indent <= parent_indent) {
            const char *value = add_setting(profile, line);
            if (value == NULL) {
                return number;
            }
            parent_indent = value[0] == '\0' ? indent : SIZE_MAX;
        }
    }
    return 0;
}

static bool load_file(json_t *profile, bool is_config, char *error)
{
    const char *given = aws_variable(is_config ? "AWS_CONFIG_FILE" : "AWS_SHARED_CREDENTIALS_FILE", NULL);
    const char *name = given != NULL ? given : is_config ? "~/.aws/config" : "~/.aws/credentials";
    const char *home = strncmp(name, "~/", 2) == 0 ? aws_variable("HOME", NULL) : NULL;
    char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s%s", home != NULL ? home : "", name + (home != NULL));
    if (access(path, F_OK) != 0 && (given == NULL || errno == ENOENT)) { /* a service may be locked out of its home */
        return true;
    }
    char *text = aws_read_text(path, error);
    if (text == NULL) {
        return false;
    }
    const unsigned line = aws_profile_parse(profile, aws_profile_name(), text, is_config);
    free(text);
    return line == 0 ||
           s3_fail(error, "%s, line %u: write NAME = VALUE, without typographic or invisible characters", path, line);
}

bool aws_profile_load(json_t *profile, char error[S3_ERROR_MAX])
{
    json_t *credentials = json_object();
    bool ok = load_file(profile, true, error) && load_file(credentials, false, error);

    if (aws_profile_get(credentials, "aws_access_key_id") != NULL) { /* the keys of two files don't mix */
        (void)json_object_del(profile, "aws_secret_access_key");
        (void)json_object_del(profile, "aws_session_token");
    }
    ok = ok && (json_object_update(profile, credentials) == 0 || s3_fail(error, "out of memory"));
    json_decref(credentials);
    return ok;
}

const char *aws_profile_get(const json_t *profile, const char *setting)
{
    const char *value = json_string_value(json_object_get(profile, setting));

    return value != NULL && value[0] != '\0' ? value : NULL;
}
