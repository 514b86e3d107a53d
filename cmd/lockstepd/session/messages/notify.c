#include "cmd/lockstepd/session/messages/notify.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/config/config.h"
#include "store/arg.h"

/* The class letter of an event, by the prefix of its name. The first match counts. */
static const struct {
    const char *begin;
    char letter;
} classes[] = {
    {"expired", 'x'}, {"evicted", 'e'}, {"expire", 'g'},  {"persist", 'g'},   {"del", 'g'},    {"rename", 'g'},
    {"copy", 'g'},    {"move", 'g'},    {"restore", 'g'}, {"setrange", '$'},  {"setbit", '$'}, {"set", '$'},
    {"append", '$'},  {"incr", '$'},    {"pfadd", '$'},   {"sortstore", 'l'}, {"geo", 'z'},    {"ledger", 't'},
    {"h", 'h'},       {"l", 'l'},       {"r", 'l'},       {"s", 's'},         {"z", 'z'},      {"x", 't'},
    {"new", 'n'},     {"json.", 'd'},   {"bf.", 'd'},
};

static uint32_t bit_of(char letter)
{
    return 1u << (strchr(CONFIG_EVENT_LETTERS, letter) - CONFIG_EVENT_LETTERS);
}

static char class_of(const char *event)
{
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        if (strncmp(event, classes[i].begin, strlen(classes[i].begin)) == 0) {
            return classes[i].letter;
        }
    }
    return 'g';
}

struct notifier {
    uint32_t events;
    const struct store_change *change;
    notify_cb *publish;
    void *ctx;
    unsigned place; /* the next message's number within this change */
};

/* Publishes one notification. The message is the event on "__keyspace@0__:key", and the key on
 * "__keyevent@0__:event". */
static void publish(const struct notifier *to, const char *kind, struct iovec name, struct iovec message)
{
    char head[40];
    const int n = snprintf(head, sizeof head, "__%s@%u__:", kind, to->change->database);
    const struct iovec channel = {malloc((size_t)n + name.iov_len), (size_t)n + name.iov_len};

    if (channel.iov_base == NULL) {
        return; /* out of memory: drop the notification */
    }
    memcpy(channel.iov_base, head, (size_t)n);
    memcpy((char *)channel.iov_base + n, name.iov_base, name.iov_len);
    to->publish(to->ctx, to->place, channel, message);
    free(channel.iov_base);
}

static void notify(struct notifier *to, const char *event)
{
    const struct iovec word = arg_of(event);
    const uint32_t events = (to->events & bit_of(class_of(event))) != 0 ? to->events : 0;

    if ((events & bit_of('K')) != 0) {
        publish(to, "keyspace", to->change->name, word);
    }
    to->place++;
    if ((events & bit_of('E')) != 0) {
        publish(to, "keyevent", word, to->change->name);
    }
    to->place++;
}

void notify_change(uint32_t events, const struct store_change *change, notify_cb *publish_cb, void *ctx)
{
    struct notifier to = {.events = events, .change = change, .publish = publish_cb, .ctx = ctx};
    const char *event = store_event_name(change->event);

    if (change->name.iov_base == NULL) {
        return; /* the change is not about a single key */
    }
    if (change->has_new_consumer) {
        notify(&to, store_event_name(STORE_EVENT_XGROUP_CREATECONSUMER));
    }
    if ((change->event >= STORE_EVENT_XREADGROUP && change->event <= STORE_EVENT_XSEEN) ||
        change->event == STORE_EVENT_FILL) {
        return; /* as in Redis; a fill changes no key */
    }
    if (change->created) {
        notify(&to, "new");
    }
    notify(&to, event);
    if (change->event == STORE_EVENT_SET && change->expires) {
        notify(&to, "expire");
    }
    if (change->has_trimmed) {
        notify(&to, store_event_name(STORE_EVENT_XTRIM));
    }
    /* The last element was removed, and so the key was deleted. */
    if (change->removed && class_of(event) != 'g' && class_of(event) != 'x' && class_of(event) != 'e') {
        notify(&to, "del");
    }
}
