/* The kernel's random id of this boot: see random(4). */
#ifndef RGKV_LOOP_BOOT_ID_H
#define RGKV_LOOP_BOOT_ID_H

#include <stdint.h>

uint64_t boot_id_hash(void); /* 0: the id cannot be read. */

#endif
