/* Runs a roll call (ctrl/status/roll_call.h) over a client's connections while the controller does not answer. It sends
 * nothing otherwise. The mount, the status page and `rgkvfs status` without a mount each have one. */
#ifndef RGKV_NET_ROLL_CALLER_H
#define RGKV_NET_ROLL_CALLER_H

#include "ctrl/status/roll_call.h"
#include "net/net_client.h"

struct roll_caller;

/* A client has at most one of these. `controllers` are the first addresses to ask. */
struct roll_caller *roll_caller_new(uv_loop_t *loop, struct net_client *client,
                                    const char (*controllers)[ADDR_BYTES_MAX], unsigned n_controllers);
/* The input of status_init_roll_call(). It is valid until the loop runs. */
struct unreached roll_caller_findings(const struct roll_caller *s);
void roll_caller_close(struct roll_caller *s); /* The call must precede net_client_close(). The loop frees `s`. */

#endif
