#include "cmd/lockstepd/session/sent_scripts.h"

#include <stdlib.h>
#include <string.h>

#include "base/refusable.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "store/idmp.h"
#include "store/script_cache.h"

/* The same limits as the store's script cache. */
#define SCRIPTS_MAX 500u
#define BYTES_MAX ((size_t)16 * 1024 * 1024)
/* How many of the last queued commands are searched for an earlier use of a script. */
#define SEARCH_MAX 256u

struct sent_scripts {
    struct list by_use; /* least recently used first */
    struct buckets by_sha;
    struct buckets by_text; /* spares a repeated EVAL the SHA-1 */
    size_t bytes;
};

struct sent_script {
    struct list link;
    struct hashed by_sha, by_text;
    uint64_t sent_ms;       /* cluster time of the first group: a later SCRIPT FLUSH, at any node, voids the script */
    struct iovec sha, text; /* both point into `bytes` */
    char bytes[];
};

/* --- The cache ---------------------------------------------------------------------------------------------------- */

static void forget(struct sent_scripts *all, struct sent_script *script)
{
    list_remove(&script->link);
    buckets_remove(&all->by_sha, &script->by_sha);
    buckets_remove(&all->by_text, &script->by_text);
    all->bytes -= script->text.iov_len;
    free(script);
}

static void trim(struct sent_scripts *all, size_t n_max, size_t bytes_max)
{
    for (struct list *l = all->by_use.next, *next; all->by_sha.n > n_max || all->bytes > bytes_max; l = next) {
        next = l->next;
        forget(all, LIST_OWNER(l, struct sent_script, link));
    }
}

static struct sent_script *touch(struct sent_scripts *all, struct sent_script *script)
{
    list_remove(&script->link);
    list_push(&all->by_use, &script->link);
    return script;
}

/* Stores a script, and returns its entry, or NULL if there is no room. */
static struct sent_script *keep(struct sent_scripts *all, struct iovec text)
{
    const uint64_t hash = name_hash(text, 0);

    for (struct hashed *at = buckets_first(&all->by_text, hash); at != NULL; at = buckets_next(&all->by_text, at)) {
        struct sent_script *known = LIST_OWNER(at, struct sent_script, by_text);
        if (arg_equal(known->text, text)) {
            return touch(all, known);
        }
    }
    struct sent_script *script =
        text.iov_len <= BYTES_MAX ? malloc(sizeof *script + STORE_SHA_BYTES + text.iov_len) : NULL;
    if (script == NULL) {
        return NULL;
    }
    trim(all, SCRIPTS_MAX - 1, refusable_admits(all->bytes, text.iov_len) ? BYTES_MAX - text.iov_len : 0);
    script->sha = (struct iovec){script->bytes, STORE_SHA_BYTES};
    script->text = (struct iovec){script->bytes + STORE_SHA_BYTES, text.iov_len};
    store_script_sha(text, script->bytes);
    if (text.iov_len > 0) {
        memcpy(script->text.iov_base, text.iov_base, text.iov_len);
    }
    list_push(&all->by_use, &script->link);
    buckets_add(&all->by_sha, &script->by_sha, name_hash(script->sha, 0));
    buckets_add(&all->by_text, &script->by_text, hash);
    all->bytes += text.iov_len;
    return script;
}

static struct sent_script *find(struct sent_scripts *all, struct iovec word)
{
    char lower[STORE_SHA_BYTES];
    const struct iovec sha = {lower, sizeof lower};

    if (word.iov_len != sizeof lower || all->by_sha.n == 0) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof lower; i++) {
        const char c = ((const char *)word.iov_base)[i];
        lower[i] = (char)(c >= 'A' && c <= 'F' ? c | 0x20 : c);
    }
    for (struct hashed *at = buckets_first(&all->by_sha, name_hash(sha, 0)); at != NULL;
         at = buckets_next(&all->by_sha, at)) {
        struct sent_script *known = LIST_OWNER(at, struct sent_script, by_sha);
        if (arg_equal(known->sha, sha)) {
            return touch(all, known);
        }
    }
    return NULL;
}

struct iovec sent_scripts_text(struct sent_scripts *all, struct iovec sha)
{
    const struct sent_script *script = find(all, sha);

    return script != NULL ? script->text : (struct iovec){NULL, 0};
}

struct sent_scripts *sent_scripts_new(void)
{
    struct sent_scripts *all = calloc(1, sizeof *all);

    if (all != NULL) {
        list_init(&all->by_use);
    }
    return all;
}

