/* Restore points. Each names the entry with which every log of the cluster ended at one instant. A batch is a JSON
 * object with consecutive points of the same logs, and is stored as one file. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_POINTS_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_POINTS_H

#include "cmd/lockstep/repository/log_files.h"

/* Takes an array of log_name_pack, by shard and with the first group first. Gives an empty batch (json_decref). */
json_t *points_new(json_t *logs);
/* `indexes` has one for each log. */
void points_add(json_t *batch, uint64_t time_ms, const uint64_t *indexes);
void points_remove(json_t *batch, size_t point);
bool points_have_logs(const json_t *batch, const json_t *logs);
size_t points_count(const json_t *batch);
/* False: there are fewer logs. */
bool points_log(const json_t *batch, size_t log, struct log_name *name);
uint64_t points_time_ms(const json_t *batch, size_t point);
uint64_t points_index(const json_t *batch, size_t point, size_t log);
/* The time of the last point before the batch, which shows whether a batch is missing. 0: none, or not recorded. */
uint64_t points_previous_ms(const json_t *batch);

/* Borrows a batch that is not empty. */
bool points_write(struct storage *repository, json_t *batch, uint64_t previous_ms);
/* Gives the batch that begins at this time (json_decref). */
json_t *points_read(struct storage *repository, uint64_t time_ms);
/* Gives the batch with the last point that is not after `time_ms`; UINT64_MAX: with the newest. Refuses a time that the
 * points don't cover. */
json_t *points_find(struct storage *repository, uint64_t time_ms, size_t *point);

#endif
