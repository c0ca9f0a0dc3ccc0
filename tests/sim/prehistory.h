/* A prehistory: the first shard group begins with the log that a release below the floor has left.
 *
 * Today's node cannot write old rows, but must go on handling them: path prefixes, large inode numbers, names that are
 * not indexed, and values without lists. The simulator therefore encodes entries of an old format itself, and puts them
 * into the founding members' logs, with tails of unequal length. The members replay them between power cuts, log the
 * floor, and then meet the run's faults and checks. The workloads of work.c and files.c continue with the old files. */
#ifndef RGKV_TESTS_SIM_PREHISTORY_H
#define RGKV_TESTS_SIM_PREHISTORY_H

#include "tests/sim/sim.h"

#define PREHISTORY_CONTENT "ancient,"

void prehistory_draw(struct sim *s); /* Gives a share of the seeds a prehistory. */
/* Creates the log of a founding member, unless it exists already. Call it before the log is opened. */
void prehistory_write(struct sim *s, struct sim_machine *m, const struct sim_stored *st, const struct wal_identity *id);
bool prehistory_has(const struct sim *s, const struct kv_command *c); /* True if the command is one of its entries. */
/* Call this after a machine has applied a command to a shard group. It cuts the power now and then. */
void prehistory_applied(struct sim *s, unsigned machine, const struct kv_command *c);
/* Call this after the controller has bound a member. Once the old group is founded, this applies the commands that
 * have given it all shards in the past. Clients therefore ask the group already while it replays its log. */
MUST_USE enum rgkv_err prehistory_place_shards(const struct sim *s, struct ctrl *c, uint64_t time_us);
void prehistory_end(struct sim *s); /* Reads the old files that no workload changes, and compares them. */

#endif
