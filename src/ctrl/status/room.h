/* The room of the disks and of the cluster, and the work of growth, in the outputs of a judgement. */
#ifndef RGKV_CTRL_STATUS_ROOM_H
#define RGKV_CTRL_STATUS_ROOM_H

#include "base/json.h"
#include "ctrl/status/status.h"

struct machine_room {
    bool has_fill, has_bytes; /* Both are false for a silent machine. An older release reports no bytes. */
    unsigned fill_percent;    /* Of the node's file system, with the files of other programs. Rounded up, as by df. */
    uint64_t held_bytes;      /* The tables of the node's shard groups. */
};
struct machine_room room_of_machine(const struct status *s, const struct status_machine *m);

void room_print_lines(const struct status *s, struct buf *out);   /* Nothing while growth is off and no step runs. */
void room_print_metrics(const struct status *s, struct buf *out); /* It needs the plan. */
/* Returns "growth" of status_json.h. The caller adds the progress to its "step" and "second_step". */
json_t *room_json(const struct status *s, struct progress *ret_first, struct progress *ret_second);

#endif
