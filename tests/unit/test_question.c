#include <netdb.h>
#include <netinet/in.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/sync_request.h"
#include "tests/unit/suite.h"

static struct sockaddr_in addresses[2];
static struct addrinfo found[2];

int fake_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                     struct addrinfo **result) __asm__("getaddrinfo");
void fake_freeaddrinfo(struct addrinfo *result) __asm__("freeaddrinfo");

int fake_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **result)
{
    (void)host, (void)port, (void)hints;
    *result = found;
    return 0;
}

void fake_freeaddrinfo(struct addrinfo *result)
{
    ck_assert_ptr_eq(result, found);
}

/* A process that answers one request with `len` bytes. */
static pid_t serve(unsigned i, size_t len)
{
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    char byte;

    addresses[i] = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    found[i] = (struct addrinfo){.ai_family = AF_INET,
                                 .ai_socktype = SOCK_STREAM,
                                 .ai_addr = (struct sockaddr *)&addresses[i],
                                 .ai_addrlen = sizeof *addresses};
    ck_assert(bind(listener, found[i].ai_addr, found[i].ai_addrlen) == 0 && listen(listener, 1) == 0);
    ck_assert_int_eq(getsockname(listener, found[i].ai_addr, &found[i].ai_addrlen), 0);
    const pid_t pid = fork();
    if (pid == 0) {
        const int fd = accept(listener, NULL, NULL);
        _exit(read(fd, &byte, 1) != 1 || write(fd, "yes", len) < 0);
    }
    close(listener);
    return pid;
}

static bool is_complete(const char *reply, size_t len)
{
    (void)reply;
    return len == 3;
}

START_TEST(an_address_that_accepts_but_does_not_answer_is_passed_over)
{
    const struct sync_request q = {
        .option = "join", .address = "nodes:1", .request = {(char[]){'?'}, 1}, .is_complete = is_complete};
    const pid_t spare = serve(0, 0), member = serve(1, 3);
    char reply[8], error[CONFIG_ERROR_MAX];

    found[0].ai_next = &found[1];
    ck_assert_uint_eq(sync_request_send(&q, reply, sizeof reply, error), 3);
    ck_assert_str_eq(reply, "yes");
    ck_assert(waitpid(spare, NULL, 0) == spare && waitpid(member, NULL, 0) == member);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("question");
    TCase *tests = tcase_create("question");

    tcase_add_test(tests, an_address_that_accepts_but_does_not_answer_is_passed_over);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
