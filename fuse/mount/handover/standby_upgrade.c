#include "fuse/mount/handover/standby_upgrade.h"

#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fuse/mount/handover/socket.h"
#include "fuse/mount/handover/successor.h"

#define ORDER_MS 5000 /* From the connection to the order. No program waits for a standby, so its loop may block. */
#define TRIAL_MS 10000u

static void answer(int connection, enum upgrade_outcome outcome, const char *sentence)
{
    upgrade_socket_reply(connection, (char)outcome, sentence);
    close(connection);
}

/* Returns only if the standby goes on with this program. */
static enum upgrade_outcome carry_out(struct standby_upgrade *u, struct buf *why)
{
    char order[UPGRADE_ORDER_BYTES] = "";
    struct saved_state saved;
    (void)poll(&(struct pollfd){.fd = u->connection, .events = POLLIN}, 1, ORDER_MS);
    (void)recv(u->connection, order, sizeof order - 1, MSG_DONTWAIT);
    enum upgrade_outcome outcome = upgrade_order_judge(u->connection, order, u->own_path, why);
    if (outcome != UPGRADE_DONE)
        return outcome;
    u->hooks.pause(u->m, true);
    if (saver_run(u->hooks.save, u->m, &saved, why))
        successor_run(order + 1, u->hooks.argv, &saved, TRIAL_MS, why);
    saved_state_release(&saved);
    u->hooks.pause(u->m, false);
    return UPGRADE_REFUSED;
}

static void on_connection(uv_poll_t *poll, int status, int events)
{
    struct standby_upgrade *u = poll->data;
    struct buf why = {0}, sentence = {0};
    u->connection = accept4(u->listener, NULL, NULL, SOCK_CLOEXEC);
    if (u->connection < 0)
        return;
    enum upgrade_outcome outcome = carry_out(u, &why);
    upgrade_put_sentence(outcome, buf_string(&why), &sentence);
    answer(u->connection, outcome, buf_string(&sentence));
    buf_release(&why);
    buf_release(&sentence);
}

static bool make_socket(struct standby_upgrade *u, const struct mount *m)
{
    u->id = hash64_seeded(bytes_of(&m->started_ns, sizeof m->started_ns), (uint64_t)getpid()) | 1;
    u->dir = upgrade_socket_dir(m->uid, true);
    u->listener = u->dir < 0 ? -1 : standby_socket_listen(u->dir, u->id, m->options->mountpoint);
    if (u->listener >= 0)
        return true;
    (void)fprintf(stderr, "rgkvfs: warning: no upgrade is possible before the volume is mounted: %s\n",
                  strerror(errno));
    if (u->dir >= 0)
        close(u->dir);
    return false;
}

void standby_upgrade_listen(struct standby_upgrade *u, struct mount *m, const struct handover_hooks *hooks)
{
    char done[160];
    if (u->id) {
        (void)snprintf(done, sizeof done, "upgraded from %s to %s, as a standby", u->old_version, PACKAGE_VERSION);
        answer(u->connection, UPGRADE_DONE, done);
    } else if (!make_socket(u, m)) {
        return;
    }
    u->m = m;
    u->hooks = *hooks;
    (void)!readlink("/proc/self/exe", u->own_path, sizeof u->own_path - 1);
    uv_poll_init(m->loop, &u->poll, u->listener);
    u->poll.data = u;
    uv_poll_start(&u->poll, UV_READABLE, on_connection);
}

void standby_upgrade_archive(struct archive *a, struct standby_upgrade *u)
{
    ARCHIVE_NUMBER(a, 1, u->id);
    archive_descriptor(a, 2, &u->dir);
    archive_descriptor(a, 3, &u->listener);
    archive_descriptor(a, 4, &u->connection);
    successor_release_archive(a, 5, u->old_version, sizeof u->old_version);
}

void standby_upgrade_pause(struct standby_upgrade *u)
{
    if (u->m)
        uv_poll_stop(&u->poll);
}

void standby_upgrade_close(struct standby_upgrade *u)
{
    if (!u->m)
        return;
    standby_socket_remove(u->dir, u->id);
    for (int connection; (connection = accept4(u->listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;)
        answer(connection, UPGRADE_SKIPPED, "it is no standby any more");
    uv_close((uv_handle_t *)&u->poll, NULL);
    close(u->listener);
    close(u->dir);
    u->m = NULL;
}
