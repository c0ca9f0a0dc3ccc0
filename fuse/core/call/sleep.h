/* Calls that pause before they ask the cluster again. */
#ifndef RGKV_FUSE_SLEEP_H
#define RGKV_FUSE_SLEEP_H

#include "fuse/core/call/call.h"

/* `then` gets OK after `ms` milliseconds, or CANCELLED if the call is interrupted first. */
void call_sleep(struct call *c, uint64_t ms, call_then *then);

#endif
