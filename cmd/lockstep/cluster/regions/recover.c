#include "cmd/lockstep/cluster/regions/recover.h"

#include <time.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/jobs/records.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/question.h"
#include "cmd/topology/report/absence.h"
#include "cmd/topology/report/copy.h"
#include "store/merge.h"

#define POLL_MS 100
/* The grace period for a silent node, if there is no evidence that it lives (absence.h). */
#define RESTART_S 5
/* Nodes forget a leader that is silent for two election timeouts. */
#define SILENCE_S 15

/* Formats the cluster time at which a copy ends, or "" if it is unknown. A node that has restarted does not know that
 * time until it learns the commit index. */
static void format_end(const struct node_group *copy, char *text, size_t size)
{
    const time_t at = copy != NULL ? (time_t)(copy->time_ms / 1000) : 0;
    struct tm tm;

    text[0] = '\0';
    if (at != 0 && gmtime_r(&at, &tm) != NULL) {
        (void)strftime(text, size, ", and ends at %Y-%m-%d %H:%M:%S UTC", &tm);
    }
}

static void explain(const struct plan *p, const struct lost_group *lost)
{
    const struct region_group *group = regions_group(&p->regions, lost->name);
    if (lost->ends) {
        printf(lost->is_outdated ? "Some nodes still have an earlier %s, which has ended.\n"
                                 : "%s ends with its region. Writes that no other region has merged will be lost.\n",
               lost->name);
        return;
    }
    if (lost->is_alive) {
        printf("%s begins again with all its writes. Its shares of bounded counters will be frozen.\n", lost->name);
        return;
    }
    if (group->leader != 0) {
        printf("%s has a new home, which not all nodes know yet.\n", lost->name);
        return;
    }
    const unsigned newest = losses_newest_copy(p, lost->name);
    char when[48], text[3 * JOB_TEXT_BYTES], nodes[JOB_TEXT_BYTES] = "";
    bool answers = false; /* a node without a copy answers */

    format_end(newest < p->view->n ? plan_group_report(p, newest, lost->name) : NULL, when, sizeof when);
    for (unsigned i = 0, len = 0; i < group->state->n_members && len + 24 < sizeof nodes; i++) {
        const struct group_member *member = &group->state->members[i];
        if (member->voter && !regions_has_copy(p->view, lost->name, member->id)) {
            answers = answers || cluster_view_is_up(p->view, member->id);
            len += (unsigned)snprintf(nodes + len, sizeof nodes - len, " %s", NAMED(p, member->id));
        }
    }
    snprintf(
        text, sizeof text,
        "%.16s is lost: most of its voters don't answer%s (node%s). Its newest copy is on node %s%s. What %.16s has "
        "acknowledged after that will be lost. Its new home is %.16s.",
        lost->name, answers ? ", or can't use their copies" : "", nodes,
        NAMED(p, newest < p->view->n ? p->view->nodes[newest].member.id : 0), when, lost->name, lost->home);
    text_print(text);
}

static bool confirm(void)
{
    text_print(
        "If the nodes that don't answer still run, they may continue to serve clients, and what those write will be "
        "lost, too. So stop these nodes first. The other nodes restart, one after the other.");
    printf("Are the lost nodes stopped? Type yes to continue: ");
    return question_is_confirmed(stdout);
}

static int fail(const char *text)
{
    fprintf(stderr, "lockstep region: %s\n", text);
    return EXIT_FAILED;
}

static bool refresh_view(const struct job_client *client, struct cluster_view *view, struct plan *p)
{
    cluster_view_free(view);
    if (!cluster_view_get(view, &client->seeds, (unsigned)client->job.timeout_ms, p->job.text)) {
        return false;
    }
    plan_begin(p, &client->job, &(struct plan_input){.view = view});
    return true;
}

/* Polls until it is clear which groups are lost. Returns false if that stays unclear. */
static bool poll_losses(const struct job_client *client, struct cluster_view *view, struct plan *p)
{
    const uint64_t begin_ms = now_ms();

    for (uint64_t awaited_ms = begin_ms; refresh_view(client, view, p); pause_ms(POLL_MS)) {
        /* A node that has just returned gets time to settle, too. */
        const uint64_t waited_s = (now_ms() - awaited_ms) / 1000;
        if (losses_await_node(p) && !losses_are_unclear(p) && (now_ms() - begin_ms) / 1000 <= client->wait_s) {
            progress_wait("region", p->job.text);
            awaited_ms = now_ms();
            continue;
        }
        if ((absence_lacks_voters(view, &p->regions) && waited_s <= RESTART_S) ||
            ((losses_are_unclear(p) || losses_lack_leader(p) || copy_any_is_retiring(view)) && waited_s <= SILENCE_S)) {
            continue;
        }
        return p->regions.n > 0 && !losses_are_unclear(p) && !losses_await_node(p);
    }
    return false;
}

