/* A notice is sent to only one node, which informs the others. So it usually takes one connection and one login. */
#include "cmd/lockstep/autobackup/notice.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/format.h"
#include "consensus/members/history_id.h"

#define RETRY_MS 200u

/* The outcomes of asking a node, from the least to the most informative. */
enum outcome { FAILED, UNSUPPORTED, NOT_READY, REFUSED, ANSWERED };

struct question {
    const char *const *words;
    int n_words;
    unsigned timeout_ms;
    const char *place;
    bool has_met_older;           /* a node was too old for this command */
    bool is_listed;               /* the reply names the place */
    char reply[LEADER_REPLY_MAX]; /* an error, as leader_ask gives it */
};

static enum outcome read_reply(struct question *q, struct reply_cursor cursor)
{
    struct reply_item item;

    while (reply_read(&cursor, &item)) {
        if (reply_is_error(&item)) {
            (void)snprintf(q->reply, sizeof q->reply, "-%.*s", (int)item.len, item.text);
            return strncmp(q->reply, "-ERR usage", 10) == 0 ? UNSUPPORTED
                   : strncmp(q->reply, "-TRYAGAIN", 9) == 0 ? NOT_READY
                                                            : REFUSED;
        }
        if (item.type == '$' && reply_text_is(&item, q->place)) {
            q->is_listed = true;
        }
    }
    return ANSWERED;
}

/* Asks one node. If it redirects to the leader, sets `address` to the leader's address. */
static enum outcome ask_node(struct question *q, struct address *address)
{
    struct ask ask = {.argc = q->n_words, .argv = q->words, .timeout_ms = q->timeout_ms};
    enum outcome outcome = FAILED;

    if (ask_leader(&ask, address)) {
        outcome = read_reply(q, ask.reply);
    } else {
        (void)snprintf(q->reply, sizeof q->reply, "!%.290s", ask.error);
    }
    ask_fini(&ask);
    return outcome;
}

static enum outcome ask_seeds(struct question *q, const struct seeds *seeds, char error[CONNECTION_ERROR_MAX])
{
    enum outcome best = FAILED;
    char name[ADDRESS_TEXT_MAX];

    (void)snprintf(error, CONNECTION_ERROR_MAX, "no node is known");
    for (unsigned i = 0; i < seeds->n && best != ANSWERED; i++) {
        struct address address = seeds->at[i];
        const enum outcome outcome = ask_node(q, &address);
        q->has_met_older = q->has_met_older || outcome == UNSUPPORTED;
        if (outcome >= best) {
            best = outcome;
            address_format(name, &address);
            (void)snprintf(error, CONNECTION_ERROR_MAX, "%.90s: %.200s", name, leader_reason(q->reply));
        }
    }
    return best;
}

static enum outcome ask_until_ready(struct question *q, const struct seeds *seeds, char error[CONNECTION_ERROR_MAX])
{
    const uint64_t until_ms = now_ms() + q->timeout_ms;
    enum outcome outcome;

    while ((outcome = ask_seeds(q, seeds, error)) == NOT_READY && now_ms() < until_ms) {
        pause_ms(RETRY_MS);
    }
    return outcome;
}

static bool is_final(enum outcome outcome)
{
    return outcome == ANSWERED || outcome == UNSUPPORTED;
}

bool notice_send(const struct seeds *seeds, unsigned timeout_ms, const struct notice *notice,
                 char error[CONNECTION_ERROR_MAX])
{
    char history[HISTORY_TEXT_BYTES] = "0", point[24], age[24], rehearsal[24], deadline[24];
    const char *const words[] = {"LOCKSTEP", "SNAPSHOT", "NOTE",    notice->place, history,
                                 point,      age,        rehearsal, deadline};
    const bool has_rehearsals = notice->rehearsal_ms != 0 || notice->rehearsal_deadline_ms != 0;
    struct question q = {
        .words = words, .n_words = has_rehearsals ? 9 : 7, .timeout_ms = timeout_ms, .place = notice->place};

    if (notice->history != 0) {
        history_id_format(notice->history, history);
    }
    (void)snprintf(point, sizeof point, "%" PRIu64, notice->point_ms);
    (void)snprintf(age, sizeof age, "%" PRIu64, notice->age_ms_max);
    (void)snprintf(rehearsal, sizeof rehearsal, "%" PRIu64, notice->rehearsal_ms);
    (void)snprintf(deadline, sizeof deadline, "%" PRIu64, notice->rehearsal_deadline_ms);
    enum outcome outcome = ask_until_ready(&q, seeds, error);
    if (outcome != ANSWERED && has_rehearsals && q.has_met_older) { /* release 0.5.0 takes only the restore point */
        q.n_words = 7;
        outcome = ask_until_ready(&q, seeds, error);
    }
    return is_final(outcome);
}

enum notice_lookup_result notice_lookup(const struct seeds *seeds, unsigned timeout_ms, const char *place,
                                        char error[CONNECTION_ERROR_MAX])
{
    static const char *const words[] = {"LOCKSTEP", "SNAPSHOT", "REPOSITORIES"};
    struct question q = {.words = words, .n_words = 3, .timeout_ms = timeout_ms, .place = place};

    return !is_final(ask_until_ready(&q, seeds, error)) ? NOTICE_UNANSWERED : q.is_listed ? NOTICE_KNOWN : NOTICE_NONE;
}
