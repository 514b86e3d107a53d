/* A part of fake_node.h, which includes it: the executor, as a FIFO of requests that the test completes. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_EXECUTOR_H
#define LOCKSTEP_TESTS_UNIT_FAKE_EXECUTOR_H

#define FAKE_REQUESTS_MAX 8192u
#define FAKE_TEXT_MAX 512u

struct fake_request {
    struct exec_request *request;
    struct exec_session *session;
    const struct executor *executor;
    enum exec_read_mode mode; /* of the session, when it submitted */
    char text[FAKE_TEXT_MAX]; /* the command, or "EXEC watches: commands" */
};

static struct fake_request fake_requests[FAKE_REQUESTS_MAX];
static unsigned fake_first, fake_last; /* waiting: [first, last) */
static bool fake_congested;
static unsigned fake_congested_group = UINT_MAX; /* this one is congested, too */
static unsigned fake_detached;

static void fake_add_text(char *text, const char *format, ...)
{
    size_t len = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text + len, FAKE_TEXT_MAX - len, format, arguments);
    va_end(arguments);
}

static void fake_add_arguments(char *text, const struct iovec *argv, unsigned argc)
{
    for (unsigned i = 0; i < argc; i++) {
        fake_add_text(text, "%s%.*s", i > 0 ? " " : "", (int)argv[i].iov_len, (const char *)argv[i].iov_base);
    }
}

static struct fake_request *fake_take(const struct executor *executor, struct exec_session *session,
                                      struct exec_request *request)
{
    request->command = NULL; /* the executor sets these when it takes a request */
    request->clears = 0;
    request->session = session;
    request->outcome = EXEC_EXECUTED;
    ck_assert_uint_lt(fake_last, FAKE_REQUESTS_MAX);
    struct fake_request *taken = &fake_requests[fake_last++];
    taken->executor = executor;
    taken->mode = session->mode;
    taken->request = request;
    taken->session = session;
    taken->text[0] = '\0';
    return taken;
}

void exec_session_init(struct executor *executor, struct exec_session *session)
{
    *session = (struct exec_session){.executor = executor};
}
void exec_session_check(const struct exec_session *session)
{
    (void)session;
}
void exec_session_hang_up(struct executor *executor, struct exec_session *session)
{
    (void)executor, (void)session;
}
void exec_session_detach(struct executor *executor, struct exec_session *session)
{
    (void)executor;
    session->detached = true;
    fake_detached++;
}
void executor_submit(struct executor *executor, struct exec_session *session, struct exec_request *request,
                     const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    (void)command;
    fake_add_arguments(fake_take(executor, session, request)->text, argv, argc);
}
static bool fake_is_led; /* the leader can be asked */
const struct lock_age *lock_age_get(const struct executor *executor)
{
    (void)executor;
    return NULL;
}
bool executor_has_leader(const struct executor *executor)
{
    (void)executor;
    return fake_is_led;
}
uint64_t executor_leaderless_us(const struct executor *executor)
{
    return executor_has_leader(executor) ? 0 : UINT64_MAX;
}
bool executor_awaits_leader(const struct executor *executor)
{
    (void)executor;
    return false;
}
void executor_submit_as(struct exec_session *session, struct exec_request *request, struct exec_user user,
                        enum exec_read_mode mode, const struct store_request *in)
{
    (void)user, (void)mode;
    if (in->argc > 0) {
        executor_submit(session->executor, session, request, NULL, in->argv, in->argc);
        return;
    }
    const struct store_watch *watches = in->watches;
    const struct store_queued *commands = in->commands;
    char *text = fake_take(session->executor, session, request)->text;
    fake_add_text(text, "EXEC");
    for (unsigned i = 0; i < in->n_watches; i++) {
        fake_add_text(text, " %.*s=%d", (int)watches[i].key.iov_len, (const char *)watches[i].key.iov_base,
                      (int)watches[i].revision);
    }
    fake_add_text(text, ":");
    for (unsigned i = 0; i < in->n_commands; i++) {
        fake_add_text(text, " [");
        fake_add_arguments(text, commands[i].argv, commands[i].argc);
        fake_add_text(text, "]");
    }
}
void executor_on_settings(struct executor *executor, void (*changed)(void *ctx), void *ctx)
{
    (void)executor, (void)changed, (void)ctx;
}
void executor_set_users_old(struct executor *executor, bool are_old)
{
    (void)executor, (void)are_old;
}
/* No lease: every read is submitted. */
bool executor_read_local(struct executor *executor, struct exec_session *session, const struct store_command *command,
                         const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    (void)executor, (void)session, (void)command, (void)argv, (void)argc, (void)reply;
    return false;
}
void executor_prefetch(struct executor *executor, unsigned database, const struct iovec *keys, unsigned n)
{
    (void)executor, (void)database, (void)keys, (void)n;
}
static struct store *fake_store;
static bool fake_looks; /* this node's copy answers, and not a request */
bool executor_read_internal(struct executor *executor, struct exec_session *session,
                            const struct store_command *command, const struct iovec *argv, unsigned argc,
                            struct store_reply *reply)
{
    (void)executor, (void)session;
    if (fake_looks) {
        store_read(fake_store, command, argv, argc, reply);
    }
    return fake_looks;
}

static executor_added_cb *fake_added;
static void *fake_added_ctx;
void executor_on_added(struct executor *executor, executor_added_cb *added, void *ctx)
{
    (void)executor;
    fake_added = added;
    fake_added_ctx = ctx;
}

bool executor_store_is_busy(const struct executor *executor)
{
    (void)executor;
    return false;
}

bool executor_uses_store(const struct executor *executor)
{
    (void)executor;
    return false;
}

