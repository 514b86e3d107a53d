/* The text protocol: finds its lines, and handles all commands but the meta commands. */
#include "cmd/lockstepd/memcached/line.h"

/* A `get` names all its keys in one line. */
#define GET_LINE_BYTES_MAX ((size_t)16 * 1024 * 1024)
/* The number of keys of a `get` that are submitted in one step. */
#define GET_STEP_KEYS 32u

#define ERROR_EXPTIME "CLIENT_ERROR invalid exptime argument"
#define ERROR_NO_LOGIN "CLIENT_ERROR unauthenticated"

/* --- Replies ------------------------------------------------------------------------------------------------------ */

void text_write_failure(const struct answer *answer, struct resp_buffer *out)
{
    static const char *const texts[] = {
        [FAILURE_NONE] = "SERVER_ERROR ",    [FAILURE_NO_MEMORY] = "SERVER_ERROR out of memory storing object",
        [FAILURE_NO_LOGIN] = ERROR_NO_LOGIN, [FAILURE_WRONG_LOGIN] = "CLIENT_ERROR authentication failure",
        [FAILURE_DENIED] = "CLIENT_ERROR ",  [FAILURE_OTHER] = "SERVER_ERROR "};

    put_text(out, texts[answer->failure]);
    if (answer->failure >= FAILURE_DENIED) {
        put(out, answer->text);
    }
    put_text(out, "\r\n");
}

/* Writes a one-line reply. A client that has sent `noreply` would take an error for the reply to its next request, so,
 * as in Memcached, it does not learn of a refusal. But its connection is closed if the outcome is unknown, or if the
 * node has no leader and would refuse all later requests too. */
static void write_line(struct translator *t, const struct pending *p, struct iovec success, const struct answer *answer,
                       struct resp_buffer *out)
{
    static const char *const results[] = {[ITEM_NOT_FOUND] = "NOT_FOUND",
                                          [ITEM_EXISTS] = "EXISTS",
                                          [ITEM_NOT_STORED] = "NOT_STORED",
                                          [ITEM_NOT_NUMERIC] = ERROR_NOT_NUMERIC};

    if (p->is_quiet) {
        t->is_broken = answer_is_unknown(answer) || (t->is_leaderless && answer_has_code(answer, "CLUSTERDOWN "));
    } else if (answer->failure != FAILURE_NONE) {
        text_write_failure(answer, out);
    } else {
        put(out, p->is_too_large              ? arg_of(ERROR_TOO_LARGE)
                 : !answer_is_success(answer) ? arg_of(results[answer->result])
                 : p->with_value              ? answer->text
                                              : success);
        put_text(out, "\r\n");
    }
}

static void write_stored(struct translator *t, const struct pending *p, struct iovec context,
                         const struct answer *answer, struct resp_buffer *out)
{
    (void)context;
    write_line(t, p, arg_of("STORED"), answer, out);
}

/* An error ends the reply in place of END, and the remaining keys get nothing. */
static void write_value(struct translator *t, const struct pending *p, struct iovec key, const struct answer *answer,
                        struct resp_buffer *out)
{
    if (!t->get_has_failed && answer->failure != FAILURE_NONE) {
        text_write_failure(answer, out);
        t->get_has_failed = true;
    } else if (!t->get_has_failed && answer_is_success(answer)) {
        put_text(out, "VALUE ");
        put(out, key);
        put_number(out, " ", answer->flags);
        put_number(out, " ", answer->size);
        if (p->with_cas) {
            put_number(out, " ", answer->cas);
        }
        put_text(out, "\r\n");
        put(out, answer->text);
        put_text(out, "\r\n");
    }
    if (p->is_last && !t->get_has_failed) {
        put_text(out, "END\r\n");
    }
    t->get_has_failed = t->get_has_failed && !p->is_last;
}

static void write_stat(const struct stats_sink *sink, const char *name, struct iovec value)
{
    put_text(sink->out, "STAT ");
    put_text(sink->out, name);
    put_text(sink->out, " ");
    put(sink->out, value);
    put_text(sink->out, "\r\n");
}

