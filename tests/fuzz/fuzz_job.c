/* The record of a job, which a client may send: any bytes. What is accepted must survive being stored. */
#include <assert.h>

#include "cmd/topology/record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct job job, again;
    char record[JOB_RECORD_BYTES];

    if (job_record_read(&job, (const char *)data, size) && job_record_write(&job, record)) {
        const bool is_read = job_record_read(&again, record, strlen(record));
        assert(is_read);
        assert(strcmp(job_title(&job).text, job_title(&again).text) == 0);
    }
    return 0;
}
