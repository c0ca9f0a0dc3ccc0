/* Ends the mount of a volume after its last user on this machine. Names must be valid.
 *
 * Container engines report each user, but the count goes wrong when an engine is killed, or when the plug-in is down at
 * an Unmount. So a counted user keeps a mount only for a minute, which bridges the start of a container. While the
 * user's engine runs, each access to the volume renews that minute. After it, the kernel is asked whether the mount is
 * unused (unused.h). That test takes the mount point away for an instant, in which Podman could not restart a
 * container. So the test is skipped while a mount table shows a use (containers.h). */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_RELEASE_H
#define RGKV_FUSE_PLUGIN_ATTACH_RELEASE_H

/* Undoes an attach_volume(). It returns within seconds, and cannot fail: release_unused() does later what is left. */
void release_user(const char *name, const char *id);
/* If the volume is unmounted, waits some seconds for its supervisor to end, and then withdraws its share (shares.h). */
void release_settle(const char *name);
/* For all volumes: clears up after dead supervisors, and releases what no container uses. Call it every few seconds. */
void release_unused(void);

#endif