static void write_stats(struct translator *t, const struct pending *p, struct iovec context,
                        const struct answer *answer, struct resp_buffer *out)
{
    if (answer->failure == FAILURE_NONE) {
        stats_each(t, stats_group_of(context), answer->text, &(struct stats_sink){write_stat, p, out});
    }
    write_line(t, p, arg_of(stats_group_of(context) == STATS_RESET ? "RESET" : "END"), answer, out);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

struct command {
    const char *name;
    void (*run)(struct line *line, const struct command *command);
    void (*run_meta)(struct line *line);
    uint8_t words_min, words_max; /* the allowed number of words, including the command's name */
    uint8_t length_at;            /* the index of the word with the data block's length, or 0 if there is none */
    bool takes_noreply, with_cas;
    enum verb verb;
};

static bool has_long_key(struct iovec keys)
{
    bool found = false;

    while (!found && keys.iov_len > KEY_BYTES_MAX) {
        found = line_take_word(&keys).iov_len > KEY_BYTES_MAX;
    }
    return found;
}

static void run_get(struct line *line, const struct command *command)
{
    struct translator *t = line->t;
    struct request request = {.verb = command->verb, .has_exptime = command->verb == VERB_GAT};
    struct pending p = {.write = write_value, .with_cas = command->with_cas};
    const char *const begin = line->text.iov_base, *const first = line->words[command->words_min - 1].iov_base;
    struct iovec rest = bytes_after(line->text, t->next_key > 0 ? t->next_key : (size_t)(first - begin));
    struct iovec keys[GET_STEP_KEYS + 1];
    unsigned n = 0, at = 0;

    if (request.has_exptime && !line_parse_time(line->words[1], &request.exptime)) {
        line_reply(line, ERROR_EXPTIME);
        return;
    }
    if (t->next_key == 0 && has_long_key(rest)) {
        line_reply(line, ERROR_FORMAT);
        return;
    }
    while (n <= GET_STEP_KEYS && (keys[n] = line_take_word(&rest)).iov_len > 0) {
        n++;
    }
    if (n > 1) {
        t->ops->prefetch(t, keys, n);
    }
    for (bool goes_on = true; goes_on && at < n && at < GET_STEP_KEYS; at++) {
        request.key = keys[at];
        p.is_last = at + 1 == n;
        goes_on = command_submit(t, &request, &p, request.key);
    }
    line->is_unfinished = at < n;
    t->next_key = at < n ? (size_t)((const char *)keys[at].iov_base - begin) : 0;
}

static void run_storage(struct line *line, const struct command *command)
{
    struct request request = {.verb = command->verb, .key = line->words[1], .has_cas = command->with_cas};
    struct pending p = {.write = write_stored, .is_quiet = line->is_quiet};
    uint64_t flags, len;

    if (!line_parse_length(line->words[4], &len)) {
        line_reply(line, ERROR_FORMAT);
    } else if (request.key.iov_len > KEY_BYTES_MAX || !line_parse_number(line->words[2], UINT32_MAX, &flags) ||
               !line_parse_time(line->words[3], &request.exptime) ||
               (request.has_cas && !line_parse_number(line->words[5], UINT64_MAX, &request.cas))) {
        line_refuse(line, ERROR_FORMAT, len);
    } else {
        request.flags = command->verb < VERB_APPEND ? (uint32_t)flags : 0;
        line_store(line, &request, len, &p, (struct iovec){0});
    }
}

/* Runs `touch`, `incr`, `decr` or `delete`. For the sake of old clients, `delete` accepts a time of 0. */
static void run_simple(struct line *line, const struct command *command)
{
    struct request request = {.verb = command->verb, .key = line->words[1], .has_exptime = command->verb == VERB_TOUCH};
    const struct pending p = {.write = write_line, .is_quiet = line->is_quiet, .with_value = request.verb >= VERB_INCR};
    const unsigned n_words = line->n_words - line->is_quiet;

    if (request.verb == VERB_DELETE && n_words > 2 && (n_words > 3 || !line_word_is(line->words[2], "0"))) {
        line_reply(line, ERROR_FORMAT ".  Usage: delete <key> [noreply]");
    } else if (request.key.iov_len > KEY_BYTES_MAX) {
        line_reply(line, ERROR_FORMAT);
    } else if (request.has_exptime && !line_parse_time(line->words[2], &request.exptime)) {
        line_reply(line, ERROR_EXPTIME);
    } else if (p.with_value && !line_parse_number(line->words[2], UINT64_MAX, &request.delta)) {
        line_reply(line, "CLIENT_ERROR invalid numeric delta argument");
    } else {
        (void)command_submit(line->t, &request, &p, arg_of(request.has_exptime ? "TOUCHED" : "DELETED"));
    }
}

static void write_ok(struct translator *t, const struct pending *p, struct iovec context, const struct answer *answer,
                     struct resp_buffer *out)
{
    (void)context;
    write_line(t, p, arg_of("OK"), answer, out);
}

static void run_flush(struct line *line, const struct command *command)
{
    int64_t delay = 0;

    (void)command;
    if (line->n_words > 1u + line->is_quiet && !line_parse_time(line->words[1], &delay)) {
        line_reply(line, ERROR_EXPTIME);
    } else if (delay > 0) {
        line_reply(line, "CLIENT_ERROR " REFUSAL_OF_DELAY);
    } else {
        command_flush(line->t, &(struct pending){.write = write_ok, .is_quiet = line->is_quiet});
    }
}

static void run_stats(struct line *line, const struct command *command)
{
    (void)command;
    if (!stats_submit(line->t, line->n_words > 1 ? line->words[1] : arg_of(""),
                      &(struct pending){.write = write_stats})) {
        line_reply(line, "ERROR");
    }
}

static void run_version(struct line *line, const struct command *command)
{
    (void)command;
    line_reply(line, "VERSION " MEMCACHED_VERSION);
}

/* Accepts `verbosity` but ignores the level, since the node's own option decides what it logs. */
static void run_verbosity(struct line *line, const struct command *command)
{
    uint64_t level;

    (void)command;
    line_reply(line, line_parse_number(line->words[1], UINT32_MAX, &level) ? "OK" : ERROR_FORMAT);
}

static void run_noop(struct line *line, const struct command *command)
{
    (void)command;
    line_reply(line, "MN");
}

static void run_quit(struct line *line, const struct command *command)
{
    (void)command;
    line->t->ops->finish(line->t);
}

static void run_unsupported(struct line *line, const struct command *command)
{
    char text[64] = "ERROR ";

    (void)mempcpy(stpcpy(text + strlen(text), command->name), " is not supported", sizeof " is not supported");
    line_reply(line, text);
}

#define ANY LINE_WORDS_MAX
#define GET(name, verb_, min, cas)                                                                                     \
    {                                                                                                                  \
        name, run_get, NULL, min, ANY, .with_cas = (cas), .verb = (verb_)                                              \
    }
#define STORAGE(name, verb_, cas)                                                                                      \
    {                                                                                                                  \
        name, run_storage, NULL, 5 + (cas), 6 + (cas), 4, true, cas, verb_                                             \
    }
#define SIMPLE(name, verb_, min)                                                                                       \
    {                                                                                                                  \
        name, run_simple, NULL, min, 4, .takes_noreply = true, .verb = (verb_)                                         \
    }
#define OTHER(name, run, min, max, noreply)                                                                            \
    {                                                                                                                  \
        name, run, NULL, min, max, .takes_noreply = (noreply)                                                          \
    }
#define META(name, run, length)                                                                                        \
    {                                                                                                                  \
        name, NULL, run, 2, ANY, .length_at = (length)                                                                 \
    }
#define UNSUPPORTED(name) OTHER(name, run_unsupported, 1, ANY, true)

static const struct command commands[] = {
    GET("get", VERB_GET, 2, false),
    STORAGE("set", VERB_SET, false),
    META("mg", meta_get, 0),
    META("ms", meta_set, 2),
    GET("gets", VERB_GET, 2, true),
    OTHER("mn", run_noop, 1, ANY, false),
    META("md", meta_delete, 0),
    META("ma", meta_arithmetic, 0),
    SIMPLE("delete", VERB_DELETE, 2),
    STORAGE("add", VERB_ADD, false),
    STORAGE("cas", VERB_SET, true),
    SIMPLE("incr", VERB_INCR, 3),
    SIMPLE("decr", VERB_DECR, 3),
    SIMPLE("touch", VERB_TOUCH, 3),
    GET("gat", VERB_GAT, 3, false),
    GET("gats", VERB_GAT, 3, true),
    STORAGE("replace", VERB_REPLACE, false),
    STORAGE("append", VERB_APPEND, false),
    STORAGE("prepend", VERB_PREPEND, false),
    OTHER("version", run_version, 1, ANY, false),
    OTHER("stats", run_stats, 1, ANY, false),
    OTHER("flush_all", run_flush, 1, 3, true),
    OTHER("verbosity", run_verbosity, 2, 3, true),
    OTHER("quit", run_quit, 1, ANY, false),
    UNSUPPORTED("me"),
    UNSUPPORTED("slabs"),
    UNSUPPORTED("lru"),
    UNSUPPORTED("lru_crawler"),
    UNSUPPORTED("watch"),
    UNSUPPORTED("cache_memlimit"),
    UNSUPPORTED("shutdown"),
};

static const struct command *command_find(const struct line *line)
{
    for (size_t i = 0; i < sizeof commands / sizeof commands[0] && line->n_words > 0; i++) {
        if (line_word_is(line->words[0], commands[i].name)) {
            return &commands[i];
        }
    }
    return NULL;
}

/* --- Lines -------------------------------------------------------------------------------------------------------- */

/* Refuses a command. Its data block is skipped if the length can be read, since data must never be taken for
 * commands. */
static void refuse(const struct line *line, const struct command *command, const char *error)
{
    uint64_t len;

    if (command != NULL && command->length_at > 0 && line->n_words > command->length_at &&
        line_parse_length(line->words[command->length_at], &len)) {
        line_refuse(line, error, len);
    } else {
        line_reply(line, error);
    }
}

static bool has_noreply(const struct line *line, const struct command *command)
{
    const bool is_key = command != NULL && line->n_words == 2 && command->verb == VERB_DELETE;

    return command != NULL && command->takes_noreply && !is_key &&
           line_word_is(line->words[line->n_words - 1], "noreply");
}

/* The login is a `set` of any key, whose data is the user's name, a blank and the password. */
static void log_in(struct line *line, const struct command *command)
{
    struct iovec data;
    uint64_t len;

    line->is_quiet = has_noreply(line, command); /* a `set` with noreply is never a login */
    if (command == NULL || line->is_quiet || strcmp(command->name, "set") != 0 || line->n_words < 5 ||
        !line_parse_length(line->words[4], &len)) {
        refuse(line, command, ERROR_NO_LOGIN);
    } else if (len > LINE_BYTES_MAX) {
        line_refuse(line, "CLIENT_ERROR auth token too long", len);
    } else if (line_take_data(line, len, &data)) {
        const char *blank = memchr(data.iov_base, ' ', len);
        const size_t user_len = blank != NULL ? (size_t)(blank - (char *)data.iov_base) : 0;
        if (blank == NULL) {
            line_reply(line, "CLIENT_ERROR bad authentication token format");
            return;
        }
        command_login(line->t, (struct iovec){data.iov_base, user_len}, bytes_after(data, user_len + 1),
                      &(struct pending){.write = write_stored});
    }
}

static void run(struct line *line, const struct command *command)
{
    if (command == NULL && memmem(line->text.iov_base, line->text.iov_len, " HTTP/", 6) != NULL) {
        line->t->ops->finish(line->t); /* a web page may have made a browser send this, with commands as its body */
    } else if (line->t->next_key == 0 && (command == NULL || command->run != run_quit) &&
               line->t->ops->needs_login(line->t)) {
        log_in(line, command);
    } else if (command == NULL || line->n_words < command->words_min || line->n_words > command->words_max) {
        refuse(line, command, "ERROR");
    } else if (command->run_meta != NULL) {
        command->run_meta(line);
    } else {
        line->is_quiet = has_noreply(line, command);
        command->run(line, command);
    }
}

static bool is_too_long(const struct line *line, const struct command *command)
{
    return line->text.iov_len > LINE_BYTES_MAX && line->t->next_key == 0 &&
           (command == NULL || command->run != run_get || line->text.iov_len > GET_LINE_BYTES_MAX ||
            line->t->ops->needs_login(line->t));
}

/* The rest of a line that is too long may be anything. So the connection closes where data or a body may follow. */
static void refuse_long(const struct line *line, const struct command *command)
{
    line_reply(line, "CLIENT_ERROR line too long");
    if (command == NULL || command->length_at > 0) {
        line->t->ops->finish(line->t);
    }
}

struct iovec text_guess_key(struct iovec input)
{
    struct iovec rest = {input.iov_base, input.iov_len < KEY_BYTES_MAX ? input.iov_len : KEY_BYTES_MAX};
    const char *cr = memchr(rest.iov_base, '\r', rest.iov_len);

    rest.iov_len = cr != NULL ? (size_t)(cr - (char *)rest.iov_base) : rest.iov_len;
    (void)line_take_word(&rest);
    return line_take_word(&rest);
}

bool text_decode(struct translator *t, struct iovec input, size_t *used)
{
    char *const begin = input.iov_base, *const lf = memchr(begin + t->scanned, '\n', input.iov_len - t->scanned);
    const size_t len = lf != NULL ? (size_t)(lf - begin) : input.iov_len, bytes = len + (lf != NULL);
    struct line line;

    t->scanned = t->skips_line ? 0 : len;
    if (t->skips_line) {
        t->skips_line = lf == NULL;
        *used = bytes;
        return true;
    }
    if (lf == NULL && len <= LINE_BYTES_MAX) {
        return false;
    }
    line.t = t;
    line.text = (struct iovec){begin, len > 0 && begin[len - 1] == '\r' ? len - 1 : len};
    line.after = bytes_after(input, bytes);
    line.data_bytes = 0;
    line.is_quiet = line.is_unfinished = line.needs_input = false;
    line_split(&line, *begin == 'g' ? 3 : LINE_WORDS_MAX); /* run_get finds the keys by itself */
    const struct command *command = command_find(&line);
    if (is_too_long(&line, command)) {
        refuse_long(&line, command);
        t->skips_line = lf == NULL;
    } else if (lf == NULL) {
        return false;
    } else {
        run(&line, command);
    }
    if (!line.is_unfinished) {
        *used = bytes + line.data_bytes;
        t->scanned = 0;
    }
    return !line.needs_input;
}
