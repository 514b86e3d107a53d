/* `lockstep member`: changes who belongs to the cluster. Finds the leader, sends the change, and waits until it is
 * committed. */
#include <getopt.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/locate.h"
#include "cmd/lockstep/cluster/member_access.h"
#include "cmd/lockstep/cluster/member_list.h"
#include "cmd/lockstep/cluster/member_replace.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"

#define ARGS_MAX 6
#define TIMEOUT_MS 2000

static const char usage_text[] =
    "Usage: lockstep member [OPTION]... ACTION\n"
    "Add, remove and replace nodes of a running cluster, one at a time.\n"
    "\n"
    "Actions:\n"
    "  list                             show id, address and vote of each node\n"
    "  add ID HOST:PORT[:PEERPORT]      add a node that was started with --join; it\n"
    "                                   gets all data, but no vote\n"
    "  promote ID                       wait until the node has caught up, and give it\n"
    "                                   a vote\n"
    "  demote ID                        take the vote away; the node keeps its copy\n"
    "  remove ID                        remove the node; its id is never used again\n"
    "  replace ID [HOST:PORT]           replace the node, dead or alive, by a spare\n"
    "                                   (lockstepd --spare), or by the one at this\n"
    "                                   address; goes on if you interrupt it\n"
    "  address ID HOST:PORT[:PEERPORT]  tell the cluster that the node has moved\n"
    "  token [SECONDS]                  print a join-token for spares of this shard,\n"
    "                                   valid for so long (default: a day)\n"
    "  revoke-tokens                    end all tokens of this shard\n"
    "  allow ID                         let a spare use the certificate of this\n"
    "                                   removed node\n"
    "\n"
    "In a cluster with regions, add takes the region as its last word. Without\n"
    "PEERPORT, the node at HOST:PORT is asked for it. If it does not answer,\n"
    "PEERPORT is PORT + 10000. A leader hands leadership over before it is demoted or\n"
    "removed.\n"
    "\n" NODE_NAME_TEXT "At a terminal, demote, remove, replace and address ask if another shard has\nthat id.\n"
    "\n" SEEDS_TEXT "  --wait SECONDS          how long to try (default 30); replace also waits for\n"
    "                          as long as the new node catches up\n"
    "  --all                   list: all shards (default at a terminal)\n"
    "  --json                  print one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  the change is committed\n" EXIT_CHANGE_TEXT;

struct member_options {
    struct seeds seeds;
    uint32_t wait_s;
    const char *words[ARGS_MAX]; /* the command for the leader: LOCKSTEP MEMBER ... */
    int n_words;
    struct node_name name;
    char id[24];       /* the id as text; `words` points to it */
    const char *typed; /* the name, as on the command line */
    const char *risk;  /* what a destructive command does to the node, such as "remove" */
    bool json, all;
    char with_port[300]; /* the address in `words`, when the port for nodes was added */
};

/* The length of "HOST:PORT" in "HOST:PORT[:PEERPORT]". */
static size_t client_part(const char *word)
{
    const char *after = word[0] == '[' ? strchr(word, ']') : word;
    const char *first = after != NULL ? strchr(after, ':') : NULL;
    const char *second = first != NULL ? strchr(first + 1, ':') : NULL;

    return second != NULL ? (size_t)(second - word) : strlen(word);
}

/* True if the member has the address that the command names. */
static bool is_at(const struct node_member *member, const char *word)
{
    struct address address;
    char text[ADDRESS_HOST_MAX];

    snprintf(text, sizeof text, "%.*s", (int)client_part(word), word);
    return option_address("the address", text, &address) && address_equal(&address, &member->address);
}

/* True if the leader's configuration shows the change. */
static bool is_done(const struct member_options *o, const struct node_status *status)
{
    const char *action = o->words[2];
    const struct node_member *found = node_status_member(status, o->name.id);

    if (status->change_pending) {
        return false;
    }
    if (strcasecmp(action, "remove") == 0) {
        return found == NULL;
    }
    return found != NULL && (strcasecmp(action, "address") != 0 || is_at(found, o->words[4])) &&
           (strcasecmp(action, "promote") != 0 || found->voter) && (strcasecmp(action, "demote") != 0 || !found->voter);
}

static bool may_succeed_later(const char *reply)
{
    return answer_is_transient(reply) || answer_of(reply).kind == ANSWER_MEMBER_LAGS;
}