void executor_await_changes(struct executor *executor, bool on)
{
    (void)executor, (void)on;
}

/* A change of prefixes that is under way. */
static char fake_change[FAKE_TEXT_MAX]; /* "": none */
static executor_prefix_cb *fake_change_done;
static void *fake_change_ctx;

bool executor_change_prefixes(struct executor *executor, const struct iovec *argv, unsigned argc,
                              executor_prefix_cb *done, void *ctx)
{
    (void)executor;
    ck_assert_str_eq(fake_change, "");
    fake_add_arguments(fake_change, argv, argc);
    fake_change_done = done;
    fake_change_ctx = ctx;
    return true;
}
bool executor_call(struct executor *executor, const struct iovec *argv, unsigned argc, executor_prefix_cb *done,
                   void *ctx)
{
    return executor_change_prefixes(executor, argv, argc, done, ctx);
}

/* The change was this one, and ends with an error, or with a revision. */
__attribute__((unused)) static void fake_end_change(const char *change, const char *error, int64_t revision)
{
    const struct reply_element reply = {.kind = error != NULL ? REPLY_ERROR : REPLY_INTEGER,
                                        .text = {(void *)(uintptr_t)error, error != NULL ? strlen(error) : 0},
                                        .integer = revision};
    ck_assert_str_eq(fake_change, change);
    fake_change[0] = '\0';
    fake_change_done(fake_change_ctx, &reply);
}

static bool fake_full;

bool executor_is_full_for(struct executor *executor, const struct store_command *command, const struct iovec *argv,
                          unsigned argc)
{
    (void)executor, (void)argv, (void)argc;
    return fake_full && (command->flags & COMMAND_DENYOOM) != 0;
}
enum exec_script executor_long_script(const struct executor *executor, uint64_t ms)
{
    (void)executor, (void)ms;
    return EXEC_NO_SCRIPT;
}
bool exec_session_must_pause(const struct exec_session *session, bool is_paused)
{
    (void)is_paused;
    return fake_congested || (session->executor != NULL && fake_group_of(session->executor) == fake_congested_group);
}
bool exec_user_is_over_budget(const struct executor *executor, struct exec_user user)
{
    (void)executor, (void)user;
    return fake_congested;
}
bool exec_user_has_leftovers(const struct executor *executor, struct exec_user user)
{
    (void)executor, (void)user;
    return false;
}

/* The oldest waiting request. */
static struct fake_request *fake_oldest(void)
{
    ck_assert_uint_lt(fake_first, fake_last);
    return &fake_requests[fake_first];
}

__attribute__((unused)) static void fake_assert_oldest(const char *text)
{
    ck_assert_str_eq(fake_oldest()->text, text);
}

/* The oldest waiting request is this one, in the group of that number. */
__attribute__((unused)) static void fake_assert_in_group(unsigned group, const char *text)
{
    fake_assert_oldest(text);
    ck_assert_uint_eq(fake_group_of(fake_oldest()->executor), group);
}

static struct store_reply *fake_begin(void)
{
    return fake_oldest()->request->ops->begin(fake_oldest()->request);
}

static void fake_end(void)
{
    struct exec_request *request = fake_oldest()->request;
    fake_first++;
    request->ops->end(request);
}

__attribute__((unused)) static void fake_finish_status(const char *text)
{
    struct store_reply *reply = fake_begin();
    if (reply != NULL) { /* else nobody listens */
        reply->ops->status(reply, text);
    }
    fake_end();
}

/* Give a reply element by element: "*2" an array of 2, "+OK" a status, "-ERR" an error, ":1" an integer, "$x" a string,
 * "_" null, "*_" the null array; separated by blanks. */
__attribute__((unused)) static void fake_finish_elements(const char *elements)
{
    struct store_reply *r = fake_begin();
    char text[FAKE_TEXT_MAX];
    (void)snprintf(text, sizeof text, "%s", elements);
    for (char *e = strtok(text, " "); e != NULL; e = strtok(NULL, " ")) {
        if (strcmp(e, "*_") == 0) {
            r->ops->null_array(r);
        } else if (e[0] == '*') {
            r->ops->aggregate(r, STORE_ARRAY, strtoul(e + 1, NULL, 10));
        } else if (e[0] == '+') {
            r->ops->status(r, e + 1);
        } else if (e[0] == '-') {
            r->ops->error(r, e + 1, strlen(e + 1));
        } else if (e[0] == ':') {
            r->ops->integer(r, strtoll(e + 1, NULL, 10));
        } else if (e[0] == '$') {
            r->ops->bulk(r, e + 1, strlen(e + 1));
        } else {
            r->ops->null(r);
        }
    }
    fake_end();
}

/* The keys of the oldest request have left its group. As the executor does, decline it and all later ones, which are
 * single commands. */
__attribute__((unused)) static void fake_give_back(void)
{
    while (fake_first < fake_last) {
        struct exec_request *request = fake_oldest()->request;
        struct iovec argv[8] = {{NULL, 0}};
        unsigned argc = 0;
        for (char *word = strtok(fake_oldest()->text, " "); word != NULL; word = strtok(NULL, " ")) {
            argv[argc++] = (struct iovec){word, strlen(word)};
        }
        request->outcome = EXEC_OTHER_GROUP;
        request->ops->declined(request, &(struct store_request){.argv = argv, .argc = argc});
        fake_end();
    }
}

__attribute__((unused)) static void fake_finish_raw(const char *bytes)
{
    struct exec_request *request = fake_oldest()->request;
    ck_assert(!request->reads_reply);
    request->ops->raw(request, bytes, strlen(bytes));
    fake_end();
}

#endif
