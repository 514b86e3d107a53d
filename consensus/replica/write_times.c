#include "consensus/replica/write_times.h"

#include "consensus/replica/internal.h"

struct replica_write_times replica_write_times(const struct replica *r)
{
    struct wal_stats stats = {0};

    if (r->log.wal != NULL) {
        wal_stats(r->log.wal, &stats);
    }
    return (struct replica_write_times){.last_us = stats.last_write_us, .age_us = stats.waits_us};
}
