/* Ends the mount of a volume after its last user on this machine. Names must be valid.
 *
 * The engines count their users, but lose the count when they are killed, or when the plug-in is down at an Unmount.
 * So the mount tables have the last word (containers.h): a mount that a container has is never released, and one that
 * no container has is released after a minute despite its users. That time bridges the start of a container. */
#ifndef RGKV_FUSE_PLUGIN_RELEASE_H
#define RGKV_FUSE_PLUGIN_RELEASE_H

/* Undoes an attach_volume(). It returns within seconds, and cannot fail: release_unused() does later what is left. */
void release_user(const char *name, const char *id);
/* Waits some seconds for the end of a mount without users, and withdraws the share of one that has ended. */
void release_settle(const char *name);
/* For all volumes: clears up after dead supervisors, and releases what no container uses. Call it every few seconds. */
void release_unused(void);

#endif
