#include "loop/boot_id.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/bytes.h"

#define BOOT_ID_BYTES 36

uint64_t boot_id_hash(void)
{
    char id[BOOT_ID_BYTES];
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t len = read(fd, id, sizeof(id));
    close(fd);
    return len == sizeof(id) ? hash64(bytes_of(id, sizeof(id))) : 0;
}

uint64_t boot_id_hash_outside_sandbox(void)
{
    const char *id = getenv("RGKVD_BOOT_ID");
    return id && strlen(id) == BOOT_ID_BYTES ? hash64(bytes_str(id)) : 0;
}