void sent_scripts_free(struct sent_scripts *all)
{
    if (all != NULL) {
        trim(all, 0, 0);
        buckets_fini(&all->by_sha);
        buckets_fini(&all->by_text);
        free(all);
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static bool is_eval(struct iovec name)
{
    return arg_is(name, "eval") || arg_is(name, "eval_ro");
}

/* Returns the script of an EVALSHA, if it is known. Sets `*at` to where the command begins, after IDMP and CHECK. */
static const struct sent_script *note(const struct session *s, const struct client_request *r, unsigned *at)
{
    struct sent_scripts *all = s->owner->sent_scripts;
    const struct iovec *argv = r->argv;
    unsigned argc = r->argc;
    const struct store_command *command = s->remote == NULL ? store_command_guarded(r->entry->row, &argv, &argc) : NULL;
    struct sent_script *sent = NULL;

    if (command == NULL || (command->flags & COMMAND_SCRIPT) == 0 || argc < 2) {
        return NULL;
    }
    if (store_command_has(command, TRAIT_SCRIPT_BY_SHA)) {
        *at = r->argc - argc;
        return find(all, argv[1]);
    }
    if (is_eval(argv[0])) {
        sent = keep(all, argv[1]);
    } else if (s->in_multi && argc == 3 && arg_is(argv[0], "script") && arg_is(argv[1], "load")) {
        sent = keep(all, argv[2]); /* outside a transaction, it reaches all groups */
    } else if (!s->in_multi && arg_is(argv[0], "script") && arg_is(argv[1], "flush") &&
               (argc == 2 || (argc == 3 && (arg_is(argv[2], "sync") || arg_is(argv[2], "async"))))) {
        trim(all, 0, 0); /* forget now: this replica may apply the flush only after the reply */
    }
    if (sent != NULL) {
        sent->sent_ms = replica_cluster_time(group_replica(s->owner->first_group));
    }
    return NULL;
}

void sent_scripts_note(const struct session *s, const struct client_request *r)
{
    unsigned at;

    (void)note(s, r, &at);
}

static bool runs(struct store_queued queued, const struct sent_script *script)
{
    return queued.argc > 2 && ((arg_equal(queued.argv[1], script->text) && is_eval(queued.argv[0])) ||
                               (arg_equal(queued.argv[1], script->sha) &&
                                (arg_is(queued.argv[0], "evalsha") || arg_is(queued.argv[0], "evalsha_ro"))));
}

/* True if a queued command already has the script's text. Only the first use in a transaction needs it, and a copy for
 * each use could exceed max-entry-size. */
static bool is_queued(const struct session *s, const struct sent_script *script)
{
    const unsigned n = multi_count(s);

    for (unsigned i = 0; i < n && i < SEARCH_MAX; i++) {
        if (runs(multi_command(s, n - 1 - i), script)) {
            return true;
        }
    }
    return false;
}

/* True if the destination may lack the script. A transaction's destination is not known yet, and a slot may move while
 * its request is in flight. */
static bool may_be_missing(const struct session *s, const struct sent_script *script)
{
    if (!session_forwards(s) && node_groups(s->owner->node) == 1) {
        return false;
    }
    return s->in_multi ? !is_queued(s, script)
                       : session_forwards(s) || !store_has_script(group_store(s->at->group), script->sha);
}

/* True if the request has IDMP, in which case its arguments must not change: IDMP compares them with those of a retry,
 * which may arrive at a node that lacks the script's text. */
static bool has_id(const struct session *s, const struct client_request *r)
{
    bool has =
        store_request_has_idmp(&(struct store_request){.command = r->entry->row, .argv = r->argv, .argc = r->argc});

    for (unsigned i = 0; s->in_multi && i < multi_count(s) && !has; i++) {
        const struct store_queued queued = multi_command(s, i);
        const struct store_command *command = store_command_find(queued.argv[0].iov_base, queued.argv[0].iov_len);
        if (command != NULL && (command->flags & COMMAND_GUARD) == 0) {
            break; /* guards come first */
        }
        has = command != NULL && store_request_has_idmp(&(struct store_request){.commands = &queued, .n_commands = 1});
    }
    return has;
}

struct iovec *sent_scripts_supply(const struct session *s, struct client_request *r)
{
    unsigned at = 0;
    const struct sent_script *script = note(s, r, &at);

    if (script == NULL || !may_be_missing(s, script) || has_id(s, r) ||
        script->sent_ms < store_scripts_flushed_ms(group_store(s->owner->first_group))) {
        return NULL;
    }
    struct iovec *argv = malloc(r->argc * sizeof *argv);
    if (argv == NULL) {
        return NULL;
    }
    memcpy(argv, r->argv, r->argc * sizeof *argv);
    argv[at] = arg_of(arg_is(argv[at], "evalsha") ? "EVAL" : "EVAL_RO");
    argv[at + 1] = script->text;
    const struct command_entry *entry = command_table_find(s->owner->commands, argv[0].iov_base, argv[0].iov_len);
    if (!permissions_allow(s, entry, argv, r->argc)) { /* the destination would refuse it */
        free(argv);
        return NULL;
    }
    r->entry = entry;
    r->argv = argv;
    return argv;
}
