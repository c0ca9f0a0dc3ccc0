/* Clones of a machine share the host name and /etc/machine-id, but differ in the kernel's boot id. Containers share
 * the boot id, but differ in the host name. So the id of a machine combines the boot id and the host name. */
#include "server/machine_id.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/bytes.h"

#define BOOT_ID_PATH "/proc/sys/kernel/random/boot_id" /* See random(4). */
#define BOOT_ID_BYTES 36

uint64_t machine_id(const char *host)
{
    char boot_id[BOOT_ID_BYTES];
    int fd = open(BOOT_ID_PATH, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t len = read(fd, boot_id, sizeof(boot_id));
    close(fd);
    if (len != BOOT_ID_BYTES)
        return 0;
    return hash64_seeded(bytes_str(host), hash64(bytes_of(boot_id, sizeof(boot_id)))) | 1;
}
