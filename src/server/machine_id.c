/* Clones of a machine share the host name and /etc/machine-id, but differ in the kernel's boot id. Containers share
 * the boot id, but differ in the host name. So the id of a machine combines the boot id and the host name. */
#include "server/machine_id.h"

#include "base/bytes.h"
#include "loop/boot_id.h"

uint64_t machine_id(const char *host)
{
    uint64_t boot = boot_id_hash();
    return boot ? hash64_seeded(bytes_str(host), boot) | 1 : 0;
}
