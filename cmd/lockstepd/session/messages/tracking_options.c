#include "cmd/lockstepd/session/messages/tracking_options.h"

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/session.h"

static bool parse_redirect(struct call *call, struct iovec id, struct tracking_options *options)
{
    if (options->redirect != 0) {
        call_invalid(call, "ERR A client can only redirect to a single other client");
        return false;
    }
    if (!arg_integer(id, &options->redirect)) {
        call_not_integer(call);
        return false;
    }
    options->to = options->redirect > 0 ? sessions_find(call->session->owner, (uint64_t)options->redirect) : NULL;
    if (options->to == NULL || !tracking_may_redirect(call->session, options->to)) {
        call_invalid(call, "ERR The client ID you want redirect to does not exist");
        return false;
    }
    return true;
}

/* Returns the field for an option that is a single word, or NULL if there is no such option. */
static bool *flag_of(struct tracking_options *options, struct iovec word)
{
    return arg_is(word, "bcast")    ? &options->bcast
           : arg_is(word, "optin")  ? &options->optin
           : arg_is(word, "optout") ? &options->optout
           : arg_is(word, "noloop") ? &options->noloop
                                    : NULL;
}

bool tracking_options_parse(struct call *call, struct tracking_options *options)
{
    for (unsigned i = 3; i < call->argc; i++) {
        const struct iovec word = call->argv[i];
        const bool more = i + 1 < call->argc;
        if (more && arg_is(word, "redirect")) {
            if (!parse_redirect(call, call->argv[++i], options)) {
                return false;
            }
        } else if (more && arg_is(word, "prefix")) {
            i++;
            if (options->n_prefixes++ < TRACKING_PREFIXES_MAX) {
                options->prefixes[options->n_prefixes - 1] = call->argv[i];
            }
        } else if (more && arg_is(word, "since")) {
            options->has_since = true;
            if (!since_parse(call->argv[++i], &options->since)) {
                call_invalid(call, "ERR SINCE wants a position from an earlier reply, or $");
                return false;
            }
        } else if (flag_of(options, word) != NULL) {
            *flag_of(options, word) = true;
        } else {
            call_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* Returns the first of the `n` other prefixes that overlaps with `prefix`, or NULL if none does. */
static const struct iovec *find_overlap(struct iovec prefix, const struct iovec *others, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (arg_begins_with(prefix, others[i]) || arg_begins_with(others[i], prefix)) {
            return &others[i];
        }
    }
    return NULL;
}

bool tracking_has_prefix(const struct tracking_scope *scope, struct iovec prefix)
{
    bool found = false;

    for (unsigned i = 0; i < scope->n_prefixes && !found; i++) {
        found = arg_equal(scope->prefixes[i], prefix);
    }
    return found;
}

/* With SINCE, a client may name its prefixes again, to get its present position. */
static bool check_prefixes(struct call *call, const struct tracking_options *options, const struct tracking_scope *now)
{
    char text[128], other_text[128];

    for (unsigned i = 0; i < options->n_prefixes; i++) {
        const struct iovec prefix = options->prefixes[i];
        const bool known = options->has_since && tracking_has_prefix(now, prefix);
        const struct iovec *existing = known ? NULL : find_overlap(prefix, now->prefixes, now->n_prefixes);
        const struct iovec *other =
            existing != NULL ? existing : find_overlap(prefix, options->prefixes + i + 1, options->n_prefixes - i - 1);
        if (other != NULL) {
            (void)arg_text(prefix, text, sizeof text);
            (void)arg_text(*other, other_text, sizeof other_text);
            call_invalid(call,
                         "ERR Prefix '%s' overlaps with %s prefix '%s'. Prefixes for a single client must not overlap.",
                         text, existing != NULL ? "an existing" : "another provided", other_text);
            return false;
        }
    }
    return true;
}

static bool has_too_many(const struct tracking_options *options, const struct tracking_scope *now)
{
    unsigned n = now->n_prefixes;

    if (options->n_prefixes > TRACKING_PREFIXES_MAX) {
        return true; /* `options` holds only the first ones */
    }
    for (unsigned i = 0; i < options->n_prefixes; i++) {
        n += !tracking_has_prefix(now, options->prefixes[i]);
    }
    return n > TRACKING_PREFIXES_MAX;
}

bool tracking_options_check(struct call *call, const struct tracking_options *options, const struct tracking_scope *now)
{
    static const struct tracking_scope nothing = {.n_prefixes = 0};
    const struct tracking_scope *scope = now != NULL ? now : &nothing;
    const char *error = NULL;

    if (!options->bcast && options->n_prefixes > 0) {
        error = "ERR PREFIX option requires BCAST mode to be enabled";
    } else if (now != NULL && (now->mode == TRACKING_BCAST) != options->bcast) {
        error = "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then "
                "re-enabling it with a different mode.";
    } else if (options->bcast && (options->optin || options->optout)) {
        error = "ERR OPTIN and OPTOUT are not compatible with BCAST";
    } else if (options->optin && options->optout) {
        error = "ERR You can't specify both OPTIN mode and OPTOUT mode";
    } else if ((options->optin && scope->mode == TRACKING_OPTOUT) ||
               (options->optout && scope->mode == TRACKING_OPTIN)) {
        error = "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then "
                "re-enabling it with a different mode.";
    } else if (options->has_since && options->to != NULL && options->to != call->session) {
        error = "ERR SINCE and REDIRECT can't be combined: the position could overtake messages on the other "
                "connection";
    } else if (options->has_since && call->proto == 2) {
        error = "ERR SINCE needs HELLO 3: otherwise the client gets no invalidations";
    }
    if (error != NULL) {
        call_invalid(call, "%s", error);
        return false;
    }
    if (has_too_many(options, scope)) {
        call_error(call, "ERR A client can have at most %u prefixes", TRACKING_PREFIXES_MAX);
        return false;
    }
    return check_prefixes(call, options, scope);
}
