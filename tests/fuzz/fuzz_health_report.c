/* Health reports, as they come from another shard: any bytes. One that is accepted can be merged into the warnings of
 * this node, and each of its warnings counts once. */
#include <stdlib.h>

#include "cmd/lockstepd/console/health_report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct shard listed = {.name = "blue"};
    static struct health_report report;
    static const struct cluster_state facts = {.shards = {{.listed = &listed, .report = &report}}, .n_shards = 1};
    static struct warnings found;

    if (health_report_read(&report, (struct iovec){(void *)(uintptr_t)data, size})) {
        warnings_find(&facts, &found);
        if (found.counts[WARNING_CRITICAL] != report.counts[WARNING_CRITICAL]) {
            abort();
        }
    }
    return 0;
}
