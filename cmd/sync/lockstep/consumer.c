#include "cmd/sync/lockstep/consumer.h"

#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/text.h"

#define POLL_MS 1000u
#define REFUSED_POLL_MS 60000u /* each refusal goes into the nodes' ACL log and error counts */

/* Connectors of one name but with different leases have different destinations, so they must not share a consumer. */
void consumer_init(struct consumer *c, struct link *link, const struct sync_settings *settings)
{
    char usual[SYNC_STATE_BYTES_MAX], suffix[16] = "";

    *c = (struct consumer){.link = link};
    (void)snprintf(usual, sizeof usual, "lockstep-sync:{%s}:", settings->name);
    if (strcmp(usual, settings->state) != 0) {
        (void)snprintf(suffix, sizeof suffix, ":%08" PRIx32, XXH32(settings->state, strlen(settings->state), 0));
    }
    (void)snprintf(c->name, sizeof c->name, "lockstep-sync:%s%s", settings->name, suffix);
    (void)snprintf(c->pin, sizeof c->pin, "%s:rewind", c->name);
}

/* Finds a field in a map of `n` items, at whose first field `inside` stands. Returns the value's head and leaves
 * `inside` after it, or returns a null item if there is no such field. */
static struct reply_item field_seek(struct reply_cursor *inside, int64_t n, const char *wanted)
{
    struct reply_item name, value;

    for (; n >= 2 && reply_read(inside, &name) && reply_read(inside, &value); n -= 2) {
        if (text_is(reply_item_bytes(&name), wanted)) {
            return value;
        }
        (void)reply_pass(inside, &value);
    }
    return (struct reply_item){.is_null = true};
}

static struct reply_item field_of(struct reply_cursor inside, int64_t n, const char *wanted)
{
    return field_seek(&inside, n, wanted);
}

static void parse_info(struct consumer *c, struct reply_cursor inside, int64_t n)
{
    const bool keeps = !field_of(inside, n, "keep").is_null;
    const struct reply_item last = field_of(inside, n, "last-entry");
    struct reply_item map;

    c->link->sync->is_wide = field_of(inside, n, "wide").integer == 1;
    c->is_suspended = field_of(inside, n, "suspended").integer == 1;
    (void)snprintf(c->last_id, sizeof c->last_id, "%.*s", (int)last.len, last.is_null ? "" : last.text);
    c->added = (uint64_t)field_of(inside, n, "added").integer;
    c->trimmed = c->added - (uint64_t)field_of(inside, n, "entries").integer;
    for (int64_t left = field_seek(&inside, n, "consumers").integer; left > 0 && reply_read(&inside, &map); left--) {
        const struct reply_item name = field_of(inside, map.integer, "name");
        if (text_is(reply_item_bytes(&name), c->name)) {
            c->exists = true;
            c->acknowledged = (uint64_t)field_of(inside, map.integer, "n").integer;
        }
        c->has_pin = c->has_pin || text_is(reply_item_bytes(&name), c->pin);
        (void)reply_pass(&inside, &map);
    }
    c->link->sync->is_archive = keeps || c->exists || c->has_pin;
}

/* Turns NOPERM into a warning, since the journal can be sent without being acknowledged. */
static enum sync_status excuse(struct consumer *c, enum sync_status status, const struct reply_item *reply)
{
    if (status == SYNC_OK || !reply_has_code(reply, "NOPERM")) {
        return status;
    }
    sync_warn("entries are sent, but not acknowledged. If the ledger has KEEP, allow this user " CONSUMER_PERMISSIONS);
    c->due_ms = now_ms() + REFUSED_POLL_MS;
    return SYNC_OK;
}

enum sync_status consumer_inspect(struct consumer *c)
{
    const char *argv[] = {"LEDGER.INFO", c->link->sync->settings->ledger};
    struct reply_item reply;
    const enum sync_status status = link_call(c->link, 2, argv, NULL, &reply);

    c->exists = c->is_suspended = c->has_pin = c->link->sync->is_archive = false;
    c->due_ms = now_ms() + POLL_MS;
    if (status == SYNC_OK) {
        parse_info(c, c->link->inside, reply.integer);
    } else if (reply_has_code(&reply, "ERR")) { /* an earlier release or feature level */
        c->due_ms = now_ms() + REFUSED_POLL_MS;
        return SYNC_OK;
    }
    return reply_has_code(&reply, "NOLEDGER") ? SYNC_OK : excuse(c, status, &reply);
}

enum sync_status consumer_ask_terms(struct consumer *c, struct reply_item *reply, bool *has_terms)
{
    const char *argv[] = {"LEDGER.INFO", c->link->sync->settings->ledger};
    const enum sync_status status = link_call(c->link, 2, argv, NULL, reply);

    *has_terms = status == SYNC_OK && !field_of(c->link->inside, reply->integer, "suspended").is_null;
    return status;
}

enum sync_status consumer_attach(struct consumer *c, uint64_t sent)
{
    const struct sync *sync = c->link->sync;
    struct reply_item reply = {0};
    enum sync_status status = consumer_inspect(c);
    const bool rewinds = c->exists && c->acknowledged > sent && c->acknowledged > c->trimmed;
    const struct {
        bool is_needed;
        const char *verb, *name;
    } steps[] = {{rewinds, "CREATE", c->pin},
                 {rewinds, "DESTROY", c->name},
                 {rewinds || !c->exists, "CREATE", c->name},
                 {rewinds || c->has_pin, "DESTROY", c->pin}};

    if (status != SYNC_OK || !sync->is_archive || (c->exists && !rewinds && !c->has_pin)) {
        return status;
    }
    if (rewinds) {
        sync_warn("entries up to %" PRIu64 " were acknowledged, but the stored position is %" PRIu64
                  ": sending them again",
                  c->acknowledged, sent);
    }
    for (size_t i = 0; i < sizeof steps / sizeof *steps && status == SYNC_OK; i++) {
        const char *argv[] = {"LEDGER.CONSUMER", steps[i].verb, sync->settings->ledger, steps[i].name};
        status = steps[i].is_needed ? link_call(c->link, 4, argv, NULL, &reply) : SYNC_OK;
    }
    if (status != SYNC_OK) {
        return excuse(c, status, &reply);
    }
    sync_log("archive: the ledger keeps each entry until its consumer %s has acknowledged it", c->name);
    return consumer_inspect(c);
}

enum sync_status consumer_acknowledge(struct consumer *c, uint64_t n, const char *id, bool *is_foreign)
{
    char number[24];
    const char *argv[] = {"LEDGER.ACK", c->link->sync->settings->ledger, c->name, number, id};
    struct reply_item reply;

    (void)snprintf(number, sizeof number, "%" PRIu64, n);
    const enum sync_status status = link_call(c->link, 5, argv, NULL, &reply);
    *is_foreign = reply_has_code(&reply, "NOENTRY") || reply_has_code(&reply, "NOLEDGER");
    return reply_has_code(&reply, "NOCONSUMER") ? SYNC_AGAIN : excuse(c, status, &reply);
}
