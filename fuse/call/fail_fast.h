/* Calls behind one that has just waited for the cluster in vain. The kernel lets one change of a file, or of the names in a directory, through at a
 * time, and processes that wait behind it cannot even be killed. So once one call has timed out, those behind it do not wait a time-out of their own.
 *
 * Each still asks. The first is given VAIN_PATIENCE_US, and while that was in vain VAIN_ASKED_US ago at most, the next ones are given up at the first
 * look. This is for calls that begin within VAIN_BEHIND_US of the time-out only: later ones wait as usual. Pure. */
#ifndef RGKV_FUSE_VAIN_H
#define RGKV_FUSE_VAIN_H

#include "base/bytes.h"

#define VAIN_SLOTS 64u
#define VAIN_BEHIND_US 2000000u
#define VAIN_PATIENCE_US 300000u
#define VAIN_ASKED_US 100000u

struct vain_slot {
    uint64_t node; /* of the file, or of the directory of the name; 0: none */
    uint64_t timed_out_us;
    uint64_t asked_us; /* when the last one behind was given up; 0: none yet */
};
struct vain {
    struct vain_slot slots[VAIN_SLOTS]; /* by node; another one with the same slot simply wins */
};
void vain_timed_out(struct vain *v, uint64_t node, uint64_t now_us);
bool vain_behind(const struct vain *v, uint64_t node,
                 uint64_t now_us); /* does a call that begins now come from behind one that timed out? */
/* Such a call has had no answer since it began. Is it given up now? */
bool vain_gives_up(struct vain *v, uint64_t node, uint64_t began_us, uint64_t now_us);

#endif
