/* Chooses the node's address. Uses the system's interfaces and its resolver, and may block. */
#ifndef RGKV_RGKVD_SELF_H
#define RGKV_RGKVD_SELF_H

#include "rgkvd/lost_addresses.h"
#include "rgkvd/options.h"
#include "wire/msg.h"

/* Completes o->listen and o->advertise. Unless --listen names an address, the first of these counts:
 *
 *     the one local address in --controllers
 *     a lost address that is back, if the machine's routes prefer it for reaching a controller
 *     the address that the node had last, if the machine still has it
 *     the address that leads to the controllers; a new node needs `--listen auto` for this
 *
 * INVALID with a sentence: there is none, or there are several. */
MUST_USE enum rgkv_err self_find(struct options *o, const struct manifest *m, const struct lost_addresses *lost,
                                 struct buf *why);
/* Records a start with the options `used`, which self_find() has made of `given`. The manifest's address joins the list
 * if the machine has lost it. An address that the user has chosen empties the list. True if the list has changed. */
bool self_note_start(const struct options *given, const struct options *used, const struct manifest *m,
                     struct lost_addresses *lost);
const char *self_addr(const struct options *o); /* The address by which the others know the node. */
/* True if the options before self_find() leave the choice of the address to the node. */
bool self_is_automatic(const struct options *given);
/* Appends the sentence for a node whose machine has lost `addr`. `given` are the options before self_find(). */
void self_print_gone(const struct options *given, const char *addr, struct buf *why);

#endif
