#include "cmd/lockstepd/node/spare/offer.h"

#include <assert.h>
#include <string.h>

static_assert(sizeof(struct offer) == 288, "wire format");
static_assert(sizeof(struct offer_answer) == 1024, "wire format");

static size_t process_bytes(const struct offer *offer)
{
    const size_t room = sizeof offer->address - strlen(offer->address) - 1;

    return room < sizeof(uint64_t) ? room : sizeof(uint64_t);
}

void offer_set_process(struct offer *offer, uint64_t process)
{
    memcpy(offer->address + strlen(offer->address) + 1, &process, process_bytes(offer));
}

uint64_t offer_process(const struct offer *offer)
{
    uint64_t process = 0;

    memcpy(&process, offer->address + strlen(offer->address) + 1, process_bytes(offer));
    return process;
}

bool offer_is_of(const struct offer *offer, uint64_t process)
{
    return memcmp(offer->address + strlen(offer->address) + 1, &process, process_bytes(offer)) == 0;
}

bool offer_decode(const void *bytes, size_t len, struct offer *offer)
{
    if (len != sizeof *offer || memcmp(bytes, OFFER_MAGIC, sizeof offer->magic) != 0) {
        return false;
    }
    memcpy(offer, bytes, len);
    return offer->after_s >= 1 && offer->after_s <= UINT32_MAX &&
           memchr(offer->address, 0, sizeof offer->address) != NULL;
}

bool offer_answer_decode(const void *bytes, size_t len, struct offer_answer *answer)
{
    if (len != sizeof *answer || memcmp(bytes, OFFER_MAGIC, sizeof answer->magic) != 0) {
        return false;
    }
    memcpy(answer, bytes, len);
    return answer->id <= INT64_MAX && memchr(answer->problem, 0, sizeof answer->problem) != NULL &&
           memchr(answer->members, 0, sizeof answer->members) != NULL;
}
