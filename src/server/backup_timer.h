/* Nodes report an enabled backup timer, since the cluster would never hear of runs that fail before a backup begins. */
#ifndef RGKV_SERVER_BACKUP_TIMER_H
#define RGKV_SERVER_BACKUP_TIMER_H

#include <sys/stat.h>

/* True if this machine has the link that `systemctl enable rgkvfs-backup.timer` makes, and the unit exists. */
static inline bool backup_timer_is_enabled(void)
{
    struct stat st;
    return !stat("/etc/systemd/system/timers.target.wants/rgkvfs-backup.timer", &st);
}

#endif
