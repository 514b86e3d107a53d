#include "cmd/lockstepd/wiring.h"

#include <stdlib.h>

#include "cmd/lockstepd/commands/figures/hotkeys.h"
#include "cmd/lockstepd/commands/lockstep/snapshot_hold.h"
#include "cmd/lockstepd/commands/own.h"
#include "cmd/lockstepd/commands/users/acl.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/control.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/node/backups/notices.h"
#include "cmd/lockstepd/node/merge/list_snapshot.h"
#include "cmd/lockstepd/node/shards/transaction_links.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/shards/relay/relay.h"

static bool attach_cb(struct sessions *sessions)
{
    bool is_attached = control_attach(sessions);

    for (struct shards *at = sessions->shards; at != NULL && is_attached; at = shards_next(at)) {
        is_attached = transaction_links_attach(at);
    }
    sessions->overview->poll = health_poll_attach(sessions->shards, sessions->loop, document_write_report, sessions);
    sessions->notices = notices_new(sessions->node, sessions->loop);
    return is_attached && sessions->notices != NULL && sessions->overview->poll != NULL && redirects_attach(sessions) &&
           relay_attach(sessions) && forward_attach(sessions) && list_snapshot_attach(sessions->node);
}

static void turn_end_cb(void *sessions)
{
    control_turn_end(((struct sessions *)sessions)->control);
}

static void tick_cb(struct sessions *sessions)
{
    control_follow_new_groups(sessions);
    notices_tick(sessions->notices);
    overview_tick(sessions);
}

static bool figures_cb(struct sessions *sessions, uint64_t id, const void *frame, size_t len)
{
    return *(const uint8_t *)frame == FIGURES_CHANNEL ? overview_hear(sessions, id, frame, len)
                                                      : notices_receive(sessions->notices, frame, len);
}

static bool job_frame_cb(struct sessions *sessions, struct group *group, uint64_t peer, struct iovec frame)
{
    return sessions->jobs == NULL ||
           job_calls_receive(&sessions->jobs->calls, group, (struct shard_peer){.id = peer}, frame);
}

struct sessions *wiring_new(void (*stop)(void *ctx), void *ctx)
{
    struct sessions *sessions = sessions_new(&(struct sessions_hooks){.commands = &own_commands,
                                                                      .attach = attach_cb,
                                                                      .tick = tick_cb,
                                                                      .turn_end = turn_end_cb,
                                                                      .figures = figures_cb,
                                                                      .job_frame = job_frame_cb,
                                                                      .close_when_answered = acl_close_when_answered,
                                                                      .stop = stop,
                                                                      .stop_ctx = ctx});

    if (sessions == NULL) {
        return NULL;
    }
    sessions->snapshot_holds = snapshot_holds_new(&sessions->timeouts);
    sessions->overview = calloc(1, sizeof *sessions->overview);
    if (sessions->snapshot_holds == NULL || sessions->overview == NULL) {
        wiring_free(sessions);
        return NULL;
    }
    return sessions;
}

void wiring_free(struct sessions *sessions)
{
    hotkeys_free(sessions);
    free(sessions->gate);
    free(sessions->notices);
    free(sessions->overview);
    snapshot_holds_free(sessions->snapshot_holds);
    sessions_free(sessions);
}