/* Checks that the node with this id answers at its new address. Returns false, and prints why, if another node answers.
 * If nobody answers, that is only a note: the node may be started later, or may not be reachable from here. */
static bool address_check(struct member_options *o, const struct node_status *leader)
{
    const char *word = o->words[4];
    const size_t len = client_part(word);
    struct node_status there;
    struct address address;
    char text[ADDRESS_HOST_MAX], error[CONNECTION_ERROR_MAX];

    snprintf(text, sizeof text, "%.*s", (int)len, word);
    if (strchr(text, ':') == NULL || len >= sizeof text || !option_address("the address", text, &address)) {
        return true; /* the leader will say what is wrong with the address */
    }
    if (!node_status_fetch(&address, TIMEOUT_MS, &there, error)) {
        if (!connection_is_loading(&address, TIMEOUT_MS)) { /* a loading node is waiting to be added */
            fprintf(stderr, "lockstep member: note: %s: %s: start node %s there%s\n", text, error,
                    NODE_NAME(o->name.id, o->name.shard),
                    strcmp(o->words[2], "add") == 0 ? ", with --join, unless a spare waits there" : "");
        }
        return true;
    }
    if (there.id != o->name.id) {
        fprintf(stderr, "lockstep member: %s is in use by node %s: nothing was changed\n", text,
                NODE_NAME(there.id, there.shard));
        return false;
    }
    if (leader->cluster[0] != '\0' && strcmp(there.cluster, leader->cluster) != 0) {
        fprintf(stderr,
                "lockstep member: the node at %s belongs to another cluster: nothing was changed. Start it with an "
                "empty data directory and --join HOST:PORT of a member of this cluster\n",
                text);
        return false;
    }
    if (word[len] == '\0' && there.peer_port != 0) {
        snprintf(o->with_port, sizeof o->with_port, "%.*s:%u", (int)len, word, there.peer_port);
        o->words[4] = o->with_port;
    } else if (there.peer_port != 0 && strtoul(word + len + 1, NULL, 10) != there.peer_port) {
        fprintf(stderr, "lockstep member: note: node %s listens for nodes on port %u\n",
                NODE_NAME(o->name.id, o->name.shard), there.peer_port);
    }
    return true;
}

static void done_print(const struct member_options *o)
{
    if (o->json) {
        json_print(json_pack("{s:s, s:I, s:s}", "done", o->words[2], "id", (json_int_t)o->name.id, "name",
                             NODE_NAME(o->name.id, o->name.shard)));
    } else {
        printf("done: %s %s\n", o->words[2],
               isatty(STDOUT_FILENO) == 1 ? NODE_NAME(o->name.id, o->name.shard) : o->typed);
    }
}

static const char *action_verb(const char *action)
{
    return strcmp(action, "address") == 0 ? "change the address of" : action;
}

static int change(struct member_options *o)
{
    static const char *const transfer[] = {"LOCKSTEP", "TRANSFER"};
    const char *action = o->words[2];
    const bool leaves = strcasecmp(action, "remove") == 0 || strcasecmp(action, "demote") == 0;
    char text[300] = "!looking for the leader";
    char error[CONNECTION_ERROR_MAX] = "";
    struct node_status status;
    struct address address;
    const uint64_t until_ms = now_ms() + (o->wait_s + UINT64_C(1)) * 1000; /* even --wait 0 has time for an attempt */
    bool proposed = false, refused = false, checked = o->n_words < 5;

    for (; now_ms() < until_ms; pause_ms(100)) {
        progress_wait("member", leader_reason(text));
        if (!leader_find_current(&(struct leader_search){&o->seeds, o->name.shard, TIMEOUT_MS}, &status, &address,
                                 error)) {
            snprintf(text, sizeof text, "!%.280s", error);
            continue;
        }
        checked = checked || address_check(o, &status);
        if (!checked) {
            return EXIT_FAILED;
        }
        if (proposed && is_done(o, &status)) {
            done_print(o);
            return EXIT_OK;
        }
        if (proposed && status.change_pending) {
            continue;
        }
        if (leader_ask(&address, TIMEOUT_MS, o->n_words, o->words, text) || text[0] == '!') {
            proposed = true; /* without an answer, the change may have been proposed all the same */
        } else if (leaves && answer_of(text).kind == ANSWER_LEADS) {
            fprintf(o->json ? stderr : stdout, "node %s leads: handing over\n", NODE_NAME(o->name.id, o->name.shard));
            (void)leader_ask(&address, TIMEOUT_MS, 2, transfer, text);
        } else if (!may_succeed_later(text)) {
            if (!proposed || refused) {
                break;
            }
            refused = true; /* an earlier request may have made the change: look once more */
        }
    }
    fprintf(
        stderr, "lockstep member: can't %s node %s: %s\n", action_verb(action), NODE_NAME(o->name.id, o->name.shard),
        text[0] == '+' ? "the change was sent, but is not confirmed yet: run the command again" : leader_reason(text));
    return EXIT_FAILED;
}

