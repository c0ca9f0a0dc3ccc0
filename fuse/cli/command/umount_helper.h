/* umount(8) calls this program for every rgkvfs mount, as `umount.fuse.rgkvfs MOUNTPOINT [-flnrv] [-N NAMESPACE]`.
 * The helper leaves the unmounting to `umount -i`. For a volume it waits until the changes are stored
 * (handover/unmount.h). It sends no request to the file system. */
#ifndef RGKV_FUSE_COMMAND_UMOUNT_HELPER_H
#define RGKV_FUSE_COMMAND_UMOUNT_HELPER_H

bool umount_helper_is(const char *program);
int umount_helper_run(int argc, char **argv); /* Returns an exit code of umount(8). */

#endif
