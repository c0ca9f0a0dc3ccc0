/* What machines tell the nodes while their systems shut down. client/shutdown/stop_hold.h has the decision.
 *
 * A request is a CTRL_READ_NODES with one of the numbers below, and its reply is the node's account
 * (ctrl/status/roll_call.h). Older releases ignore these numbers. A node keeps these requests only in memory, so
 * nothing outlives its process. The account has these further keys:
 *
 *     "held"        true if the node's own machine has ended its mounts, and waits to stop the node
 *     "leaving"     true if no other node may count on this one
 *     "going_down"  [address]: the machines that are going down, and have not unmounted
 *     "leads"       [gid]: the groups that the node leads, so it has the newest state of their owners
 *     "owners"      [{"gid", "host", "addr", "leader", "quiet_us"}]: the machines that own volumes in its replicas,
 *                   unless the log calls them silent. "addr" and the group's "leader" may be "". "quiet_us" is the age
 *                   of the machine's last renewal at this node, also of a refused one. It is absent if none came
 *     "host"        the name of its machine, or ""
 *     "unfit"       [gid]: the groups in which it may be unable to acknowledge a write now
 *     "stuck"       [gid]: the groups in which it has long been unable to, and will not recover by itself
 *     "missed"      {node: [gid]}: the voters that are full or cannot store entries, in the groups that the node leads
 *
 * The addresses of machines have no port, and those of nodes have one. */
#ifndef RGKV_WIRE_SHUTDOWN_H
#define RGKV_WIRE_SHUTDOWN_H

#include "kv/lock/protocol.h"

#define SHUTDOWN_OWNER_US LEASE_EXPIRY_US /* An owner is dead if no node has had its renewal for this long. */

/* A hold sends these two numbers to its machine's own node. The request with the highest id counts. */
#define SHUTDOWN_STAYING 0x73746179u
#define SHUTDOWN_LEAVING 0x6c656176u
#define SHUTDOWN_HELD_US 30000000u /* A node that was not stopped forgets the request after this time. */

/* Sent to all nodes. The notice ends when its connection closes, or if it is not repeated within SHUTDOWN_NOTICE_US. */
#define SHUTDOWN_GOING_DOWN 0x646f776eu
#define SHUTDOWN_NOTICE_US 5000000u

#endif
