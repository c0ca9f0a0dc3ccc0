/* Keeps loopback addresses out of a cluster of real machines, where each machine would take such an address for itself.
 *
 * The controller's leader checks a command before it logs it. The state machine must not: replicas of older releases
 * apply the same log, and they accept every address. */
#ifndef RGKV_CTRL_LOOPBACK_H
#define RGKV_CTRL_LOOPBACK_H

#include "ctrl/ctrl.h"

/* Returns the first loopback or wildcard address that a join or a new member would add to the cluster, or NULL.
 * A cluster with a controller at a loopback address runs on one machine, and accepts all addresses. */
const char *ctrl_stray_loopback(const struct ctrl_view *v, const struct ctrl_command *k);

#endif
