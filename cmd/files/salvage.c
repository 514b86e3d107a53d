#include "cmd/files/salvage.h"

#include <inttypes.h>
#include <stdio.h>

#include "consensus/repair/plan.h"
#include "consensus/wal/damage/evidence.h"

#define READ_ENTRIES_MAX 1024u

/* Finds the next step from `salvage->at` towards the most up-to-date log in the files. Returns false if there is
 * none. */
static bool plan(const struct salvage *salvage, struct repair_step *step)
{
    const struct log_range at = {salvage->at.term, salvage->at.index, salvage->at.index, 0};
    struct repair_source source = {0};

    source.n = wal_salvage_ranges(salvage->files, &source.ranges);
    return repair_next_step(&(struct repair_log){&at, at.last > 0}, &source, 1, step);
}

/* Returns the vote floor of a damaged log (wal_evidence_floor). Without the file `state`, only the log itself tells
 * where it ended. */
static struct log_position floor_of(const struct datadir *d, const struct wal_config *config,
                                    const struct wal_last_entry *survey)
{
    if (d->slots_status == SLOTS_OK) {
        return wal_evidence_floor(&d->state, config, survey);
    }
    return survey->is_complete ? survey->last : (struct log_position){UINT64_MAX, UINT64_MAX};
}

enum wal_status salvage_open(struct salvage *salvage, struct datadir *d, struct log_position base)
{
    struct repair_step step = {.target = base};
    struct wal_config config = {0};
    struct wal_last_entry survey = {0};
    bool suffices = false;

    *salvage = (struct salvage){.at = base};
    enum wal_status status = datadir_collect_evidence(d, &config, &suffices);
    status = status == WAL_OK ? wal_last_entry_find(d->env, &config, &survey) : status;
    survey.salt = d->state.sets_aside ? d->state.log.salt : survey.salt;
    survey.is_complete = survey.is_complete && suffices;
    status = status == WAL_OK ? wal_salvage_open(d->env, &survey.salt, &salvage->files) : status;
    if (status != WAL_OK) {
        return status;
    }
    (void)plan(salvage, &step);
    const struct log_position floor = floor_of(d, &config, &survey);
    salvage->last = step.target;
    if (!log_position_reaches(salvage->last, floor)) {
        salvage->lost_last = floor.index > salvage->last.index ? floor.index : UINT64_MAX;
    }
    return WAL_OK;
}

bool salvage_next(struct salvage *salvage, struct wal_entry *entry)
{
    struct repair_step step;

    *entry = (struct wal_entry){0};
    if (log_position_reaches(salvage->at, salvage->last)) {
        return true;
    }
    if (salvage->n_entries == 0 && plan(salvage, &step)) {
        salvage->n_entries = wal_salvage_read(salvage->files, &step.wanted, READ_ENTRIES_MAX, &salvage->entries);
    }
    if (salvage->n_entries == 0) {
        return false;
    }
    salvage->n_entries--;
    *entry = *salvage->entries++;
    salvage->at = (struct log_position){entry->term, entry->index};
    return true;
}

void salvage_close(struct salvage *salvage)
{
    wal_salvage_close(salvage->files);
    *salvage = (struct salvage){0};
}

void salvage_format_loss(char text[SALVAGE_LOSS_BYTES], uint64_t last_intact, uint64_t lost_last)
{
    if (lost_last == UINT64_MAX) {
        (void)snprintf(text, SALVAGE_LOSS_BYTES, "any entries from %" PRIu64 " on are lost", last_intact + 1);
    } else if (lost_last == last_intact + 1) {
        (void)snprintf(text, SALVAGE_LOSS_BYTES, "entry %" PRIu64 " is lost", lost_last);
    } else {
        (void)snprintf(text, SALVAGE_LOSS_BYTES, "entries %" PRIu64 " to %" PRIu64 " are lost", last_intact + 1,
                       lost_last);
    }
}
