#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fuse/cli/admin/recover.h"
#include "fuse/cli/setup/host.h"
#include "fuse/host/program.h"
#include "fuse/mount/embedded.h"

bool recover_ask(const char *question, struct buf *answer)
{
    if (!isatty(STDIN_FILENO))
        return false;
    fflush(stdout);
    fputs(question, stderr);
    for (int c; (c = getchar()) != EOF && c != '\n';)
        buf_put_u8(answer, (uint8_t)c);
    return answer->len;
}

bool recover_is_confirmed(const struct invocation *in)
{
    struct buf answer = {0};
    bool yes =
        in->yes || (recover_ask("\nTo continue now, enter yes: ", &answer) && !strcmp(buf_string(&answer), "yes"));
    if (!yes)
        printf("\nNothing was changed. To continue, run this command with --yes.\n");
    buf_release(&answer);
    return yes;
}

bool recover_is_service_dir(const char *dir)
{
    struct stat named, service;
    return !stat(dir, &named) && !stat(host_data_dir(), &service) && named.st_dev == service.st_dev &&
           named.st_ino == service.st_ino;
}

/* Runs `rgkvd --salvage`, first for its report. Returns false if it refuses, or if the user does. */
static bool salvage(const struct invocation *in, const char *data)
{
    char rgkvd[PATH_MAX];
    program_find("rgkvd", rgkvd);
    fflush(stdout);
    if (!in->yes && (!PROGRAM_RUN(PROGRAM_LOUD, rgkvd, "--data", data, "--salvage") || !isatty(STDIN_FILENO) ||
                     !recover_is_confirmed(in)))
        return false;
    return PROGRAM_RUN(PROGRAM_LOUD, rgkvd, "--data", data, "--salvage", "--yes");
}

/* A service whose node exits at each start keeps locking the directory, so it is stopped meanwhile. */
int recover_local(const struct invocation *in, const char *dir)
{
    struct buf data = {0};
    buf_printf(&data, "%s%s", dir, file_exists(dir, "node/manifest") ? "/node" : "");
    const bool is_service = recover_is_service_dir(dir) && program_has_systemd() &&
                            PROGRAM_RUN(PROGRAM_QUIET, "systemctl", "stop", "rgkvd");
    const bool is_private_store = file_exists(buf_string(&data), "../port");
    if (is_private_store)
        embedded_agree_to_upgrade(buf_string(&data));
    bool ok = salvage(in, buf_string(&data));
    if (is_service && PROGRAM_RUN(PROGRAM_LOUD, "systemctl", "start", "--no-block", "rgkvd") && ok)
        printf("The service rgkvd was started.\n");
    else if (ok && is_private_store)
        printf("The node of a private store starts when you mount the store.\n");
    buf_release(&data);
    return ok ? COMMAND_OK : COMMAND_REFUSED;
}
