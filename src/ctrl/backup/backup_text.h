/* The control file `backup`, as rgkvfs-ctrl(5) describes it. Pure. */
#ifndef RGKV_CTRL_BACKUP_TEXT_H
#define RGKV_CTRL_BACKUP_TEXT_H

#include "ctrl/backup/backup.h"

/* Parses "begin RUN HOST [PERIOD]", "renew RUN", "end RUN STATUS", "off", "begin-now RUN HOST [PERIOD]",
 * "rehearsed TIME" or "restored CLUSTER". Both functions fail with INVALID or RANGE, and a sentence in `why`. */
MUST_USE enum rgkv_err backup_parse(struct bytes text, struct backup_command *ret_k, struct buf *why);
MUST_USE enum rgkv_err backup_parse_period(struct bytes word, uint32_t *ret_period_s, struct buf *why);
void backup_print_command(const struct backup_command *k, struct buf *out); /* One line, which backup_parse() takes. */

void backup_print(const struct backup_record *r, uint64_t wall_s, struct buf *out);
const char *backup_fault_word(enum backup_fault fault); /* Programs read the words, so these never change. */

#endif
