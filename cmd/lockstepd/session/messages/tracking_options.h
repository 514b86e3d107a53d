/* The options of CLIENT TRACKING: reads them, and says which ones don't fit together. Changes nothing. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_TRACKING_OPTIONS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_TRACKING_OPTIONS_H

#include "cmd/lockstepd/session/waiting/since.h"

struct call;
struct session;

#define TRACKING_PREFIXES_MAX 500u /* per client, since each prefix is compared with all others */

enum tracking_mode {
    TRACKING_ALL,    /* track all keys that the client reads */
    TRACKING_OPTIN,  /* track only the keys read right after CLIENT CACHING YES */
    TRACKING_OPTOUT, /* track all keys but those read right after CLIENT CACHING NO */
    TRACKING_BCAST   /* track all keys under the client's prefixes */
};

/* The keys for which a client gets invalidations. */
struct tracking_scope {
    enum tracking_mode mode;
    unsigned n_prefixes;
    struct iovec *prefixes; /* the prefixes of BCAST; an empty one matches all keys */
};
bool tracking_has_prefix(const struct tracking_scope *scope, struct iovec prefix);

struct tracking_options {
    int64_t redirect;
    struct session *to;
    bool bcast, optin, optout, noloop;
    unsigned n_prefixes;
    struct iovec prefixes[TRACKING_PREFIXES_MAX]; /* borrowed from the call; any beyond the maximum are not stored */
    bool has_since;
    struct since_position since;
};
/* Parses the options. Returns false after writing an error to call->out. */
bool tracking_options_parse(struct call *call, struct tracking_options *options);
/* Checks the options against each other and the current scope, if any. Returns false after an error to call->out. */
bool tracking_options_check(struct call *call, const struct tracking_options *options,
                            const struct tracking_scope *now);

#endif
