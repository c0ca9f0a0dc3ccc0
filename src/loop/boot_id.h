/* The kernel's random id of this boot: see random(4). */
#ifndef RGKV_LOOP_BOOT_ID_H
#define RGKV_LOOP_BOOT_ID_H

#include <stdint.h>

uint64_t boot_id_hash(void); /* 0: the id cannot be read. */
/* The same for the id outside the sandbox, which rgkvd.service passes in $RGKVD_BOOT_ID. A container has an id of its
 * own, which the service's new /proc may hide. 0: the variable is missing or malformed. */
uint64_t boot_id_hash_outside_sandbox(void);

#endif
