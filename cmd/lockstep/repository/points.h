/* Restore points. Each names the entry with which every log of the cluster ended at one instant. A batch is a JSON
 * object with consecutive points of the same logs, and is stored as one file. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_POINTS_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_POINTS_H

#include "cmd/lockstep/repository/log_files.h"

/* Takes an array of log_name_pack, by shard and with the first group first. Gives an empty batch (json_decref). */
json_t *points_new(json_t *logs);
/* Adds a point to the batch. `indexes` has one index for each log. */
void points_add(json_t *batch, uint64_t time_ms, const uint64_t *indexes);
void points_remove(json_t *batch, size_t point);
bool points_have_logs(const json_t *batch, const json_t *logs);
size_t points_count(const json_t *batch);
/* Gets the name of the batch's log number `log`. Returns false if the batch has fewer logs. */
bool points_log(const json_t *batch, size_t log, struct log_name *name);
uint64_t points_time_ms(const json_t *batch, size_t point);
uint64_t points_index(const json_t *batch, size_t point, size_t log);
/* Returns the time of the last point before the batch, which reveals a missing batch, or 0 if none is recorded. */
uint64_t points_previous_ms(const json_t *batch);

/* Stores a batch, which is borrowed and must not be empty. */
bool points_write(struct storage *repository, json_t *batch, uint64_t previous_ms);
/* Gives the batch that begins at this time (json_decref). */
json_t *points_read(struct storage *repository, uint64_t time_ms);
/* Gives the batch with the last point that is not after `time_ms`, or with the newest point for UINT64_MAX. Refuses a
 * time that the points don't cover. */
json_t *points_find(struct storage *repository, uint64_t time_ms, size_t *point);

#endif
