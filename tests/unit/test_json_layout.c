/* How a document lies in elements changes no reply, leaks nothing, and survives snapshots. */
#include "base/levels.h"
#include "store/arg.h"
#include "store/value/json/element.h"
#include "store/value/json/path.h"
#include "tests/unit/admitted.h"
#include "tests/unit/golden.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/suite.h"

#define NOW_MS 1700000000000u
#define LINE_BYTES 65536u
#define WORDS_MAX 16u

static uint64_t random_state;

static unsigned draw(size_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)((random_state >> 33) % n);
}

/* The request for a line, with each x repeated `width` times. Valid until the next call. */
static struct store_request request_of(const char *line, size_t width)
{
    static char text[LINE_BYTES];
    static struct iovec argv[WORDS_MAX];
    unsigned argc = 0;
    char *at = text;
    for (; *line != 0; line++) {
        const size_t n = *line == 'x' ? width : 1;
        at = (char *)memset(at, *line, n) + n;
    }
    *at = 0;
    for (char *word = strtok_r(text, " ", &at); word != NULL; word = strtok_r(NULL, " ", &at)) {
        argv[argc++] = arg_of(word);
    }
    return (struct store_request){.command = store_command_find(text, argv[0].iov_len), .argv = argv, .argc = argc};
}

static void apply(struct store *store, const char *line, size_t width)
{
    const struct store_request request = request_of(line, width);
    struct bytes entry = entry_of(NOW_MS, request.argv, request.argc);
    store_apply(store, entry.data, entry.len, NULL);
    bytes_fini(&entry);
}

/* Gives the text of the document k, with each run of x as one. Checks that all elements can be reached. */
static char *read_document(const struct store *store)
{
    struct json_document document;
    struct json_matches all = {0};
    struct json_buffer text = {0};
    struct json_error error;
    struct json_path path;
    json_open_key(&document, keyspace_find(store, arg_of("k")), NULL);
    const struct json_node root = json_root(&document);
    ck_assert(json_path_init(&path, arg_of("$..*"), LEVEL_REGEX, &error) && json_select(&document, &path, &all));
    size_t elements = 1u + json_is_split(&root), len = 1;
    for (size_t i = 0; i < all.n; i++) {
        elements += (size_t)(all.at[i].offset == 0) + json_is_split(&all.at[i]);
    }
    ck_assert_uint_eq(document.value.count, elements);
    ck_assert(json_write(&document, &root, &text));
    json_buffer_add_char(&text, 0);
    for (size_t i = 1; i < text.len; i++) {
        text.data[len] = text.data[i];
        len += text.data[len] != 'x' || text.data[len - 1] != 'x';
    }
    json_matches_fini(&all);
    json_path_fini(&path);
    return text.data;
}

static void check_snapshot(struct store *store)
{
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, PROBE_SEED + 1);
    ck_assert_same(store, loaded);
    store_free(loaded);
    bytes_fini(&stream);
}

/* --- Random writes ------------------------------------------------------------------------------------------------ */

#define PICK(texts) ((texts)[draw(sizeof(texts) / sizeof(texts)[0])])
#define START                                                                                                          \
    "JSON.SET k $ {\"a\":[1,\"x\",{\"a\":[\"x\",true],\"b\":\"x\"},[2]],\"b\":{\"a\":{\"c\":\"x\"},\"b\":[\"x\"]}}"

static void draw_write(char *line)
{
    /* p is a path, v a value and i an index. */
    static const char *const writes[] = {
        "SET k p v",       "SET k p v",          "MERGE k p v",       "MERGE k p v",         "MSET k p v k p v",
        "DEL k p",         "CLEAR k p",          "ARRAPPEND k p v v", "ARRINSERT k p i v",   "ARRPOP k p i",
        "ARRTRIM k p i i", "NUMINCRBY k p 1e14", "TOGGLE k p",        "STRAPPEND k p \",x\""};
    static const char *const segments[] = {".a",  ".a",  ".b",   ".b",   ".c",      ".*",     "..a",
                                           "..*", "[0]", "[-1]", "[1:]", "[2,0,2]", "[?@.a]", "[?@==$.b.b]"};
    static const char *const values[] = {"1",
                                         "\"x\"",
                                         "[]",
                                         "{}",
                                         "[\"x\",[\"x\",3],true]",
                                         "{\"a\":null,\"c\":[\"x\"]}",
                                         "{\"b\":\"x\",\"a\":{\"b\":null,\"a\":[\"x\",\"x\"]}}"};
    static const char *const indexes[] = {"0", "1", "2", "-1", "-2"};
    line = stpcpy(line, "JSON.");
    for (const char *at = PICK(writes); *at != 0; at++) {
        line = stpcpy(line, *at == 'v'   ? PICK(values)
                            : *at == 'i' ? PICK(indexes)
                            : *at == 'p' ? "$"
                                         : (char[]){*at, 0});
        for (unsigned n = *at == 'p' ? 1 + draw(2) : 0; n > 0; n--) {
            line = stpcpy(line, PICK(segments));
        }
    }
}

