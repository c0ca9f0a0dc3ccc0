/* A judgement (status.h) as JSON. Keys are only ever added. Pure.
 *
 * STATUS_JSON_STATE:
 *     {"state": "sound" | "degraded" | "down", "summary": the first line of `status`, "serves": false if reads or
 *      writes fail,
 *      "problems": [{"kind", "state", "machine": address or null, "text", "advice", "commands": [text]}],
 *      "survives": {"ctl" | GID: number or "down"}, "lost": [{"addr", "silent_us", "groups"}], "do": [text]}
 *
 * STATUS_JSON_ALL has these keys as well:
 *      "cluster": {"id": 16 hex digits, "config", "placement", "format", "settled": boolean},
 *      "shards": {"total", "served", "moving", "holders": [the gid of each shard, or 0]},
 *      "replica_groups": [{"gid": 0 for the controller, "state": "up" | "down" | "forming" | "leaving" | "unknown",
 *                          "shards", "arriving", and null without a leader: "can_lose", "files", "bytes",
 *                          "members": [{"id", "addr", "leader": boolean, "state": as in the file `members`,
 *                                       "behind": entries or null, "change": null | "joining" | "leaving"}]}],
 *      "nodes": STATUS_JSON_NODES, "moves": STATUS_JSON_MOVES
 *
 * STATUS_JSON_NODES, STATUS_JSON_SHARDS and STATUS_JSON_MOVES are arrays, with an object for each line of the control
 * file of that name:
 *     {"addr", "node", "state": "up" | "silent" | "unheard", and unless unheard: "version", "uptime_us", "groups",
 *      "disk_used", "disk_free", "disk_total", "memory", "stall_us", "age_us"}
 *     {"shard", "group", "state", "epoch"}
 *     {"shard", "from", "to", "state", "bytes", "age_us", "why", and after an abort: "aborts", "reason"} */
#ifndef RGKV_CTRL_STATUS_JSON_H
#define RGKV_CTRL_STATUS_JSON_H

#include <jansson.h>

#include "ctrl/status/status.h"

/* The numbers travel in CTRL_READ_JSON. */
enum status_json_part {
    STATUS_JSON_ALL,
    STATUS_JSON_STATE,
    STATUS_JSON_NODES,
    STATUS_JSON_SHARDS,
    STATUS_JSON_MOVES,
    STATUS_JSON_PART_COUNT
};

json_t *status_json(const struct status *s, enum status_json_part part); /* The caller owns the result. */

/* Sets "state", "summary", "serves" and "problems" in `object`. */
void problems_to_json(const struct problems *list, json_t *object);
/* Adds the "problems" of `object` to `list`. A kind of a newer release keeps its texts and its state. */
void problems_from_json(const json_t *object, struct problems *list);

#endif
