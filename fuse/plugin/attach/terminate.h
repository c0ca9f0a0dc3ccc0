/* Asks the containers of a volume to end, before its mount does. k3s, Nomad and Docker with live-restore leave their
 * containers running when they stop, and systemd's own SIGTERM comes only after all units have stopped. */
#ifndef RGKV_FUSE_PLUGIN_ATTACH_TERMINATE_H
#define RGKV_FUSE_PLUGIN_ATTACH_TERMINATE_H

/* Sends SIGTERM to the first process of each container that uses the source (containers.h). Many programs stop saving
 * their data at a second signal, so a process gets only one, however often and for however many volumes this is called.
 * A process is skipped while systemd is stopping its unit or its parent's unit, so the caller repeats the call. Returns
 * the number of signals sent. */
unsigned terminate_containers(const char *source);

#endif