static void write_batch(struct store *narrow, struct store *wide, size_t width)
{
    enum { BATCH = 3 };
    char lines[BATCH][256];
    uint64_t bounds[BATCH];
    for (unsigned i = 0; i < BATCH; i++) {
        draw_write(lines[i]);
        const struct store_request request = request_of(lines[i], width);
        bounds[i] = admitted_bytes(wide, &request);
        const uint64_t before = store_memory(wide);
        apply(narrow, lines[i], 1);
        apply(wide, lines[i], width);
        char *want = read_document(narrow), *got = read_document(wide);
        ck_assert_msg(strcmp(want, got) == 0, "%s: got %.900s, want %.900s", lines[i], got, want);
        ck_assert_msg(store_memory(wide) <= before + bounds[i], "%s exceeds its bound", lines[i]);
        free(want);
        free(got);
    }
}

START_TEST(split_documents_change_like_inline_ones)
{
    struct store *narrow = probe_store(PROBE_SEED), *wide = probe_store(PROBE_SEED);
    const size_t width = (size_t)500 << _i;
    random_state = width;
    for (unsigned round = 0; round < 100; round++) {
        apply(narrow, START, 1);
        apply(wide, START, width);
        tell(wide, "COPY k shared REPLACE");
        for (unsigned i = 0; i < 3; i++) {
            write_batch(narrow, wide, width);
        }
        check_snapshot(wide);
    }
    store_free(narrow);
    store_free(wide);
}
END_TEST

/* --- Labels ------------------------------------------------------------------------------------------------------- */

START_TEST(items_keep_their_order_when_labels_run_out)
{
    enum { N = 1500 };
    static unsigned model[N];
    static char want[LINE_BYTES];
    struct store *store = probe_store(PROBE_SEED);
    char line[64], *at = stpcpy(want, "[");
    apply(store, "JSON.SET k $ [\"x\"]", 4000);
    for (unsigned n = 0; n < N; n++) {
        const unsigned index = (unsigned[]){0, n > 0, n / 2, n, draw(n + 1)}[_i];
        memmove(model + index + 1, model + index, (n - index) * sizeof *model);
        model[index] = n;
        (void)snprintf(line, sizeof line, "JSON.ARRINSERT k $ %u %u", index, n);
        apply(store, line, 1);
    }
    for (unsigned i = 0; i < N; i++) {
        at += snprintf(at, sizeof line, "%u,", model[i]);
    }
    (void)stpcpy(at, "\"x\"]");
    char *got = read_document(store);
    ck_assert(strcmp(got, want) == 0);
    check_snapshot(store);
    free(got);
    store_free(store);
}
END_TEST

START_TEST(documents_have_the_bytes_of_the_golden_file)
{
    uint8_t want[1024];
    struct store *store = probe_store(PROBE_SEED);
    apply(store, "JSON.SET k $ {\"a\":[\"x\",1,2],\"b\":{\"c\":null}}", 4000);
    apply(store, "JSON.DEL k $.a[0]", 1);
    for (unsigned i = 0; i < 8; i++) {
        apply(store, "JSON.ARRINSERT k $.a 1 7", 1);
    }
    struct bytes got = snapshot_all(store);
    ck_assert_uint_eq(got.len, golden_read("snapshot-json.hex", want, sizeof want));
    ck_assert_mem_eq(got.data, want, got.len);
    check_snapshot(store);
    bytes_fini(&got);
    store_free(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("json_layout");
    TCase *tests = tcase_create("json_layout");
    tcase_add_loop_test(tests, split_documents_change_like_inline_ones, 0, 4);
    tcase_add_loop_test(tests, items_keep_their_order_when_labels_run_out, 0, 5);
    tcase_add_test(tests, documents_have_the_bytes_of_the_golden_file);
    tcase_set_timeout(tests, 120);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