static int ask_operator(struct plan *p, bool yes)
{
    const char *home = p->job.request.region;
    bool is_led = false, begins = false;

    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        is_led = is_led || p->regions.groups[g].leader != 0;
    }
    if (!is_led) {
        return fail("no group has a leader that could record what is to be done. Start more nodes; if that is not "
                    "possible, see `lockstep recover --help`");
    }
    if (home[0] != '\0' && regions_find(&p->regions, home) == p->regions.n) {
        fprintf(stderr, "lockstep region: there is no region \"%.16s\": lockstep region status shows them\n", home);
        return EXIT_FAILED;
    }
    for (const struct lost_group *lost = p->job.visit.lost; lost < p->job.visit.lost + p->job.visit.n_lost; lost++) {
        begins = begins || lost->is_alive || regions_group(&p->regions, lost->name)->leader == 0;
        explain(p, lost);
    }
    for (const struct region *region = p->regions.list; region < p->regions.list + p->regions.n; region++) {
        if (region->up == 0) {
            printf("No node of %s answers. What only these nodes have will be lost.\n", region->name);
        }
    }
    (void)fflush(stdout);
    return !begins || yes || confirm() ? EXIT_OK : fail("nothing was changed");
}

/* Chooses the lost groups to recover. A running recovery keeps its choice, unless the operator names further nodes. */
static int choose(struct recover_options *o, struct cluster_view *view)
{
    static struct plan plan; /* too large for the stack */
    struct job *job = &o->client.job, running;

    if (refresh_view(&o->client, view, &plan) && job_records_find(view, job, &running)) {
        bool names_more = false;
        for (unsigned i = 0; i < job->without.n; i++) {
            names_more = names_more || !node_set_has(&running.without, job->without.ids[i]);
            node_set_add(&running.without, job->without.ids[i]);
        }
        job->id = running.id;
        job->without = running.without;
        job->visit.up = running.visit.up;
        if (!names_more) {
            return EXIT_OK;
        }
    }
    if (!poll_losses(&o->client, view, &plan)) {
        return fail(plan.job.text[0] != '\0' ? plan.job.text : "this cluster has no regions");
    }
    losses_choose(&plan, &o->origins);
    job->visit = plan.job.visit;
    if (job->visit.n_lost > 0) {
        return ask_operator(&plan, o->yes);
    }
    return losses_await_addition(&plan) ? fail(plan.job.text) : EXIT_OK;
}

static int not_done(const struct job_client *client)
{
    fprintf(stderr, "lockstep region: not done yet: %s%s\n", client->job.text,
            job_client_is_running(client) ? "" : ". Run the command again");
    return job_client_fail(client);
}

bool recover_has_work(const struct job *job)
{
    return job->id != 0 || job->visit.n_lost > 0;
}

int recover_choose(struct recover_options *o)
{
    struct cluster_view view = {0};
    const int code = job_client_init(&o->client) ? choose(o, &view) : fail(o->client.job.text);

    cluster_view_free(&view);
    if (code == EXIT_OK && !recover_has_work(&o->client.job)) {
        puts("Nothing to recover: every group has a leader, or will have one soon.");
    }
    return code;
}

int recover_submit(struct job_client *client)
{
    return !recover_has_work(&client->job) || job_client_submit(client) ? EXIT_OK : not_done(client);
}

int recover_begin(struct recover_options *o)
{
    return recover_choose(o) == EXIT_OK ? recover_submit(&o->client) : EXIT_FAILED;
}

int recover_finish(struct job_client *client)
{
    const struct job_visit *v = &client->job.visit;

    if (recover_has_work(&client->job) && !job_client_follow(client)) {
        return not_done(client);
    }
    if (client->job.state == JOB_DONE && v->n_lost == 0) {
        puts("Nothing to recover: the groups have leaders again.");
    }
    bool freezes = false;
    for (unsigned i = 0; i < v->n_lost; i++) {
        freezes = freezes || (store_is_merge_group(v->lost[i].name) && !v->lost[i].is_outdated);
        if (v->lost[i].is_outdated) {
            printf("done: the earlier %s is gone. Run `lockstep prefix merge` again\n", v->lost[i].name);
        } else if (v->lost[i].ends) {
            printf("done: %s has ended. If its region returns, run `lockstep prefix merge` again\n", v->lost[i].name);
        } else {
            printf("done: the home of %s is %s now\n", v->lost[i].name, v->lost[i].home);
        }
    }
    if (freezes) {
        puts("Lost shares of bounded counters are frozen: `lockstep region thaw` lists them.");
    }
    return EXIT_OK;
}
