/* JSON commands, one on each line, with tabs between their words. A ~ stands for 1,500 bytes, so that containers get
 * split. After each command the document `k` is canonical text, and has grown within its bound. Each line is also tried
 * as an element from a snapshot, and its last word as a text that is cut into pieces. */
#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/commands/call.h"
#include "store/reply_record.h"
#include "store/value/json/element.h"
#include "store/value/json/text.h"
#include "store/value/types.h"
#include "tests/unit/admitted.h"

#define WORDS_MAX 16u
#define FILL_BYTES 1500u
#define MEMORY_MAX (256u * 1024)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_document(const struct key *key)
{
    struct json_buffer text = {0}, again = {0};
    struct json_document document;
    struct cursor cursor;
    json_open_key(&document, key, NULL);
    const struct json_node root = json_root(&document);
    const bool parses =
        json_write(&document, &root, &text) && json_parse(json_buffer_bytes(&text), &again, &(struct json_parse){0});
    assert(parses && arg_equal(json_buffer_bytes(&text), json_buffer_bytes(&again)));
    for (bool more = value_at(&document.value, 0, &cursor); more; more = cursor_next(&cursor)) {
        assert(value_json.valid(cursor.element));
    }
    json_buffer_fini(&text);
    json_buffer_fini(&again);
}

static void check_cuts(struct iovec text)
{
    struct json_buffer whole = {0}, cut = {0};
    (void)json_parse(text, &whole, &(struct json_parse){0});
    (void)json_parse(text, &cut, &(struct json_parse){.chunk_bytes = 1 + text.iov_len % 7 + text.iov_len / 64});
    assert(whole.len == cut.len && (cut.len == 0 || memcmp(whole.data, cut.data, cut.len) == 0));
    json_buffer_fini(&whole);
    json_buffer_fini(&cut);
}

static void execute(struct store *store, const struct iovec *argv, unsigned argc)
{
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    struct reply_record reply;
    if (command == NULL || (command->categories & CATEGORY_JSON) == 0 || !store_command_arity_ok(command, argc)) {
        return;
    }
    const uint64_t most =
        store_memory(store) +
        admitted_bytes(store, &(struct store_request){.command = command, .argv = argv, .argc = argc});
    const uint64_t revision = store_revision(store);
    struct store_call call = {store, command, argv, argc, STORE_LEVEL_MAX, &reply.reply, false};
    reply_record_init(&reply);
    call_execute(&call);
    assert(reply_check(reply.data, reply.len));
    assert(!call.has_failed || store_revision(store) == revision);
    assert(store_memory(store) <= most);
    check_document(keyspace_find(store, arg_of("k")));
    reply_record_fini(&reply);
}

static void run_line(struct store *store, const char *line, size_t len)
{
    struct json_buffer words[WORDS_MAX] = {0};
    struct iovec argv[WORDS_MAX];
    char fill[FILL_BYTES];
    unsigned argc = 1;
    memset(fill, 'x', sizeof fill);
    if (value_json.valid(arg_span(line, len))) {
        const struct json_node node = json_element_read(arg_span(line, len));
        assert(node.len == 0 || json_is_split(&node) || json_skip(node.text, line + len) == line + len);
    }
    for (size_t i = 0; i < len; i++) {
        if (line[i] == '\t' && argc < WORDS_MAX) {
            argc++;
        } else {
            json_buffer_add(&words[argc - 1], line[i] == '~' ? fill : line + i, line[i] == '~' ? sizeof fill : 1);
        }
    }
    for (unsigned i = 0; i < argc; i++) { /* without spare bytes, so that the sanitizer sees a read beyond the end */
        const size_t n = words[i].len;
        argv[i] = (struct iovec){realloc(words[i].data, n > 0 ? n : 1), n};
    }
    check_cuts(argv[argc - 1]);
    execute(store, argv, argc);
    for (unsigned i = 0; i < argc; i++) {
        free(argv[i].iov_base);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct store *store = store_new(&(struct store_config){.hash_seed = 1});
    for (size_t at = 0, len; at < size && store_memory(store) < MEMORY_MAX; at += len + 1) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        len = end != NULL ? (size_t)(end - data) - at : size - at;
        run_line(store, (const char *)data + at, len);
    }
    store_free(store);
    return 0;
}
