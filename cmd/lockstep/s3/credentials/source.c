#include "cmd/lockstep/s3/credentials/source.h"

#include <string.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstep/s3/credentials/issuer.h"
#include "cmd/lockstep/s3/credentials/process.h"
#include "cmd/lockstep/s3/credentials/profile.h"

#define RELATIVE_URI "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
#define FULL_URI "AWS_CONTAINER_CREDENTIALS_FULL_URI"

/* Returns a setting from a variable, or else from the profile, without blanks and quotes around it. The profile keeps
 * the text under the variable's name, until the next call for that variable. */
static const char *setting(const struct aws_source *s, const char *variable, const char *other, const char *name)
{
    const char *value = aws_variable(variable, other);
    size_t len = 0;

    value = value != NULL ? value : aws_profile_get(s->profile, name);
    if (value == NULL) {
        return NULL;
    }
    const char *start = saved_text_value(value, &len);
    const bool is_kept = json_object_set_new(s->profile, variable, json_stringn_nocheck(start, len)) == 0;
    return is_kept ? aws_profile_get(s->profile, variable) : value;
}

static bool has(const struct aws_source *s, const char *name)
{
    return aws_profile_get(s->profile, name) != NULL;
}

static bool is_supported(const struct aws_source *s, char *error)
{
    static const char *const others[] = {"source_profile", "credential_source", "role_arn",
                                         "sso_session",    "sso_start_url",     "login_session"};

    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (has(s, others[i])) {
            return s3_fail(error,
                           "the AWS profile %s has %s, which is not supported: set AWS_PROFILE to a new profile with "
                           "\"credential_process = aws configure export-credentials --profile %s\"",
                           aws_profile_name(), others[i], aws_profile_name());
        }
    }
    return true;
}

/* Chooses the source of credentials when the environment has no keys. */
static bool choose(struct aws_source *s, char *error)
{
    if (json_object_size(s->profile) == 0 && strcmp(aws_profile_name(), "default") != 0) {
        return s3_fail(error,
                       "the AWS profile %s is missing or empty: check AWS_PROFILE, AWS_CONFIG_FILE and "
                       "AWS_SHARED_CREDENTIALS_FILE",
                       aws_profile_name());
    }
    s->token_file = setting(s, "AWS_WEB_IDENTITY_TOKEN_FILE", NULL, "web_identity_token_file");
    if (s->token_file != NULL) {
        s->kind = AWS_WEB_IDENTITY;
        s->role = setting(s, "AWS_ROLE_ARN", NULL, "role_arn");
        s->session = setting(s, "AWS_ROLE_SESSION_NAME", NULL, "role_session_name");
        return s->role != NULL || s3_fail(error, "a web identity needs a role: set AWS_ROLE_ARN");
    }
    s->kind = has(s, "aws_access_key_id") || has(s, "aws_secret_access_key") ? AWS_FILES
              : has(s, "credential_process")                                 ? AWS_PROCESS
                                                                             : AWS_CONTAINER;
    return is_supported(s, error) &&
           (s->kind != AWS_CONTAINER || aws_variable(RELATIVE_URI, FULL_URI) != NULL ||
            s3_fail(error, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, or AWS_PROFILE to a "
                           "profile with credentials; the role of an EC2 instance is not used"));
}

bool aws_source_init(struct aws_source *s, char error[S3_ERROR_MAX])
{
    *s = (struct aws_source){.kind = AWS_ENVIRONMENT, .profile = json_object()};
    if (aws_variable("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY") == NULL) {
        if (!aws_profile_load(s->profile, error) || !choose(s, error)) {
            return false;
        }
    } else if (aws_variable("AWS_PROFILE", "AWS_CONFIG_FILE") != NULL) {
        /* With keys in the environment, read only a named profile: a stray one must not change the endpoint. */
        (void)aws_profile_load(s->profile, error);
    }
    s->region = setting(s, "AWS_REGION", "AWS_DEFAULT_REGION", "region");
    s->region = s->region != NULL ? s->region : "us-east-1";
    s->endpoint = setting(s, "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "endpoint_url");
    s->ca_bundle = setting(s, "AWS_CA_BUNDLE", NULL, "ca_bundle");
    return s->kind == AWS_ENVIRONMENT || s->endpoint != NULL || !has(s, "services") ||
           s3_fail(error, "the AWS profile %s has services, which is not supported: set AWS_ENDPOINT_URL_S3",
                   aws_profile_name());
}

void aws_source_fini(struct aws_source *s)
{
    json_decref(s->profile);
    s->profile = NULL;
}

static bool from_environment(struct aws_keys *keys, char *error)
{
    const char *key = aws_variable("AWS_ACCESS_KEY_ID", NULL), *secret = aws_variable("AWS_SECRET_ACCESS_KEY", NULL);

    if (key == NULL || secret == NULL) {
        return s3_fail(error, "set %s in the environment", key == NULL ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY");
    }
    if (!aws_keys_set(keys, key, secret, getenv("AWS_SESSION_TOKEN"))) {
        return s3_fail(error,
                       "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY or AWS_SESSION_TOKEN is blank, too long, or has "
                       "several lines: set it again");
    }
    (void)aws_keys_set_expiry(keys, getenv("AWS_CREDENTIAL_EXPIRATION"));
    return true;
}

static bool from_files(struct aws_keys *keys, char *error)
{
    json_t *p = json_object();
    const bool ok =
        aws_profile_load(p, error) &&
        (aws_keys_set(keys, aws_profile_get(p, "aws_access_key_id"), aws_profile_get(p, "aws_secret_access_key"),
                      aws_profile_get(p, "aws_session_token")) ||
         s3_fail(error, "set aws_access_key_id and aws_secret_access_key in the AWS profile %s", aws_profile_name()));

    json_decref(p);
    return ok;
}

static bool from_sts(const struct aws_source *s, unsigned timeout_ms, struct aws_keys *keys, char *error)
{
    const char *endpoint = setting(s, "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL", "endpoint_url");
    struct aws_issuer issuer = {.ca_bundle = s->ca_bundle,
                                .token_file = s->token_file,
                                .role = s->role,
                                .session = s->session,
                                .timeout_ms = timeout_ms};

    s3_sts_url(endpoint, s->region, issuer.url);
    return aws_issuer_ask_sts(&issuer, keys, error);
}

static bool from_container(const struct aws_source *s, unsigned timeout_ms, struct aws_keys *keys, char *error)
{
    struct aws_issuer issuer = {.ca_bundle = s->ca_bundle,
                                .token_file = aws_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", NULL),
                                .token = aws_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN", NULL),
                                .timeout_ms = timeout_ms};

    return aws_issuer_container_url(aws_variable(RELATIVE_URI, NULL), aws_variable(FULL_URI, NULL), issuer.url,
                                    error) &&
           aws_issuer_ask_container(&issuer, keys, error);
}

bool aws_source_fetch(const struct aws_source *s, unsigned timeout_ms, struct aws_keys *keys, char error[S3_ERROR_MAX])
{
    switch (s->kind) {
    case AWS_WEB_IDENTITY:
        return from_sts(s, timeout_ms, keys, error);
    case AWS_FILES:
        return from_files(keys, error);
    case AWS_PROCESS:
        return aws_process_run(aws_profile_get(s->profile, "credential_process"), timeout_ms, keys, error);
    case AWS_CONTAINER:
        return from_container(s, timeout_ms, keys, error);
    case AWS_ENVIRONMENT:
        break;
    }
    return from_environment(keys, error);
}
