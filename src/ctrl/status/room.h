/* The room of the disks and of the cluster, and the work of growth, in the outputs of a judgement. */
#ifndef RGKV_CTRL_STATUS_ROOM_H
#define RGKV_CTRL_STATUS_ROOM_H

#include "base/json.h"
#include "ctrl/status/status.h"

struct machine_room {
    bool has_fill, has_bytes; /* Both are false for a silent machine. */
    unsigned fill_percent;    /* Of the node's file system, with the files of other programs. Rounded up, as by df. */
    uint64_t held_bytes;      /* The tables of the node's shard groups. */
};
struct machine_room room_of_machine(const struct status *s, const struct status_machine *m);

/* Each appends lines of the text, or nothing if there is nothing to say. */
void room_print_least_free(const struct status *s, struct buf *out);
void room_print_work(const struct status *s, struct buf *out); /* The steps, what they wait for, and what is left. */
void room_print_capacity(const struct status *s, struct buf *out);
void room_print_loss(const struct status *s, struct buf *out);  /* Could the cluster heal after its worst loss? */
void room_print_lines(const struct status *s, struct buf *out); /* The mode of growth, the work, capacity and loss. */

void room_print_metrics(const struct status *s, struct buf *out); /* It needs the plan. */
/* Returns "growth" of status_json.h. The caller adds the progress to its "step" and "second_step". */
json_t *room_json(const struct status *s, struct progress *ret_first, struct progress *ret_second);

#endif
