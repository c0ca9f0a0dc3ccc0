/* Which groups cannot commit, and the remedies for unreachable machines and for such groups. Pure. */
#ifndef RGKV_CTRL_STATUS_OUTAGE_ADVICE_H
#define RGKV_CTRL_STATUS_OUTAGE_ADVICE_H

#include "ctrl/status/remedy.h"

#define REBOOT_US (UINT64_C(300) * 1000000) /* For this long, an unreachable machine may only be rebooting. */

/* ---- single remedies, which the roll call uses too ---- */

void advise_reboot_wait(struct problem *p);
void advise_election_wait(struct problem *p);
void advise_start(struct problem *p, const char *addr);
void advise_network(struct problem *p, const char *addr); /* `addr` gives the port. */
void advise_free_space(struct problem *p, const char *addr);
void advise_disk_check(struct problem *p, const char *addr);
void lost_list_add(struct buf *lost, const char *addr);    /* Adds to the argument of --lost, unless it has `addr`. */
void advise_recover(struct problem *p, struct bytes lost); /* Also names the way to copy files without a quorum. */
void advise_backup(struct problem *p);

/* ---- with the plan of the controller's leader ---- */

/* True if the member is a voter whose disk is too full to store any log entry. */
bool member_awaits_space(const struct status *s, const struct status_group *g, const struct ctrl_member *m);
/* True if the group is known to be unable to commit: it has no leader, or too few of its voters store. */
bool group_is_stuck(const struct status *s, const struct status_group *g);
/* Each returns a stuck group that a command would need, or NULL. Every command needs the controller. */
const struct status_group *stuck_for_group(const struct status *s, uint64_t gid);
const struct status_group *stuck_for_machine(const struct status *s, uint64_t node);
const struct status_group *stuck_for_files(const struct status *s);
/* Appends a line for each group that can replace the lost machine now. */
void machine_print_replacements(const struct status *s, const struct status_machine *m, struct buf *out);

/* Adds the remedies that bring back the group's unreachable members, if it has any. */
void advise_absent_members(const struct status *s, const struct ctrl_group *g, struct problem *p);
/* Adds all remedies for a stuck group, from waiting to giving it up. */
void advise_outage(const struct status *s, const struct status_group *g, struct problem *p);
/* True if a problem with the remedies of advise_outage() stands for this stuck group. Call it after judge_disks(). */
bool outage_is_reported(const struct status *s, const struct status_group *g);
/* Adds the remedies for a problem that has to wait for the stuck group `g`. */
void advise_blocked(const struct status *s, const struct status_group *g, struct problem *p);
/* A group that has a leader may be stuck while only its members have problems. This adds `recover` to the last of
 * those problems, after all safe remedies. Call it after all judges. */
void advise_unreported_outages(struct status *s);

#endif
