#include "cmd/lockstepd/commands/lockstep/snapshot_pin.h"

#include <stdlib.h>

#include "net/list.h"

#define PIN_MS 60000u
#define PIN_LONG_MS (6u * 3600000u)

struct pin {
    uint64_t index, term;
    uint64_t until_ms; /* on the clock of uv_now; 0 if nothing is pinned */
    const struct snapshot_dir *dir;
    bool is_cut;
    struct snapshot_use use;
    struct timeout timeout;
};

struct snapshot_pins {
    struct timeouts *timeouts;
    struct pin pins[SNAPSHOT_PINS_MAX];
};

static void release(struct pin *pin)
{
    pin->until_ms = 0;
    snapshot_use_end(&pin->use);
}

static void timeout_cb(struct timeout *timeout)
{
    release(LIST_OWNER(timeout, struct pin, timeout));
}

struct snapshot_pins *snapshot_pins_new(struct timeouts *timeouts)
{
    struct snapshot_pins *pins = calloc(1, sizeof *pins);

    if (pins != NULL) {
        pins->timeouts = timeouts;
        for (unsigned i = 0; i < SNAPSHOT_PINS_MAX; i++) {
            pins->pins[i].timeout.fired = timeout_cb;
        }
    }
    return pins;
}

void snapshot_pins_free(struct snapshot_pins *pins)
{
    free(pins);
}

static void prolong(struct snapshot_pins *pins, struct pin *pin, uint32_t ms)
{
    pin->until_ms = uv_now(pins->timeouts->timer.loop) + ms;
    timeout_set(pins->timeouts, &pin->timeout, pin->until_ms);
}

static bool is_of(const struct pin *pin, const struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    return pin->until_ms != 0 && pin->dir == dir && pin->index == index && pin->term == term;
}

static void pin_for(struct snapshot_pins *pins, struct snapshot_dir *dir, uint64_t index, uint64_t term, uint32_t ms)
{
    struct pin *place = &pins->pins[0];

    for (unsigned i = 0; i < SNAPSHOT_PINS_MAX; i++) {
        struct pin *pin = &pins->pins[i];
        if (is_of(pin, dir, index, term)) {
            pin->is_cut = pin->is_cut || ms == PIN_LONG_MS;
            prolong(pins, pin, ms);
            return;
        }
        place = pin->until_ms < place->until_ms ? pin : place;
    }
    release(place);
    if (snapshot_dir_pin(dir, &place->use, index, term)) {
        place->index = index;
        place->term = term;
        place->dir = dir;
        place->is_cut = ms == PIN_LONG_MS;
        prolong(pins, place, ms);
    } else {
        timeout_clear(pins->timeouts, &place->timeout);
    }
}

void snapshot_pin(struct snapshot_pins *pins, struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    pin_for(pins, dir, index, term, PIN_MS);
}

void snapshot_pin_long(struct snapshot_pins *pins, struct snapshot_dir *dir, uint64_t index, uint64_t term)
{
    snapshot_pins_shorten(pins);
    pin_for(pins, dir, index, term, PIN_LONG_MS);
}

bool snapshot_pin_is_sharded(const struct snapshot_pins *pins, const struct snapshot_dir *dir, uint64_t index,
                             uint64_t term)
{
    bool is = false;

    for (unsigned i = 0; i < SNAPSHOT_PINS_MAX; i++) {
        is = is || (pins->pins[i].is_cut && is_of(&pins->pins[i], dir, index, term));
    }
    return is;
}

void snapshot_pin_unmark_sharded(struct snapshot_pins *pins, const struct snapshot_dir *dir, uint64_t index,
                                 uint64_t term)
{
    for (unsigned i = 0; i < SNAPSHOT_PINS_MAX; i++) {
        pins->pins[i].is_cut = pins->pins[i].is_cut && !is_of(&pins->pins[i], dir, index, term);
    }
}

void snapshot_pins_shorten(struct snapshot_pins *pins)
{
    for (unsigned i = 0; i < SNAPSHOT_PINS_MAX; i++) {
        if (pins->pins[i].until_ms > uv_now(pins->timeouts->timer.loop) + PIN_MS) {
            prolong(pins, &pins->pins[i], PIN_MS);
        }
    }
}
