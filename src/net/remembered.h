/* The controllers that the clients of this machine saw last, for the day when none of the configured ones is left.
 *
 * They are in a file beside the key file, KEY.controllers-HASH, where HASH stands for the configured list. It has one
 * line, such as "10.0.0.4:7400,10.0.0.5:7400". The line begins with "local " if the only controller is on this machine:
 * no other one can then report its new address. A client tries the file only while no controller replies, so a new
 * cluster at the configured addresses comes first. */
#ifndef RGKV_NET_REMEMBERED_H
#define RGKV_NET_REMEMBERED_H

#include "base/addr_list.h"
#include "net/net_client.h"

struct remembered;

/* Keeps the file current, and passes it to the client when needed. `o` are the client's options, and are copied. The
 * file is a hint: if it cannot be read or written, the client has only the configured controllers. */
struct remembered *remembered_start(uv_loop_t *loop, struct net_client *client, const struct net_client_options *o);
void remembered_flush(struct remembered *r); /* Runs the loop until the file is current, or its write has failed. */
void remembered_stop(struct remembered *r);  /* Precedes net_client_close. The loop frees `r`, which may be NULL. */
/* Reads the file, and returns the number of its addresses, or 0. It may block. */
unsigned remembered_load(const char *key_file, const struct net_client_options *o,
                         char ret_addrs[MEMBERS_MAX][ADDR_BYTES_MAX]);
/* Puts addresses first in the file of the clients with the options `o`. It may block. False: the write has failed. */
bool remembered_add(const char *key_file, const struct net_client_options *o, const struct addr_list *addrs);

#endif
