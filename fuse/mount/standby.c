#include "fuse/mount/standby.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/quote.h"
#include "fuse/host/files.h"
#include "fuse/host/instance.h"
#include "fuse/host/program.h"
#include "fuse/mount/presence.h"
#include "fuse/volume/driver.h"
#include "kv/lock/protocol.h"
#include "loop/notify.h"

#define STANDBYS_DIR "/run/rgkvfs-standby" /* The units in fuse/data name the same path. */
#define NOTIFY_US 5000000u
#define BOOT_WAIT_US_MAX 90000000u /* A unit may hold up a boot for systemd's usual time-out, but no longer. */
#define OWNER_LIVES_US (LEASE_EXPIRY_US + 2000000u) /* A dead owner would have lost the volume by then. */

static const int ending_signals[] = {SIGTERM, SIGINT, SIGHUP};

bool standby_is_meant(const struct options *o)
{
    return o->volume[0] && !o->embedded && o->wait_us > WAIT_S_DEFAULT * UINT64_C(1000000);
}

/* ---- signals: they end the process only after the standby has left the cluster's list ---- */

static volatile sig_atomic_t caught; /* A signal's number, or 0. */

static void note_signal(int number) { caught = number; }

/* A signal that is ignored, as under nohup, stays so. */
static void replace_handlers(void (*from)(int), void (*to)(int))
{
    struct sigaction action;
    ARRAY_FOR_EACH(const int, number, ending_signals, ARRAY_LEN(ending_signals))
        if (!sigaction(*number, NULL, &action) && action.sa_handler == from)
            (void)signal(*number, to);
}

static void catch_signals(void) { replace_handlers(SIG_DFL, note_signal); }

static void release_signals(void)
{
    replace_handlers(note_signal, SIG_DFL);
    if (caught)
        (void)raise(caught);
}

void standby_pause(struct mount *m, bool paused)
{
    if (paused)
        release_signals();
    else if (m->volume) /* standby_take() is running. */
        catch_signals();
}

/* ---- systemd ---- */

static bool tells_systemd(const struct mount *m)
{
    return m->options->wait_us > BOOT_WAIT_US_MAX && instance_is_this_process();
}

/* Appends the name of the unit's instance. It differs from the escaped mount point if the path has a symbolic link. A
 * standby that was upgraded in place may lack the variable. */
static const char *put_instance(const struct mount *m, struct buf *out)
{
    const char *name = getenv("RGKVFS_INSTANCE");
    if (name)
        buf_printf(out, "%s", name);
    else
        instance_put_name(m->options->mountpoint, out);
    return buf_string(out);
}

static const char *put_gate_file(const struct mount *m, struct buf *out)
{
    buf_printf(out, STANDBYS_DIR "/");
    return put_instance(m, out);
}

/* Makes the unit's gate refuse each start from now on, and starts the gate once, which fails the jobs that are already
 * waiting. */
static void close_gate(const struct mount *m)
{
    struct buf path = {0}, instance = {0}, gate = {0}, why = {0};
    buf_printf(&gate, "rgkvfs-gate@%s.target", put_instance(m, &instance));
    put_gate_file(m, &path);
    int fd = file_make_dirs(STANDBYS_DIR, 0755, &why) ? -1 : open(buf_string(&path), O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) {
        (void)fprintf(stderr, "rgkvfs: warning: %s cannot be created (%s), so jobs will wait for this standby\n",
                      buf_string(&path), strerror(errno));
    } else {
        close(fd);
        (void)PROGRAM_RUN(PROGRAM_LOUD, "systemctl", "--no-block", "start", buf_string(&gate));
    }
    buf_release(&path);
    buf_release(&instance);
    buf_release(&gate);
    buf_release(&why);
}

static void open_gate(const struct mount *m)
{
    struct buf path = {0};
    (void)unlink(put_gate_file(m, &path));
    buf_release(&path);
}

/* Renews the unit's status, and closes the gate once the owner is surely alive. */
static void tell_systemd(struct standby *s, const char *obstacle, uint64_t now_us)
{
    if (!s->notified_us || now_us - s->notified_us >= NOTIFY_US) {
        struct buf lines = {0};
        buf_printf(&lines, "STATUS=standby: waiting for the volume: ");
        quote_text(&lines, bytes_str(obstacle));
        notify_systemd(buf_string(&lines));
        buf_release(&lines);
        s->notified_us = now_us;
    }
    if (!s->has_closed_gate && now_us - s->since_us >= OWNER_LIVES_US) {
        s->has_closed_gate = true;
        close_gate(s->m);
    }
}

/* ---- the wait ---- */

void standby_leave(struct standby *s)
{
    standby_upgrade_close(&s->upgrade);
    if (!s->since_us)
        return;
    s->m->stopping = true;
    presence_announce(s->m);
    uv_run(s->m->loop, UV_RUN_NOWAIT);
}

static void take_turn(void *arg, const char *obstacle)
{
    struct standby *s = arg;
    if (caught) {
        standby_leave(s);
        release_signals();
    }
    if (!s->since_us && *obstacle) {
        s->since_us = mount_now_us(s->m);
        presence_announce(s->m);
    }
    if (s->since_us && tells_systemd(s->m))
        tell_systemd(s, obstacle, mount_now_us(s->m));
}

bool standby_take(struct standby *s, struct mount *m, struct buf *why)
{
    s->m = m;
    catch_signals();
    bool is_owned = volume_driver_take(m, take_turn, s, why);
    standby_upgrade_pause(&s->upgrade);
    if (caught)
        standby_leave(s);
    release_signals();
    if (tells_systemd(m)) {
        open_gate(m);
        notify_systemd("STATUS=");
    }
    return is_owned;
}
