#include "store/search/text/word_list.h"
#include "tests/unit/suite.h"

#define IDS 3000u

static uint32_t counts[IDS];
static uint64_t state;

static uint32_t pick(uint32_t n)
{
    state = state * UINT64_C(6364136223846793005) + 1442695040888963407u;
    return (uint32_t)(state >> 33) % n;
}

static void expect_model(const struct word_list *list, uint32_t gap)
{
    uint32_t found[IDS] = {0};
    struct word_reader r;

    for (uint32_t from = 0; word_list_seek(list, from, &r);) {
        for (; word_reader_next(&r); from = r.posting.id + 1) {
            ck_assert(r.posting.id >= from && r.posting.id % gap == 0);
            found[r.posting.id / gap] = r.posting.count;
        }
    }
    ck_assert_mem_eq(found, counts, sizeof counts);
}

START_TEST(random_changes_equal_a_model_and_leave_no_memory)
{
    const uint32_t gap = (const uint32_t[]){1, 60, 700000}[_i];
    struct memory *memory = memory_new();
    struct word_list list = {0};

    for (uint32_t step = 0; step < 20 * IDS; step++) {
        const uint32_t i = step < IDS || step >= 19 * IDS ? step % IDS : pick(IDS);
        counts[i] = pick(19) < step / IDS ? 0 : 1 + pick(pick(4) == 0 ? 200000 : 1);
        word_list_set(&list, memory, (struct word_posting){i * gap, counts[i]});
        if (step % 500 == 0) {
            expect_model(&list, gap);
        }
    }
    ck_assert_uint_eq(list.n_blocks, 0);
    ck_assert_uint_eq(memory_used(memory), 0);
    memory_free(memory);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("word_list");
    TCase *tcase = tcase_create("word_list");
    tcase_add_loop_test(tcase, random_changes_equal_a_model_and_leave_no_memory, 0, 3);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
