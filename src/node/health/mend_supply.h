/* Answers the requests of other members' menders (mender.h), in any role. A damaged or halted replica answers too,
 * because the asker checks each value. */
#ifndef RGKV_NODE_MEND_SUPPLY_H
#define RGKV_NODE_MEND_SUPPLY_H

#include "node/node.h"

struct mend_supply; /* A list of the requests whose rows are being read. */

void mend_supply_request(struct node *n, struct replica *r, uint64_t conn, const struct msg_mend *m);
void mend_supply_job_done(struct node *n, struct replica *r, uint64_t number);
void mend_supply_release(struct replica *r);

#endif
