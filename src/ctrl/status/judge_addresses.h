/* Machines whose address has changed. */
#ifndef RGKV_CTRL_STATUS_JUDGE_ADDRESSES_H
#define RGKV_CTRL_STATUS_JUDGE_ADDRESSES_H

#include "ctrl/status/status.h"

/* Runs after the other judges. To them such a machine looks lost or firewalled, and this one replaces those problems. */
void judge_addresses(struct status *s);
/* Appends the command, without a newline, after which the service of the node at `addr` finds its address itself. */
void address_print_command(const char *addr, struct buf *out);

#endif
