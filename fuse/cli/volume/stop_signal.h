/* Lets a long verb stop cleanly after SIGINT, SIGTERM or SIGHUP. */
#ifndef RGKV_FUSE_CLI_VOLUME_STOP_SIGNAL_H
#define RGKV_FUSE_CLI_VOLUME_STOP_SIGNAL_H

#include <signal.h>

/* A signal sets the returned flag, and the same signal again ends the command. An ignored signal stays ignored. */
const volatile sig_atomic_t *stop_signal_catch(void);

#endif
