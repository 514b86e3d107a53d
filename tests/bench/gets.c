/* Sends GETs to a server on 127.0.0.1 that speaks RESP or Memcached's text protocol, so that both kinds get the same
 * client. Keys are named and chosen as in `lockstep bench`. It prints the count and the latencies as JSON, and fails if
 * a reply is not a value of VALUE_BYTES.
 *
 * usage: gets resp|memcached PORT CONNECTIONS SECONDS RATE uniform|zipf KEYS VALUE_BYTES SEED [COUNT|set]
 *
 * For Memcached, COUNT is the number of keys in each get (default 1), and "set" sends sets instead.
 * Each connection has one request at a time. RATE limits the requests per second of all of them; 0 is no limit.
 * Latency counts from when a request is sent. */
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdbool.h>
#include <string.h>
#include <sys/socket.h>

#include "cmd/lockstep/bench/histogram.h"
#include "cmd/lockstep/bench/workload.h"
#include "tests/bench/measure.h"

enum { CONNECTIONS_MAX = 256, KEY_BYTES = 16, LINE_BYTES_MAX = 80, GET_KEYS_MAX = 100, SET_BYTES_MAX = 4096 };

static const uint64_t SECOND_NS = 1000000000;

struct request {
    uint64_t sent_ns;            /* 0: the connection is idle */
    char header[LINE_BYTES_MAX]; /* with which the reply must begin */
    size_t header_len, reply_len, received;
};

struct run {
    bool is_resp, is_set;
    size_t connections, value_bytes, keys_per_get;
    struct workload workload;
    struct workload_source source;
    struct pollfd sockets[CONNECTIONS_MAX];
    struct request requests[CONNECTIONS_MAX];
    struct histogram latencies;
};

static void require(bool is_done, const char *what)
{
    if (!is_done) {
        (void)fprintf(stderr, "gets: can't %s: %s\n", what, strerror(errno));
        exit(1);
    }
}

static int socket_open(uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    require(fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0, "connect");
    return fd;
}

/* Writes KEY_BYTES and a terminator. With snprintf, the client would be slower than a get of many keys. */
static void key_choose(struct run *run, char *key)
{
    uint64_t number = workload_key(&run->workload, &run->source);
    memcpy(key, "key:000000000000", KEY_BYTES + 1);
    for (size_t i = KEY_BYTES; number > 0; number /= 10) {
        key[--i] = (char)('0' + number % 10);
    }
}

static void request_send(struct run *run, int fd, struct request *request)
{
    char key[KEY_BYTES + 1], bytes[LINE_BYTES_MAX + GET_KEYS_MAX * (KEY_BYTES + 1) + SET_BYTES_MAX];
    size_t len;

    key_choose(run, key);
    if (run->is_resp) {
        len = (size_t)snprintf(bytes, sizeof bytes, "*2\r\n$3\r\nGET\r\n$16\r\n%s", key);
        request->header_len = (size_t)snprintf(request->header, LINE_BYTES_MAX, "$%zu\r\n", run->value_bytes);
        request->reply_len = request->header_len + run->value_bytes + 2;
    } else if (run->is_set) {
        len = (size_t)snprintf(bytes, sizeof bytes, "set %s 0 0 %zu\r\n%0*" PRIu64, key, run->value_bytes,
                               (int)run->value_bytes, run->latencies.count);
        request->reply_len = request->header_len = (size_t)snprintf(request->header, LINE_BYTES_MAX, "STORED\r\n");
    } else {
        len = (size_t)snprintf(bytes, sizeof bytes, "get %s", key);
        for (size_t i = 1; i < run->keys_per_get; i++, len += KEY_BYTES) {
            bytes[len++] = ' ';
            key_choose(run, bytes + len);
        }
        request->header_len =
            (size_t)snprintf(request->header, LINE_BYTES_MAX, "VALUE %s 0 %zu\r\n", key, run->value_bytes);
        request->reply_len = run->keys_per_get * (request->header_len + run->value_bytes + 2) + strlen("END\r\n");
    }
    bytes[len++] = '\r';
    bytes[len++] = '\n';
    request->received = 0;
    request->sent_ns = clock_ns(CLOCK_MONOTONIC);
    require(write(fd, bytes, len) == (ssize_t)len, "send");
}