static bool name_read(struct member_options *o, const char *text)
{
    const bool ok = node_name_parse("ID", text, &o->name);

    o->typed = text;
    (void)snprintf(o->id, sizeof o->id, "%.*s", (int)strcspn(text, "."), text);
    o->words[3] = o->id;
    return ok;
}

static bool action_read(struct member_options *o, int argc, char **argv)
{
    static const struct {
        const char *word;
        int argc_min, argc_max;
        bool is_destructive;
        const char *wants;
    } actions[] = {{"list", 1, 1, false, "nothing"},
                   {"add", 3, 4, false, "ID HOST:PORT[:PEERPORT] [REGION]"},
                   {"promote", 2, 2, false, "ID"},
                   {"demote", 2, 2, true, "ID"},
                   {"remove", 2, 2, true, "ID"},
                   {"replace", 2, 3, true, "ID [HOST:PORT[:PEERPORT]]"},
                   {"address", 3, 4, true, "ID HOST:PORT[:PEERPORT] [REGION]"},
                   {"token", 1, 2, false, "[SECONDS]"},
                   {"revoke-tokens", 1, 1, false, "nothing"},
                   {"allow", 2, 2, false, "ID"}};

    o->words[0] = "LOCKSTEP";
    o->words[1] = "MEMBER";
    o->n_words = 2 + argc;
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (strcmp(argv[0], actions[i].word) != 0) {
            continue;
        }
        if (argc < actions[i].argc_min || argc > actions[i].argc_max) {
            fprintf(stderr, "lockstep member: %s wants %s (lockstep member --help)\n", argv[0], actions[i].wants);
            return false;
        }
        for (int k = 0; k < argc; k++) {
            o->words[2 + k] = argv[k];
        }
        o->risk = actions[i].is_destructive ? action_verb(argv[0]) : NULL;
        return argc == 1 || strcmp(argv[0], "token") == 0 || name_read(o, argv[1]);
    }
    fprintf(stderr,
            "lockstep member: there is no action \"%s\": add, promote, demote, remove, replace, address, "
            "list, token, revoke-tokens or allow\n",
            argv[0]);
    return false;
}

int command_member(int argc, char **argv)
{
    struct member_options o = {.wait_s = 30};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.seeds},
                                        {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
                                        {.name = "json", .flag = &o.json},
                                        {.name = "all", .flag = &o.all},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = ARGS_MAX - 2};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (!action_read(&o, argc - optind, argv + optind)) {
        return EXIT_USAGE;
    }
    if (strcmp(o.words[2], "list") == 0) {
        return member_list(&o.seeds, o.wait_s, o.all || (!o.json && isatty(STDOUT_FILENO) == 1), o.json);
    }
    const struct node_search search = {
        .command = "member", .timeout_ms = TIMEOUT_MS, .wait_s = o.wait_s, .risk = o.risk};
    if (node_locate(&search, &o.name, &o.seeds) != EXIT_OK) {
        return EXIT_FAILED;
    }
    if (strcmp(o.words[2], "replace") == 0) {
        return member_replace(&(struct replace_request){&o.seeds, o.name, o.words[4], o.wait_s, o.json});
    }
    const struct access_request access = {&o.seeds, o.name, o.wait_s, o.json};
    if (strcmp(o.words[2], "token") == 0) {
        return member_token(&access, o.words[3]);
    }
    if (strcmp(o.words[2], "revoke-tokens") == 0) {
        return member_revoke_tokens(&access);
    }
    return strcmp(o.words[2], "allow") == 0 ? member_allow(&access) : change(&o);
}
