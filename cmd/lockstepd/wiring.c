#include "cmd/lockstepd/wiring.h"

#include <stdlib.h>

#include "cmd/lockstepd/commands/diagnostics/hotkeys.h"
#include "cmd/lockstepd/commands/lockstep/snapshot_pin.h"
#include "cmd/lockstepd/commands/own.h"
#include "cmd/lockstepd/commands/users/acl.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/node/backups/notices.h"
#include "cmd/lockstepd/node/merge/list_snapshot.h"
#include "cmd/lockstepd/node/shards/transaction_links.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/shards/relay/relay.h"
#include "cmd/lockstepd/util/channels.h"

static bool attach_cb(struct sessions *sessions)
{
    struct services *s = sessions->services;

    s->ops_sampled_ms = uv_now(sessions->loop);
    s->control = control_attach(sessions);
    bool is_attached = s->control != NULL;
    for (struct shards *at = sessions->shards; at != NULL && is_attached; at = shards_next(at)) {
        is_attached = transaction_links_attach(at);
    }
    s->overview->poll = health_poll_attach(sessions->shards, sessions->loop, document_write_report, sessions);
    s->notices = notices_new(sessions->node, sessions->loop);
    return is_attached && s->notices != NULL && s->overview->poll != NULL && redirects_attach(sessions) &&
           relay_attach(sessions) && forward_attach(sessions) && list_snapshot_attach(sessions->node);
}

static void iteration_end_cb(void *sessions)
{
    struct control *control = ((struct sessions *)sessions)->services->control;

    if (control != NULL) {
        control_iteration_end(control);
    }
}

static void tick_cb(struct sessions *sessions)
{
    struct services *s = sessions->services;
    const uint64_t now_ms = uv_now(sessions->loop);

    if (now_ms > s->ops_sampled_ms) {
        s->ops_per_second = (sessions->commands_processed - s->ops_sampled) * 1000 / (now_ms - s->ops_sampled_ms);
    }
    s->ops_sampled = sessions->commands_processed;
    s->ops_sampled_ms = now_ms;
    control_follow_new_groups(sessions);
    notices_tick(s->notices);
    overview_tick(sessions);
}

static bool frame_cb(struct sessions *sessions, struct group *group, uint64_t peer, struct iovec frame)
{
    struct services *s = sessions->services;

    switch (*(const uint8_t *)frame.iov_base) {
    case NODE_METRICS_CHANNEL:
        return overview_receive(sessions, peer, frame.iov_base, frame.iov_len);
    case REPOSITORIES_CHANNEL:
    case REHEARSALS_CHANNEL:
        return notices_receive(s->notices, frame.iov_base, frame.iov_len);
    case READERS_CHANNEL:
        return readers_receive(&s->readers, frame.iov_base, frame.iov_len, uv_now(sessions->loop));
    case JOBS_CHANNEL:
        return s->control == NULL ||
               job_calls_receive(&s->control->jobs->calls, group, (struct shard_peer){.id = peer}, frame);
    default:
        return false;
    }
}

struct sessions *wiring_new(void (*stop)(void *ctx), void *ctx)
{
    struct sessions *sessions = sessions_new(&(struct sessions_hooks){.commands = &own_commands,
                                                                      .attach = attach_cb,
                                                                      .tick = tick_cb,
                                                                      .iteration_end = iteration_end_cb,
                                                                      .frame = frame_cb,
                                                                      .close_when_answered = acl_close_when_answered,
                                                                      .stop = stop,
                                                                      .stop_ctx = ctx});

    if (sessions == NULL) {
        return NULL;
    }
    struct services *s = sessions->services = calloc(1, sizeof *s);
    if (s == NULL || (s->snapshot_pins = snapshot_pins_new(&sessions->timeouts)) == NULL ||
        (s->overview = calloc(1, sizeof *s->overview)) == NULL) {
        wiring_free(sessions);
        return NULL;
    }
    return sessions;
}

void wiring_free(struct sessions *sessions)
{
    struct services *s = sessions->services;

    if (s != NULL) {
        hotkeys_free(sessions);
        free(s->gate);
        free(s->notices);
        free(s->overview);
        snapshot_pins_free(s->snapshot_pins);
        free(s);
    }
    sessions_free(sessions);
}
