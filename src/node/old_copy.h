/* Guards the files of copies that a recovery has left behind (P146). A *former* copy is one that has not taken part in
 * its group's last recovery, so it may hold changes or blocks that the group lacks. No tombstone and no repair deletes
 * such a copy. Only RECOVER_DISCARD does, which the user or the controller (ctrl/repair/old_copies.h) sends. A copy
 * that was removed from its group while it was away becomes a former copy too (P152). */
#ifndef RGKV_NODE_OLD_COPY_H
#define RGKV_NODE_OLD_COPY_H

#include "node/node.h"

bool old_copy_has_tombstone(const struct node *n, const struct replica *r);
void old_copy_obey_tombstone(struct node *n, struct replica *r); /* Deletes the copy, or keeps it as a former one. */
void old_copy_obey_retire(struct node *n, struct replica *r);    /* Retires any copy but a former one. */
void old_copy_discard(struct node *n, struct replica *r);        /* Deletes the files of an old copy, former or not. */
void old_copy_tick(struct node *n, struct replica *r);

#endif
