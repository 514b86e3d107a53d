#include "cmd/lockstepd/executor/work/shed.h"

#include <string.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/render.h"
#include "store/address_space.h"
#include "store/reply_discard.h"

static struct store_reply *sink_of_store(const struct shed *shed)
{
    return shed->tee != NULL ? &shed->tee->reply : shed->sink;
}

static size_t reply_bytes(struct store_reply *sink)
{
    const struct reply_record *record = reply_record_of(sink);

    return sink->ops == &render_ops ? render_written((struct render *)sink) : record != NULL ? record->len : 0;
}

/* Discards the reply written so far. Returns false if this kind of sink can't do that. */
static bool take_back(struct store_reply *sink)
{
    struct reply_record *record = reply_record_of(sink);

    if (record != NULL) {
        reply_record_clear(record);
    } else if (sink->ops == &render_ops) {
        render_take_back((struct render *)sink);
    }
    return record != NULL || sink->ops == &render_ops;
}

bool shed_check(struct executor *ex, uint64_t now_us)
{
    struct shed *shed = &ex->work.shed;

    if (sink_of_store(shed) == NULL || shed->ops != NULL) {
        return shed->ops != NULL;
    }
    const bool writes =
        (shed->tee != NULL || ex->work.request->state == EXEC_WRITE) && !store_is_reading(ex->config.store);
    if (!writes && shed->claim.due_us != 0) {
        store_give_back(ex->config.store); /* a busy store never releases unused memory by itself */
    }
    /* The claim includes what a write adds to the dataset, which is no reason to drop a reply that fits. */
    if (writes && (shed->sink == NULL || reply_bytes(shed->sink) < ACCOUNT_LARGE_BYTES)) {
        account_claim_end(ex->config.account, &shed->claim);
        return false;
    }
    if (account_claim_check(ex->config.account, &shed->claim, now_us) ||
        (writes && account_grants(ex->config.account, reply_bytes(shed->sink), 0)) ||
        (shed->sink != NULL && !take_back(shed->sink))) {
        return false;
    }
    if (shed->tee != NULL) {
        shed->tee->record.failed = true; /* the outcome is then reported as forgotten */
    }
    shed->ops = sink_of_store(shed)->ops;
    sink_of_store(shed)->ops = &reply_discard_ops;
    return true;
}

void shed_finish(struct executor *ex, const struct exec_request *request)
{
    struct shed *shed = &ex->work.shed;

    account_claim_end(ex->config.account, &shed->claim);
    if (shed->ops == NULL) {
        return;
    }
    sink_of_store(shed)->ops = shed->ops;
    shed->ops = NULL;
    if (shed->sink != NULL) {
        const char *error = queue_reply_lost(request);
        shed->sink->ops->error(shed->sink, error, strlen(error));
    }
}
