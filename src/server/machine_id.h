/* The number by which a node tells the controller on which machine it runs (P93). */
#ifndef RGKV_SERVER_MACHINE_ID_H
#define RGKV_SERVER_MACHINE_ID_H

#include <stdint.h>

/* Equal for all processes that run on one kernel under the host name `host`, until that kernel reboots.
 * 0: the kernel's boot id cannot be read. */
uint64_t machine_id(const char *host);

#endif
