#include "cmd/lockstep/s3/credentials/keys.h"

#include <jansson.h>
#include <string.h>
#include <time.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstep/s3/xml.h"
#include "cmd/topology/report/object.h"

static bool copy_text(char *to, size_t size, const char *text, size_t len)
{
    if (len >= size || strcspn(text, "\r\n") < len) {
        return false;
    }
    memcpy(to, text, len);
    to[len] = '\0';
    return true;
}

static bool copy_value(char *to, size_t size, const char *text)
{
    size_t len = 0;

    text = saved_text_value(text != NULL ? text : "", &len);
    return copy_text(to, size, text, len);
}

/* Outside of AWS a secret can be any password, so quotes and a byte order mark may belong to it. They don't if the key
 * was saved in the same way. */
static bool copy_secret(struct aws_keys *keys, const char *key, const char *secret)
{
    size_t len = 0;
    const char *trimmed_key = saved_text_trim(key, &len);
    const bool is_quoted = saved_text_is_quoted(trimmed_key, len);
    const char *start = is_quoted ? saved_text_value(secret, &len) : saved_text_trim(secret, &len);

    if (saved_text_mark_bytes(secret, strlen(secret)) > saved_text_mark_bytes(key, strlen(key))) {
        len += (size_t)(start - secret);
        start = secret;
    }
    return copy_text(keys->secret, sizeof keys->secret, start, len);
}

bool aws_keys_set(struct aws_keys *keys, const char *key, const char *secret, const char *token)
{
    keys->expires_ms = 0;
    return key != NULL && secret != NULL && copy_value(keys->key, sizeof keys->key, key) &&
           copy_secret(keys, key, secret) && copy_value(keys->token, sizeof keys->token, token) &&
           keys->key[0] != '\0' && keys->secret[0] != '\0';
}

const char *aws_keys_flaw(const struct aws_keys *keys, const char **which)
{
    const char *const values[][2] = {
        {"access key", keys->key}, {"secret access key", keys->secret}, {"session token", keys->token}};
    const char *flaw = NULL;

    for (size_t i = 0; flaw == NULL && i < sizeof values / sizeof values[0]; i++) {
        *which = values[i][0];
        flaw = saved_text_secret_flaw(values[i][1]);
    }
    return flaw;
}

bool aws_keys_set_expiry(struct aws_keys *keys, const char *text)
{
    struct tm tm = {0}, zone = {0};

    if (text == NULL || text[0] == '\0') {
        return true;
    }
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &tm);
    if (rest != NULL && *rest == '.') {
        rest += 1 + strspn(rest + 1, "0123456789");
    }
    if (rest != NULL && *rest != '\0') {
        rest = strptime(rest, "%z", &zone);
    }
    if (rest == NULL || *rest != '\0') {
        return false;
    }
    const time_t time_s = timegm(&tm) - zone.tm_gmtoff;
    keys->expires_ms = time_s > 0 ? (uint64_t)time_s * 1000 : 0; /* programs in Go write the year 1 for "never" */
    return true;
}

static const char *member(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

static bool from_json(struct aws_keys *keys, const char *json, size_t len, bool of_process)
{
    const size_t mark = saved_text_mark_bytes(json, len);
    json_t *object = json_loadb(json + mark, len - mark, 0, NULL);
    const bool ok = (!of_process || object_integer(object, "Version") == 1) &&
                    aws_keys_set(keys, member(object, "AccessKeyId"), member(object, "SecretAccessKey"),
                                 member(object, of_process ? "SessionToken" : "Token")) &&
                    aws_keys_set_expiry(keys, member(object, "Expiration"));

    json_decref(object);
    return ok;
}

bool aws_keys_from_process(struct aws_keys *keys, const char *json, size_t len)
{
    return from_json(keys, json, len, true);
}

bool aws_keys_from_container(struct aws_keys *keys, const char *json, size_t len)
{
    return from_json(keys, json, len, false);
}

bool aws_keys_from_sts(struct aws_keys *keys, const char *xml, size_t len)
{
    struct aws_keys raw;
    char expiry[64];

    (void)s3_xml_find(xml, len, "/Credentials/Expiration", expiry, sizeof expiry);
    return s3_xml_find(xml, len, "/Credentials/AccessKeyId", raw.key, sizeof raw.key) &&
           s3_xml_find(xml, len, "/Credentials/SecretAccessKey", raw.secret, sizeof raw.secret) &&
           s3_xml_find(xml, len, "/Credentials/SessionToken", raw.token, sizeof raw.token) &&
           aws_keys_set(keys, raw.key, raw.secret, raw.token) && aws_keys_set_expiry(keys, expiry);
}
