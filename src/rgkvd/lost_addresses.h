/* Addresses that the node has left because they vanished from its machine. The node returns to one that reappears
 * (self.h). The list is in the data directory, because a machine may boot while its network switch is off. */
#ifndef RGKV_RGKVD_LOST_ADDRESSES_H
#define RGKV_RGKVD_LOST_ADDRESSES_H

#include "store/vfs.h"

#define LOST_ADDRESSES_MAX 8u

struct lost_addresses { /* {0} is empty. */
    unsigned n;
    char addrs[LOST_ADDRESSES_MAX][ADDR_BYTES_MAX]; /* One entry for each loss, the oldest first. */
};

void lost_addresses_add(struct lost_addresses *l, const char *addr); /* A full list forgets its oldest entry. */
void lost_addresses_forget(struct lost_addresses *l, const char *addr);
unsigned lost_addresses_count(const struct lost_addresses *l, const char *addr); /* How often it was lost. */
/* The seconds for which an address must be back before a running node returns to it. Each loss doubles that time, so
 * that a loose cable does not keep the node moving. 0: the address is not in the list. */
unsigned lost_addresses_hold_s(const struct lost_addresses *l, const char *addr);

/* `dir` is the data directory. A file that is missing or unreadable gives an empty list. */
void lost_addresses_load(struct vfs *v, const char *dir, struct lost_addresses *ret_l);
/* NO_SPACE or IO, with a sentence. */
MUST_USE enum rgkv_err lost_addresses_save(struct vfs *v, const char *dir, const struct lost_addresses *l,
                                           struct buf *why);

#endif
