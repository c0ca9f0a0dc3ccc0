#include "fuse/command_mount.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"

/* Decodes the octal escapes of /proc/self/mountinfo. */
static void unescape(char *path)
{
    char *to = path;
    for (const char *at = path; *at; at++)
        if (*at == '\\' && at[1] && at[2] && at[3]) {
            *to++ = (char)((at[1] - '0') << 6 | (at[2] - '0') << 3 | (at[3] - '0'));
            at += 3;
        } else {
            *to++ = *at;
        }
    *to = '\0';
}

static bool below(const char *path, const char *mountpoint)
{
    size_t len = strlen(mountpoint);
    return !strncmp(path, mountpoint, len) && (!path[len] || path[len] == '/');
}

bool command_mount_find(char ret_path[PATH_MAX], struct buf *why)
{
    char *line = NULL, here[PATH_MAX] = "", path[PATH_MAX];
    struct buf all = {0};
    size_t room = 0;
    unsigned n = 0;
    bool inside = false;
    FILE *f = fopen("/proc/self/mountinfo", "re");
    if (!getcwd(here, sizeof here))
        here[0] = '\0';
    while (f && !inside && getline(&line, &room, f) > 0) {
        if (!strstr(line, " - fuse.rgkvfs ") || sscanf(line, "%*d %*d %*s %*s %4095s", path) != 1)
            continue;
        unescape(path);
        buf_printf(&all, "%s", n++ ? ", " : "");
        quote_name(&all, bytes_str(path));
        inside = below(here, path);
        memcpy(ret_path, path, strlen(path) + 1);
    }
    if (f)
        fclose(f);
    free(line);
    if (!n)
        buf_printf(why, "there is no rgkvfs mount: make one with rgkvfs HOST:PORT,... MOUNTPOINT");
    else if (n > 1 && !inside)
        buf_printf(why, "there are several mounts: write the mount point behind the command (%s)", buf_string(&all));
    buf_release(&all);
    return n == 1 || inside;
}

int command_mount_check(const char *path, struct buf *why)
{
    struct buf control = {0};
    buf_printf(&control, "%s/.ctrl/version", path);
    int number = access(buf_string(&control), F_OK) ? errno : 0;
    buf_release(&control);
    if (!number)
        return 0;
    quote_name(why, bytes_str(path));
    if (number == ENOTCONN)
        buf_printf(why, " is a mount whose process has ended: run rgkvfs umount, and mount it again");
    else if (number == EACCES)
        buf_printf(why, " is not accessible: a mount without -o allow_other serves only the user who made it");
    else
        buf_printf(why, " is not an rgkvfs mount");
    return number;
}
