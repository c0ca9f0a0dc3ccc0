#include "net/page_file.h"

#include <fcntl.h>
#include <unistd.h>

#include "net/addr.h"

/* Returns 0 or an errno. The caller must zero `line`. */
static int read_line(char line[static ADDR_BYTES_MAX])
{
    int fd = open(PAGE_FILE, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int number = read(fd, line, ADDR_BYTES_MAX - 1) < 0 ? errno : 0;
    close(fd);
    line[strcspn(line, "\r\n")] = 0;
    return number;
}

/* A host name is refused, because resolving it would block the node's loop. */
enum rgkv_err page_file_read(char ret_addr[static ADDR_BYTES_MAX], struct buf *why)
{
    char line[ADDR_BYTES_MAX] = "";
    struct addr_parts parts;
    struct sockaddr_storage sa;
    int number = read_line(line);
    if (number && number != ENOENT)
        return FAILURE(why, RGKV_IO, PAGE_FILE " cannot be read: %s", strerror(number));
    if (line[0] && (addr_split(line, &parts) || addr_numeric(&parts, &sa)))
        return FAILURE(why, RGKV_DAMAGED, PAGE_FILE " has no numeric HOST:PORT: run rgkvfs page on, or page off");
    memcpy(ret_addr, line, ADDR_BYTES_MAX);
    return RGKV_OK;
}
