/* A judgement (status.h) as JSON. Keys are only ever added. Pure.
 *
 * STATUS_JSON_STATE:
 *     {"state": "sound" | "degraded" | "down", "summary": the first line of `status`, "serves": false if reads or
 *      writes fail,
 *      "problems": [{"kind", "state", "machine": address or null, "text", "advice", "commands": [text],
 *                    "volume": name or null, "detail",
 *                    "remedies": [{"action", "machine": address or null, "argv": [text], "loses_data": boolean,
 *                                  "text", "command"}]}],
 *      "warnings": [{"kind", "subject": the volume, the machine or "", "text"}], one for each notice,
 *      "survives": {"ctl" | GID: number or "down"}, "lost": [{"addr", "silent_us", "groups"}], "do": [text]}
 *
 * STATUS_JSON_ALL has these keys as well:
 *      "cluster": {"id": 16 hex digits, "config", "placement", "format", "settled": boolean},
 *      "shards": {"total", "served", "moving", "holders": [the gid of each shard, or 0]},
 *      "replica_groups": [{"gid": 0 for the controller, "state": "up" | "down" | "forming" | "leaving" | "unknown",
 *                          "shards", "arriving", and null without a leader: "can_lose", "files", "bytes",
 *                          "members": [{"id", "addr", "leader": boolean, "state": as in the file `members`,
 *                                       "behind": entries or null, "change": null | "joining" | "leaving",
 *                                       "why": what a change waits for, or null, "progress"}]}],
 *      "nodes": STATUS_JSON_NODES with "traffic": {"read" | "write": {"requests", "sum_us", "buckets": [number]}},
 *      "least_free": null or {"addr", "bytes"},
 *      "small_disks": null or {"text", "addrs": [address], "capacity_bytes"},
 *      "growth": null or {"mode": "off" | "on" | "paused", "waits": why no balancing can begin, or null,
 *                         "step": null or {"gid", "text", "reason": a word, "why": a phrase, "progress",
 *                                          "waits": null or {"cause": a word, "text"}},
 *                         "second_step": the same, for a step that goes on beside a drain,
 *                         "left": null or {"steps", "bytes", "us": number or null, "at_least": boolean},
 *                         "room": null or {"capacity_bytes", "stored_bytes", "directory_max_bytes",
 *                                          "largest_shard_bytes"},
 *                         "after_loss": null or {"addr", "can_heal": boolean, "missing_bytes": number or null}},
 *      "moves": STATUS_JSON_MOVES, "progress": of all moves,
 *      "mounts", "mounts_omitted", "events", and each node's "host" and "role": roster.h,
 *      "snapshots": null or {"count", "incomplete", "held_bytes", "newest_s": since 1970, or null, "schedule": text},
 *      "backup": null or {"age_s", "period_s": number or null, "overdue": boolean, and "success", "failure", "running":
 *                         null or {"host", "time_s"}; a failure also has "cause" and "exit_status"},
 *      "verify": null or {"running": boolean, "run", "result": as in the file `verify`, "progress",
 *                         "ended_s", "next_s": seconds since 1970, or null}
 *
 * A "progress" is null or {"done_bytes", "total_bytes", "bytes_per_second", "left_us": number or null}.
 *
 * STATUS_JSON_NODES, STATUS_JSON_SHARDS and STATUS_JSON_MOVES are arrays, with an object for each line of the control
 * file of that name:
 *     {"addr", "node", "state": "up" | "silent" | "unheard", and unless unheard: "version", "uptime_us", "groups",
 *      "disk_used", "disk_free", "disk_total", "memory", "stall_us", "age_us", "avoids_leading": boolean;
 *      "fill_percent", "held_bytes": number or null;
 *      "answers": boolean, while no leader of the controller is reached}
 *     {"shard", "group", "state", "epoch"}
 *     {"shard", "from", "to", "state", "bytes", "age_us", "why", and after an abort: "aborts", "reason";
 *      "progress" if it is known} */
#ifndef RGKV_CTRL_STATUS_JSON_H
#define RGKV_CTRL_STATUS_JSON_H

#include "base/json.h"
#include "ctrl/status/status.h"

/* The numbers travel in CTRL_READ_JSON. */
enum status_json_part {
    STATUS_JSON_ALL,
    STATUS_JSON_STATE,
    STATUS_JSON_NODES,
    STATUS_JSON_SHARDS,
    STATUS_JSON_MOVES,
    STATUS_JSON_ALL_MOVES, /* As STATUS_JSON_ALL, without its limit. */
    STATUS_JSON_PART_COUNT
};
#define STATUS_JSON_WAITING_MAX 32u /* STATUS_JSON_ALL lists only so many of the moves that have not begun. */

json_t *status_json(const struct status *s, enum status_json_part part); /* The caller owns the result. */

/* Sets "state", "summary", "serves", "problems" and "warnings" in `object`. */
void problems_to_json(const struct problems *list, json_t *object);
/* Adds the "problems" of `object` to `list`. A kind of a newer release keeps its texts and its state. */
void problems_from_json(const json_t *object, struct problems *list);

#endif
