/* Machines whose address has changed. */
#ifndef RGKV_CTRL_STATUS_JUDGE_ADDRESSES_H
#define RGKV_CTRL_STATUS_JUDGE_ADDRESSES_H

#include "ctrl/status/status.h"

/* Replaces the problems of the judges before it, to which such a machine looks lost or firewalled. */
void judge_addresses(struct status *s);
/* Appends the command, without a newline, after which the service of the node at `addr` finds its address itself. */
void address_print_command(const char *addr, struct buf *out);

#endif
