/* The hello between nodes, a spare's offer, a challenge and a profile, and the address that a member has in the
 * replicated configuration: any bytes. What is accepted must say the same after it was encoded and decoded again, and a
 * refusal must be a text with an end. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/node/links/hello.h"
#include "cmd/lockstepd/node/spare/offer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int condition)
{
    if (!condition) {
        abort();
    }
}

static void check_hello(const uint8_t *data, size_t size)
{
    uint8_t bytes[HELLO_BYTES], again[HELLO_BYTES];
    char why[HELLO_REASON_BYTES];
    struct hello hello, second;

    if (hello_decode(data, size, &hello) != NULL) {
        return;
    }
    hello_encode(&hello, bytes);
    check(hello_decode(bytes, sizeof bytes, &second) == NULL);
    hello_encode(&second, again);
    check(memcmp(bytes, again, sizeof bytes) == 0);
    second = hello;
    second.id ^= 1;
    second.heartbeat_ms ^= hello.peer_copy == 3;
    check(hello_fits(&second, &hello, hello.peer, why) || memchr(why, '\0', sizeof why) != NULL);
}

/* The input follows the magic, and is repeated to the full size. */
static void check_offer(const uint8_t *data, size_t size)
{
    uint8_t bytes[sizeof(struct offer_answer)] = OFFER_MAGIC;
    struct offer_answer answer;
    struct offer offer;

    for (size_t i = sizeof offer.magic; i < sizeof bytes && size > 0; i++) {
        bytes[i] = data[i % size];
    }
    (void)offer_decode(data, size, &offer);
    (void)offer_answer_decode(data, size, &answer);
    check(!offer_decode(bytes, sizeof offer, &offer) || strlen(offer.address) < sizeof offer.address);
    check(!offer_answer_decode(bytes, sizeof answer, &answer) ||
          (strlen(answer.problem) < sizeof answer.problem && strlen(answer.members) < sizeof answer.members));
}

static void check_profile(const uint8_t *data, size_t size)
{
    uint8_t bytes[sizeof(struct profile)] = PROFILE_MAGIC;
    struct challenge challenge;
    struct profile profile;

    for (size_t i = sizeof profile.magic; i < sizeof bytes && size > 0; i++) {
        bytes[i] = data[i % size];
    }
    (void)profile_decode(data, size, &profile);
    (void)challenge_decode(data, size, &challenge);
    check(!profile_decode(bytes, sizeof bytes, &profile) || strlen(profile.cluster_name) < sizeof profile.cluster_name);
    memcpy(bytes, CHALLENGE_MAGIC, sizeof challenge.magic);
    check(!challenge_decode(bytes, sizeof bytes, &challenge) ||
          strlen(challenge.verdict.refusal) < sizeof challenge.verdict.refusal);
}

static void check_address(const uint8_t *data, size_t size)
{
    char text[400], again[REPLICA_ADDRESS_MAX + 1];
    struct config_member member = {.id = 1}, second = {.id = 1};
    const size_t len = size < sizeof text - 1 ? size : sizeof text - 1;

    memcpy(text, data, len);
    text[len] = '\0';
    if (address_parse(text, &member)) {
        address_format(&member, again);
        check(address_parse(again, &second));
        check(strcmp(member.host, second.host) == 0);
        check(member.port == second.port && member.peer_port == second.peer_port);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_hello(data, size);
    check_offer(data, size);
    check_profile(data, size);
    check_address(data, size);
    return 0;
}
