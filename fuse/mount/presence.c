#include "fuse/mount/presence.h"

#include <stdio.h>
#include <unistd.h>

#include "fuse/volume/driver.h"

static void put_option(struct buf *out, bool is_set, const char *option)
{
    if (is_set)
        buf_printf(out, ",%s", option);
}

/* Prints the options in force that differ from the defaults. The given ones may be outdated, and may hold paths. */
static void print_options(const struct options *o, struct buf *out)
{
    buf_printf(out, o->read_only ? "ro" : "rw");
    put_option(out, o->allow_other, "allow_other");
    put_option(out, !o->timeout_us, "hard");
    if (o->timeout_us && o->timeout_us / 1000000 != TIMEOUT_S_DEFAULT)
        buf_printf(out, ",timeout=%lu", o->timeout_us / 1000000);
    put_option(out, o->commit != COMMIT_AUTO, o->commit == COMMIT_WRITE ? "commit=write" : "commit=close");
    put_option(out, !o->acl, "noacl");
    if (!o->volume[0]) {
        put_option(out, o->locks_local, "locks=local");
        put_option(out, o->inotify_off, "inotify=off");
        put_option(out, o->cache_none || o->cache_kernel, o->cache_none ? "cache=none" : "cache=kernel");
    }
    if (o->cache_s > 0)
        buf_printf(out, ",cache=%g", o->cache_s);
    if (o->cache_bytes != CACHE_BYTES_DEFAULT)
        buf_printf(out, ",cache_size=%lu", o->cache_bytes);
    if (o->control != CONTROL_RW)
        buf_printf(out, ",ctrl=%s", options_control_name(o->control));
    put_option(out, o->poll_off, "poll=off");
    put_option(out, o->dirsync, "dirsync");
    put_option(out, o->reexport, o->nfs ? "nfs" : "reexport");
    put_option(out, o->idmap, "idmap");
}

/* wait= is in force only until the volume is taken. */
static void print_wait(const struct options *o, struct buf *out)
{
    if (o->wait_us == WAIT_FOREVER)
        buf_printf(out, "," MOUNT_OPTION_WAIT "forever");
    else
        buf_printf(out, "," MOUNT_OPTION_WAIT "%lu", o->wait_us / 1000000);
}

static void describe(void *arg, struct presence *ret_p)
{
    const struct mount *m = arg;
    const struct options *o = m->options;
    struct mount_description *d = &ret_p->mount;
    struct buf options = {0};
    (void)gethostname(ret_p->host, sizeof ret_p->host);
    ret_p->unmounted = m->stopping;
    print_options(o, &options);
    if (m->volume && !volume_driver_token(m))
        print_wait(o, &options);
    snprintf(d->options, sizeof d->options, "%s", buf_string(&options));
    buf_release(&options);
    memcpy(d->directory, o->prefix, MIN(strcspn(o->prefix, "/"), sizeof d->directory - 1));
    d->mountpoint_hash = hash64(bytes_str(o->mountpoint));
    d->volume_token = m->volume ? volume_driver_token(m) : 0;
    d->volume_lost = m->volume_loss != NULL;
}

void presence_announce(struct mount *m) { net_client_announce(m->client, describe, m); }
