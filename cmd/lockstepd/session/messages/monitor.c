#include "cmd/lockstepd/session/messages/monitor.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/messages/push.h"
#include "cmd/lockstepd/session/session.h"

void run_monitor(struct call *call)
{
    list_move(&call->session->owner->monitors, &call->session->monitor_link);
    call_ok(call);
}

/* --- One line ----------------------------------------------------------------------------------------------------- */

static bool is_plain(unsigned char byte)
{
    return byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\';
}

static void put_special(struct resp_buffer *out, unsigned char byte)
{
    static const char special[] = "\\\"\n\r\t\a\b", letters[] = "\\\"nrtab";
    const char *at = byte != '\0' ? strchr(special, byte) : NULL;
    char text[8];
    int len;

    if (at != NULL) {
        len = snprintf(text, sizeof text, "\\%c", letters[at - special]);
    } else {
        len = snprintf(text, sizeof text, "\\x%02x", byte);
    }
    resp_buffer_append(out, text, (size_t)len);
}

static void put_arg(struct resp_buffer *out, struct iovec word)
{
    const unsigned char *bytes = word.iov_base;

    resp_buffer_append(out, " \"", 2);
    for (size_t i = 0, from = 0; i < word.iov_len; from = i) {
        while (i < word.iov_len && is_plain(bytes[i])) {
            i++;
        }
        resp_buffer_append(out, bytes + from, i - from);
        if (i < word.iov_len) {
            put_special(out, bytes[i++]);
        }
    }
    resp_buffer_append(out, "\"", 1);
}

static void put_line(struct resp_buffer *out, unsigned database, const char *from, const struct iovec *argv,
                     unsigned argc)
{
    struct timespec now;
    char text[160];

    (void)clock_gettime(CLOCK_REALTIME, &now);
    const int len =
        snprintf(text, sizeof text, "+%lld.%06ld [%u %s]", (long long)now.tv_sec, now.tv_nsec / 1000, database, from);
    resp_buffer_append(out, text, (size_t)len);
    for (unsigned i = 0; i < argc; i++) {
        put_arg(out, arg_is_secret(argv, argc, i) ? (struct iovec){"(redacted)", 10} : argv[i]);
    }
    resp_buffer_append(out, "\r\n", 2);
}

/* --- All of them -------------------------------------------------------------------------------------------------- */

/* Sends the command to all MONITOR clients except `spared`. */
static void show(struct sessions *owner, const struct session *spared, const char *from,
                 const struct store_script_call *call)
{
    struct shared *line = NULL;

    put_line(push_body(&line), call->database, from, call->argv, call->argc);
    for (struct list *at = owner->monitors.next; at != &owner->monitors; at = at->next) {
        if (spared == NULL || at != &spared->monitor_link) {
            push_send(LIST_OWNER(at, struct session, monitor_link), NULL, line);
        }
    }
    shared_release(line);
}

void monitor_show(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    if ((command_leaf(entry, argv, argc)->row->flags & COMMAND_ADMIN) == 0) {
        show(s->owner, arg_is(argv[0], "reset") ? s : NULL, /* RESET ends MONITOR, so it is not shown to its sender */
             conn_peer_name(s->conn),
             &(struct store_script_call){.argv = argv, .argc = argc, .database = s->settings.database});
    }
}

void monitor_show_scripted(struct sessions *owner, const struct store_script_call *call)
{
    show(owner, NULL, "lua", call);
}
