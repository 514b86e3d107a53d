#include "cmd/lockstep/s3/credentials/issuer.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <string.h>
#include <strings.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/s3/credentials/profile.h"
#include "cmd/lockstep/s3/xml.h"

#define ECS_AGENT "169.254.170.2"
#define EKS_AGENT "169.254.170.23"
#define EKS_AGENT_V6 "[fd00:ec2::23]"
#define ATTEMPTS 3u
#define ATTEMPT_MS_MAX 10000u
#define PAUSE_MS 200u

struct exchange {
    const char *form; /* the body for STS, or NULL for a GET to a container's endpoint */
    struct curl_slist *headers;
    const char *token; /* the secret inside `form` or `headers` */
    long status;
    char code[80]; /* the error code from STS */
    char text[AWS_DOCUMENT_MAX];
    size_t len;
};

static size_t body_cb(char *bytes, size_t one, size_t len, void *data)
{
    struct exchange *x = data;

    (void)one;
    if (len > sizeof x->text - x->len) {
        return 0;
    }
    memcpy(x->text + x->len, bytes, len);
    x->len += len;
    return len;
}

static CURLcode perform(const struct aws_issuer *issuer, struct exchange *x, uint64_t timeout_ms)
{
    CURL *c = curl_easy_init();

    x->len = 0;
    if (c == NULL) {
        return CURLE_OUT_OF_MEMORY;
    }
    (void)curl_easy_setopt(c, CURLOPT_URL, issuer->url);
    (void)curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "http,https");
    (void)curl_easy_setopt(c, CURLOPT_TIMEOUT_MS, (long)(timeout_ms < ATTEMPT_MS_MAX ? timeout_ms : ATTEMPT_MS_MAX));
    (void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, body_cb);
    (void)curl_easy_setopt(c, CURLOPT_WRITEDATA, x);
    (void)curl_easy_setopt(c, CURLOPT_HTTPHEADER, x->headers);
    if (issuer->ca_bundle != NULL) {
        (void)curl_easy_setopt(c, CURLOPT_CAINFO, issuer->ca_bundle);
    }
    if (x->form != NULL) {
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, x->form);
    } else if (strncasecmp(issuer->url, "https:", 6) != 0) {
        (void)curl_easy_setopt(c, CURLOPT_PROXY, ""); /* the endpoint is local, and a proxy would see the token */
    }
    const CURLcode result = curl_easy_perform(c);
    (void)curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, &x->status);
    curl_easy_cleanup(c);
    return result;
}

static bool decode(struct exchange *x, struct aws_keys *keys, char *error)
{
    char message[500];

    if (s3_xml_find(x->text, x->len, "/Error/Code", x->code, sizeof x->code)) {
        (void)s3_xml_find(x->text, x->len, "/Error/Message", message, sizeof message);
        s3_redact(message, x->token);
        return s3_fail(error, "answers %ld %s (%s)", x->status, x->code, message);
    }
    if (x->status != 200) {
        return s3_fail(error, "answers %ld", x->status);
    }
    return (x->form != NULL ? aws_keys_from_sts : aws_keys_from_container)(keys, x->text, x->len) ||
           s3_fail(error, "sends an incomplete or malformed answer");
}

static bool is_transient(const struct exchange *x)
{
    return x->status < 300 || x->status == 429 || x->status >= 500 || strcmp(x->code, "Throttling") == 0 ||
           strcmp(x->code, "IDPCommunicationError") == 0;
}

static bool ask(const struct aws_issuer *issuer, struct exchange *x, struct aws_keys *keys, char *error)
{
    const uint64_t begun_ms = now_ms();
    uint64_t spent_ms = 0;

    for (unsigned attempts = 1;; attempts++) {
        const CURLcode result = perform(issuer, x, issuer->timeout_ms - spent_ms);
        if (result != CURLE_OK) {
            (void)s3_fail(error, "does not answer (%s)", curl_easy_strerror(result));
        } else if (decode(x, keys, error)) {
            return true;
        }
        spent_ms = now_ms() - begun_ms + PAUSE_MS;
        if (attempts == ATTEMPTS || spent_ms >= issuer->timeout_ms || !is_transient(x)) {
            const char *flaw = x->status / 100 == 4 ? saved_text_secret_flaw(x->token) : NULL;
            return flaw != NULL ? s3_fail(error, "%s (the token has %s)", error, flaw) : false;
        }
        pause_ms(PAUSE_MS);
    }
}

