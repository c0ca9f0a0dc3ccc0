/* Finds this machine among the controllers' addresses. Uses the system's interfaces and its resolver. */
#ifndef RGKV_RGKVD_SELF_H
#define RGKV_RGKVD_SELF_H

#include "rgkvd/options.h"

/* Sets a missing --listen to the one local address in --controllers. INVALID with a sentence: there is none, or there
 * are several. */
MUST_USE enum rgkv_err self_listen(struct options *o, struct buf *why);
/* If --controllers spells a new node's address differently from --listen, the node advertises that spelling, because
 * nodes compare addresses as text. */
void self_advertise(struct options *o);

#endif