static void request_receive(struct run *run, int fd, struct request *request)
{
    char bytes[1 << 16];
    const ssize_t len = read(fd, bytes, sizeof bytes);
    require(len > 0, "receive");
    for (size_t i = 0; i < (size_t)len && request->received + i < request->header_len; i++) {
        if (bytes[i] != request->header[request->received + i]) {
            (void)fprintf(stderr, "gets: the reply is not the value: %.*s\n", len < 200 ? (int)len : 200, bytes);
            exit(1);
        }
    }
    request->received += (size_t)len;
    if (request->received == request->reply_len) {
        histogram_record(&run->latencies, clock_ns(CLOCK_MONOTONIC) - request->sent_ns);
        request->sent_ns = 0;
    }
}

static void run_load(struct run *run, uint64_t duration_ns, uint64_t interval_ns)
{
    uint64_t due_ns = clock_ns(CLOCK_MONOTONIC);
    const uint64_t end_ns = due_ns + duration_ns;

    for (uint64_t time_ns = due_ns; time_ns < end_ns; time_ns = clock_ns(CLOCK_MONOTONIC)) {
        uint64_t wake_ns = end_ns;
        for (size_t i = 0; i < run->connections; i++) {
            if (run->requests[i].sent_ns == 0 && due_ns <= time_ns) {
                request_send(run, run->sockets[i].fd, &run->requests[i]);
                due_ns += interval_ns;
            } else if (run->requests[i].sent_ns == 0) {
                wake_ns = due_ns;
            }
        }
        const struct timespec timeout = {(time_t)((wake_ns - time_ns) / SECOND_NS),
                                         (long)((wake_ns - time_ns) % SECOND_NS)};
        require(ppoll(run->sockets, run->connections, &timeout, NULL) >= 0, "poll");
        for (size_t i = 0; i < run->connections; i++) {
            if (run->sockets[i].revents != 0) {
                request_receive(run, run->sockets[i].fd, &run->requests[i]);
            }
        }
    }
}

/* Awaits the last replies. One that lacks a value, or has the wrong length, never ends. */
static void run_finish(struct run *run)
{
    enum { TIMEOUT_MS = 30000 };

    for (size_t i = 0; i < run->connections; i++) {
        while (run->requests[i].sent_ns != 0) {
            errno = ETIMEDOUT;
            require(poll(&run->sockets[i], 1, TIMEOUT_MS) == 1, "receive a reply of the right length");
            request_receive(run, run->sockets[i].fd, &run->requests[i]);
        }
    }
}

int main(int argc, char **argv)
{
    static struct run run;

    if (argc == 10 || argc == 11) {
        run.connections = strtoul(argv[3], NULL, 10);
        run.value_bytes = strtoul(argv[8], NULL, 10);
        run.is_set = argc == 11 && strcmp(argv[10], "set") == 0;
        run.keys_per_get = argc == 11 && !run.is_set ? strtoul(argv[10], NULL, 10) : 1;
    }
    if (run.connections < 1 || run.connections > CONNECTIONS_MAX || strtoull(argv[7], NULL, 10) == 0 ||
        run.keys_per_get < 1 || run.keys_per_get > GET_KEYS_MAX || (run.is_set && run.value_bytes > SET_BYTES_MAX)) {
        (void)fputs("usage: gets resp|memcached PORT CONNECTIONS SECONDS RATE uniform|zipf KEYS VALUE_BYTES SEED "
                    "[COUNT|set]\n",
                    stderr);
        return 2;
    }
    const uint64_t rate = strtoull(argv[5], NULL, 10);
    const struct workload_options options = {.keys = strtoull(argv[7], NULL, 10),
                                             .key_bytes = KEY_BYTES,
                                             .dist = strcmp(argv[6], "zipf") == 0 ? WORKLOAD_ZIPF : WORKLOAD_UNIFORM,
                                             .zipf_exponent = 0.99};
    run.is_resp = strcmp(argv[1], "resp") == 0;
    require(workload_init(&run.workload, &options), "allocate");
    workload_source_init(&run.source, 0, 1, strtoull(argv[9], NULL, 10));
    histogram_init(&run.latencies);
    for (size_t i = 0; i < run.connections; i++) {
        run.sockets[i] = (struct pollfd){.fd = socket_open((uint16_t)strtoul(argv[2], NULL, 10)), .events = POLLIN};
    }
    run_load(&run, (uint64_t)(strtod(argv[4], NULL) * (double)SECOND_NS), rate == 0 ? 0 : SECOND_NS / rate);
    run_finish(&run);
    printf("{\"requests\": %" PRIu64 ", \"p50_ns\": %" PRIu64 ", \"p99_ns\": %" PRIu64 "}\n", run.latencies.count,
           histogram_percentile(&run.latencies, 50), histogram_percentile(&run.latencies, 99));
    return 0;
}