/* Returns the parameters of AssumeRoleWithWebIdentity (free), or NULL if they are too long. */
static char *form_of(const struct aws_issuer *issuer, const char *token)
{
    char role[S3_URL_MAX], session[256], encoded[AWS_DOCUMENT_MAX], *form = NULL;
    const bool ok = s3_encode(issuer->role, false, role, sizeof role) &&
                    s3_encode(issuer->session != NULL ? issuer->session : "lockstep", false, session, sizeof session) &&
                    s3_encode(token, false, encoded, sizeof encoded) &&
                    asprintf(&form,
                             "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=%s&RoleSessionName=%s"
                             "&WebIdentityToken=%s",
                             role, session, encoded) >= 0;

    return ok ? form : NULL;
}

/* Returns the token from the file or the variable (free), without blanks and quotes around it, or "" if there is
 * none. */
static char *token_of(const struct aws_issuer *issuer, char *error)
{
    char *text = NULL;
    size_t len = 0;

    if (issuer->token_file != NULL && (text = aws_read_text(issuer->token_file, error)) == NULL) {
        return NULL;
    }
    const char *start = saved_text_value(text != NULL ? text : issuer->token != NULL ? issuer->token : "", &len);
    char *token = strndup(start, len);
    free(text);
    if (token == NULL) {
        (void)s3_fail(error, "out of memory");
    }
    return token;
}

bool aws_issuer_ask_sts(const struct aws_issuer *issuer, struct aws_keys *keys, char error[S3_ERROR_MAX])
{
    char *token = token_of(issuer, error);

    if (token == NULL) {
        return false;
    }
    if (token[0] == '\0') {
        free(token);
        return s3_fail(error, "the token file %s is empty: check AWS_WEB_IDENTITY_TOKEN_FILE", issuer->token_file);
    }
    char *form = form_of(issuer, token);
    const bool ok = form != NULL ? ask(issuer, &(struct exchange){.form = form, .token = token}, keys, error)
                                 : s3_fail(error, "takes no parameters of this length");
    free(form);
    free(token);
    return ok || s3_fail(error, "STS %s: check the role %s, the token in %s and AWS_ENDPOINT_URL_STS", error,
                         issuer->role, issuer->token_file);
}

static bool ask_container(const struct aws_issuer *issuer, const char *token, struct aws_keys *keys, char *error)
{
    char line[AWS_TOKEN_MAX];
    struct curl_slist header = {.data = line};

    if (strpbrk(token, "\r\n") != NULL ||
        (size_t)snprintf(line, sizeof line, "Authorization: %s", token) >= sizeof line) {
        return s3_fail(error, "the container's authorization token must be one line of less than 16 kB");
    }
    return ask(issuer, &(struct exchange){.headers = token[0] != '\0' ? &header : NULL, .token = token}, keys, error) ||
           s3_fail(error, "the container's credentials endpoint %s: check the variables AWS_CONTAINER_*", error);
}

bool aws_issuer_ask_container(const struct aws_issuer *issuer, struct aws_keys *keys, char error[S3_ERROR_MAX])
{
    char *token = token_of(issuer, error);
    const bool ok = token != NULL && ask_container(issuer, token, keys, error);
    free(token);
    return ok;
}

/* True for a loopback host or a container agent. libcurl has normalized `host`, and resolves "localhost" itself. */
static bool is_local(const char *host)
{
    static const char *const hosts[] = {"localhost", "[::1]", ECS_AGENT, EKS_AGENT, EKS_AGENT_V6};
    unsigned char address[4];

    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        if (strcasecmp(host, hosts[i]) == 0) {
            return true;
        }
    }
    return inet_pton(AF_INET, host, address) == 1 && address[0] == 127;
}

bool aws_issuer_container_url(const char *relative, const char *full, char url[S3_URL_MAX], char error[S3_ERROR_MAX])
{
    if (relative != NULL) {
        return (relative[0] == '/' &&
                snprintf(url, S3_URL_MAX, "http://" ECS_AGENT "%s", relative) < (int)S3_URL_MAX) ||
               s3_fail(error, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must be a path that begins with a slash");
    }
    CURLU *parsed = curl_url();
    char *host = NULL;
    const bool ok = snprintf(url, S3_URL_MAX, "%s", full) < (int)S3_URL_MAX &&
                    curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
                    curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
                    (strncasecmp(url, "https:", 6) == 0 || (strncasecmp(url, "http:", 5) == 0 && is_local(host)));
    curl_free(host);
    curl_url_cleanup(parsed);
    return ok || s3_fail(error, "AWS_CONTAINER_CREDENTIALS_FULL_URI must begin with https://, or with http:// and a "
                                "loopback address or that of the agent of ECS or EKS");
}
