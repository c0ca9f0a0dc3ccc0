/* Damaged copies in the status (ctrl/repair/damages.h). */
#ifndef RGKV_CTRL_STATUS_JUDGE_REPAIRS_H
#define RGKV_CTRL_STATUS_JUDGE_REPAIRS_H

#include "ctrl/status/status.h"

/* Adds a problem for each open damage, and a notice for each machine whose disk has had damages lately. */
void judge_repairs(struct status *s);
/* Add the remedies for a faulty copy that waits for `rgkvfs repair`, and for one that no majority can repair. */
void advise_repair(const struct status *s, const struct ctrl_group *g, struct problem *p);
void advise_unrepairable(const struct status *s, const struct ctrl_group *g, struct problem *p);
bool damage_retires(const struct status *s, uint64_t member); /* True if the member's replacement is ordered. */
void judge_bad_rows(struct status *s);                        /* A part of judge_repairs(). */
bool group_has_bad_rows(const struct status *s, const struct ctrl_group *g); /* By the fresh reports of its members. */

#endif
