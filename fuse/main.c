/* rgkvfs: the mount. What the folders are for: README.md. In mount/:
 *
 *   config.c     the files in /etc/default              daemon.c     going to the background
 *   embedded.c   the node of a mount without one        contact.c    the first contact
 *   invited.c    an invite is exchanged at the start    reinvited.c  and later
 *   session.c    the kernel's descriptor on the loop, mounting, unmounting
 *   remount.c    mount -o remount                       standby.c    the long wait for a volume
 *   store_choice.c  the cluster or a private store, for a mount without controllers */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "ctrl/status/remedy.h"
#include "ctrl/text/text.h"
#include "fuse/cli/command/command.h"
#include "fuse/cli/command/umount_helper.h"
#include "fuse/core/extents/extent_process.h"
#include "fuse/core/extents/extent_reader.h"
#include "fuse/mount/boot.h"
#include "fuse/mount/config.h"
#include "fuse/mount/contact.h"
#include "fuse/virtual/control/control.h"
#include "fuse/mount/daemon.h"
#include "fuse/mount/embedded_watch.h"
#include "fuse/virtual/control/events.h"
#include "fuse/virtual/control/health.h"
#include "fuse/core/call/interrupt.h"
#include "fuse/mount/handover/handover.h"
#include "fuse/mount/handover/state.h"
#include "fuse/mount/handover/successor.h"
#include "fuse/mount/handover/unmount.h"
#include "fuse/shared/inotify/inotify.h"
#include "fuse/mount/invited.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/lock/driver.h"
#include "fuse/core/call/notifier.h"
#include "fuse/shared/owner/driver.h"
#include "fuse/host/mountpoint.h"
#include "fuse/host/private_store.h"
#include "fuse/host/stale.h"
#include "fuse/host/unit_scope.h"
#include "fuse/core/call/root.h"
#include "fuse/shared/open/held.h"
#include "fuse/shared/open/state.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/replaced.h"
#include "fuse/mount/new_volume.h"
#include "fuse/mount/reinvited.h"
#include "fuse/mount/remount.h"
#include "fuse/mount/session.h"
#include "fuse/mount/snapshot_mount.h"
#include "fuse/mount/standby.h"
#include "fuse/mount/store_choice.h"
#include "fuse/mount/route/virtual_trees.h"
#include "fuse/volume/driver.h"
#include "loop/clock.h"
#include "loop/io_flusher.h"
#include "loop/standard_streams.h"
#include "net/remembered.h"

#define FIRST_WORD_US 5000000u /* a terminal is not silent for longer */

struct program {
    struct options options;
    struct config config;
    struct daemon daemon;
    struct embedded embedded;
    struct embedded_watch embedded_watch;
    struct invited invited;
    struct reinvited reinvited;
    struct remembered *remembered; /* It lives as long as the mount's client. NULL for a stale copy. */
    struct handover *handover;
    struct standby standby;
    bool resumes_standby;          /* An upgrade has started this program in place of a standby. */
    struct unmount_listener *unmount; /* Only of a volume. */
    int exit_status;
    char **argv;                   /* the next program gets it, too */
    bool taking_over;
    uv_loop_t loop;
    struct mount mount;
    struct shared_mount shared;
    uv_signal_t signals[3];
};

_Noreturn static void fail(struct program *p, int code, struct buf *why)
{
    buf_put_u8(why, 0);
    standby_leave(&p->standby);
    if (p->mount.volume)
        volume_driver_give_back(&p->mount);
    embedded_stop(&p->embedded);
    daemon_fail(&p->daemon, code, (const char *)why->data);
}

static void parse(struct program *p, int argc, char **argv)
{
    struct buf why = {0};
    if (config_parse_options(&p->config, argc, argv, &p->options, &why)) {
        command_meant(argc, argv, &why);
        if (why.data[why.len - 1] != '?') /* A suggestion is the better advice. */
            buf_printf(&why, "; see rgkvfs help options");
        fail(p, EXIT_USAGE, &why);
    }
    buf_release(&why);
    p->argv = p->config.argv; /* An upgrade in place keeps the options, even if the files have changed. */
    if (p->options.help)
        command_print_usage();
    else if (p->options.version)
        printf("rgkvfs %s\n", PACKAGE_VERSION);
    else
        return;
    exit(0);
}

/* The daemon changes to the root directory, so names must not depend on where we are. A dead mount has no real path. */
static void make_absolute(char name[OPTION_BYTES_MAX])
{
    char *path = *name ? realpath(name, NULL) : NULL;
    if (path && strlen(path) < OPTION_BYTES_MAX)
        memcpy(name, path, strlen(path) + 1);
    free(path);
}

static void check_mountpoint(struct program *p)
{
    struct buf why = {0};
    if (mountpoint_check(&p->options, &why))
        fail(p, EXIT_MOUNT, &why);
    make_absolute(p->options.mountpoint);
    make_absolute(p->options.key);
}

/* Checks the unit's scope, and chooses the cluster or a private store. The unit does not retry after EXIT_USAGE. */
static void choose_store(struct program *p)
{
    struct buf why = {0};
    enum rgkv_err err = unit_scope_check(&p->config, &p->options, &why);
    if (!err && p->options.embedded)
        err = store_choose(&p->config, &p->options, &why);
    if (err)
        fail(p, err == RGKV_INVALID ? EXIT_USAGE : EXIT_MOUNT, &why);
    if (!p->options.embedded)
        private_store_ward_off(&p->config, &p->options);
    unit_scope_record(&p->options);
}

static void start_embedded(struct program *p)
{
    struct buf why = {0};
    if (p->options.n_controllers)
        return;
    enum rgkv_err err = embedded_start(&p->options, &p->embedded, &why);
    if (err == RGKV_CONFLICT && p->options.snapshot[0] && embedded_borrow(&p->options)) { /* It has nothing to lose. */
        buf_release(&why);
        return;
    }
    if (err)
        fail(p, EXIT_MOUNT, &why);
    memcpy(p->options.controllers[0], p->embedded.addr, ADDR_BYTES_MAX);
    p->options.n_controllers = 1;
}

static void start_stale(struct program *p)
{
    struct options *o = &p->options;
    struct buf why = {0};
    struct target t;
    if (stale_start(o->data_dir, o->key, &t, &why))
        fail(p, EXIT_MOUNT, &why);
    memcpy(o->controllers, t.addrs, sizeof t.addrs);
    o->n_controllers = t.n;
    memcpy(o->key, t.key, sizeof t.key);
    make_absolute(o->key);
}

static uint64_t patience_us(const struct program *p) { return p->options.timeout_us ? p->options.timeout_us : TIMEOUT_S_DEFAULT * 1000000u; }

/* A mount that the system makes at its start and can do without: the others may start later, and nobody would mount it again. */
static bool waits_for_cluster(const struct options *o)
{
    return !o->remount && options_choice(o, "_netdev", NULL) > 0 && options_choice(o, "nofail", NULL) > 0;
}

/* True if the embedded node runs, but does not serve yet. After a recovery, its start takes four seconds. */
static bool embedded_is_slow(struct program *p, enum rgkv_err err)
{
    return (err == RGKV_UNREACHABLE || err == RGKV_MOVING) && p->options.embedded && !embedded_ended(&p->embedded);
}

static enum rgkv_err first_contact(struct program *p, struct buf *why)
{
    const struct options *o = &p->options;
    uint64_t timeout_us = patience_us(p);
    boot_await_cluster(&p->loop, p->mount.client, o);
    enum rgkv_err err = contact(&p->loop, p->mount.client, &p->embedded, MIN(timeout_us, FIRST_WORD_US), &p->mount.nshards, why);
    if (err == RGKV_UNREACHABLE && !p->options.embedded && (waits_for_cluster(o) || p->resumes_standby)) {
        fprintf(stderr, "rgkvfs: %.*s; still trying, %s\n", (int)why->len, (const char *)why->data,
                p->resumes_standby ? "as a standby" : "because of the options nofail and _netdev");
        while (err == RGKV_UNREACHABLE)
            err = contact(&p->loop, p->mount.client, &p->embedded, timeout_us, &p->mount.nshards, why);
    } else if (err == RGKV_UNREACHABLE && timeout_us > FIRST_WORD_US && !p->options.embedded) {
        fprintf(stderr, "rgkvfs: %.*s; trying for %llu s\n", (int)why->len, (const char *)why->data, (unsigned long long)(timeout_us / 1000000u));
        err = contact(&p->loop, p->mount.client, &p->embedded, timeout_us - FIRST_WORD_US, &p->mount.nshards, why);
    } else if (embedded_is_slow(p, err) && timeout_us > FIRST_WORD_US) {
        err = contact(&p->loop, p->mount.client, &p->embedded, timeout_us - FIRST_WORD_US, &p->mount.nshards, why);
    }
    if (embedded_is_slow(p, err)) {
        buf_printf(why, ". The log of the embedded node ends with: ");
        embedded_last_words(&p->embedded, why);
    }
    return err;
}

static const char *named_key(const struct program *p)
{
    return p->options.key[0] || !strcmp(p->invited.path, p->embedded.key) ? p->invited.path : NULL;
}

static enum rgkv_err new_client(struct program *p)
{
    struct net_client_options o = {.n_controllers = p->options.n_controllers, .key = named_key(p)};
    o.key_optional = !p->options.key[0] && access(p->invited.path, F_OK); /* A new store makes its key only now. */
    o.locks_local = p->options.locks_local;
    memcpy(o.controllers, p->options.controllers, sizeof o.controllers);
    enum rgkv_err err = net_client_new(&p->loop, &o, &p->mount.client);
    if (!err && !p->options.stale)
        p->remembered = remembered_start(&p->loop, p->mount.client, &o);
    return err;
}

static enum rgkv_err reach(struct program *p, struct buf *why)
{
    enum rgkv_err err = new_client(p);
    return err ? err : first_contact(p, why);
}

static void note_left(void *left) { *(bool *)left = true; }

static void leave(struct program *p)
{
    bool left = false;
    remembered_stop(p->remembered);
    net_client_close(p->mount.client, note_left, &left);
    while (!left)
        uv_run(&p->loop, UV_RUN_ONCE);
}

static enum rgkv_err reach_anew(struct program *p, struct buf *why)
{
    if (!invited_finish(&p->invited))
        return FAILURE(why, RGKV_IO, "%s cannot be written: %s", p->invited.path, strerror(errno));
    leave(p);
    buf_clear(why);
    return reach(p, why);
}

static enum rgkv_err reach_as_invited(struct program *p, struct buf *why)
{
    uint8_t public_half[ED25519_BYTES];
    enum rgkv_err err = reach(p, why);
    if (!p->invited.once)
        return err;
    if (err == RGKV_NOT_PERMITTED && !access(p->invited.fresh, F_OK))
        return reach_anew(p, why); /* a mount was killed just after the exchange */
    if (!err)
        err = invited_prepare(&p->invited, public_half, why);
    if (!err)
        err = contact_exchange(&p->loop, p->mount.client, public_half, patience_us(p), why);
    return err ? err : reach_anew(p, why);
}

static void connect_cluster(struct program *p)
{
    struct buf why = {0};
    invited_begin(&p->invited, &p->options, &p->embedded);
    enum rgkv_err err = reach_as_invited(p, &why);
    /* Nodes refuse an invite once it is exchanged, which may be before the reply has left. A second attempt then finds
     * the new key. */
    bool refused = err && p->mount.client && net_client_trouble(p->mount.client);
    if (refused && p->invited.once && !access(p->invited.fresh, F_OK)) {
        leave(p);
        buf_clear(&why);
        err = reach_as_invited(p, &why);
    }
    if (!err && p->mount.nshards) {
        buf_release(&why);
        return;
    }
    struct buf sentence = {0};
    buf_printf(&sentence, "%.*s", (int)why.len, why.len ? (const char *)why.data : "");
    if (!why.len)
        buf_printf(&sentence, "%s", rgkv_err_sentence(err));
    if (err == RGKV_UNREACHABLE && !p->options.embedded && !net_client_trouble(p->mount.client) &&
        !client_is_below_floor(net_client_engine(p->mount.client)))
        buf_printf(&sentence, ": a majority of them must run rgkvd, and this machine must reach them; "
                              "a new cluster needs all of them");
    fail(p, EXIT_MOUNT, &sentence);
}

static void find_snapshot(struct program *p)
{
    struct buf why = {0};
    if (snapshot_mount_prepare(&p->mount, named_key(p), patience_us(p), &why))
        fail(p, EXIT_MOUNT, &why);
    buf_release(&why);
}

static void take_volume(struct program *p)
{
    struct buf why = {0};
    if (!p->options.volume[0])
        return;
    daemon_end_with_parent(&p->daemon); /* A standby that was cancelled must not take the volume later. */
    new_volume_place(&p->mount, named_key(p));
    volume_driver_start(&p->mount, p->options.embedded); /* The embedded node has ended with its last mount. */
    if (standby_is_meant(&p->options) ? !standby_take(&p->standby, &p->mount, &why)
                                      : !volume_driver_take(&p->mount, NULL, NULL, &why))
        fail(p, EXIT_MOUNT, &why);
}

/* A mount of something that is not there would show an empty directory and take writes to nowhere. */
static void check_prefix(struct program *p)
{
    struct buf why = {0}, sentence = {0};
    const char *prefix = p->options.prefix;
    uint64_t timeout_us = p->options.timeout_us ? p->options.timeout_us : TIMEOUT_S_DEFAULT * 1000000u;
    struct kv_attr dir;
    if (!*prefix || p->options.snapshot[0])
        return;
    if (!contact_directory(&p->loop, p->mount.client, prefix, timeout_us, &dir, &why)) {
        inodes_prefix(&p->mount.inodes, prefix, &dir);
        return;
    }
    buf_printf(&sentence, "prefix=%s: %.*s", prefix, (int)why.len, (const char *)why.data);
    fail(p, EXIT_MOUNT, &sentence);
}

static struct program *program_of(struct mount *m) { return m->loop->data; }

/* Hints about a new mount, for a person at a terminal. */
static void print_notes(const struct mount *m)
{
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    struct problems problems = {0};
    struct buf note = {0}, whole = {0};
    if (v && !v->n_groups)
        problems_add_placement(&problems, v);
    if (problems.n) {
        ctrl_print_lines("rgkvfs: no group stores files yet. Add one: ", buf_bytes(&problems.all[0].remedies[0].command), &note);
        control_put_paths(m, buf_bytes(&note), &whole);
        fputs(buf_string(&whole), stderr);
    }
    if (getenv("SUDO_UID") && !getuid() && !m->options->allow_other)
        fprintf(stderr, "rgkvfs: only root can use this mount: mount as yourself, or with -o allow_other\n");
    problems_release(&problems);
    buf_release(&note);
    buf_release(&whole);
}

static void listen_for_unmount(struct program *p)
{
    if (p->mount.volume && !p->mount.stopping)
        p->unmount = unmount_listen(&p->mount, kernel_lookups_running);
}

static void tell_ready(struct mount *m)
{
    print_notes(m);
    handover_listen(program_of(m)->handover);
    standby_upgrade_close(&program_of(m)->standby.upgrade);
    listen_for_unmount(program_of(m));
    daemon_ready(&program_of(m)->daemon);
}
static void ready(struct mount *m) { kernel_learn_names(m, tell_ready); }

/* After an upgrade the first check finds what the old program has reported already. */
static void tell_event(struct mount *m, const char *line)
{
    if (!program_of(m)->taking_over)
        events_add(m->events, line);
}

/* Nothing is sent before the loop runs. */
static void start_parts(struct mount *m)
{
    m->inodes.nshards = m->nshards;
    m->notifier = notifier_new(m);
    lock_driver_start(m);
    owner_driver_start(m);
    held_start(m);
    timeouts_start(m);
    inotify_start(m, kernel_repeat);
    mount_configure_cache(m);
    extent_reader_start(m);
    m->root = root_new(m);
    numbers_init(&m->shared->numbers, m->nshards);
    m->events = events_new(m);
    reinvited_start(&program_of(m)->reinvited, m->loop, m->client);
}

/* ---- the end: in the order of who needs whom, until the loop has nothing left ---- */

/* What may be left on the loop then (timers of files that were open) is closed by release. */
static void client_gone(void *loop) { uv_stop(loop); }

static void report_end_of_volume(struct program *p)
{
    struct buf why = {0};
    enum unmount_outcome outcome = UNMOUNT_DONE;
    if (!volume_driver_ended_well(&p->mount, &why)) {
        outcome = UNMOUNT_FAILED;
        p->exit_status = EXIT_MOUNT;
    } else if (!volume_driver_has_released(&p->mount, &why)) {
        outcome = UNMOUNT_UNRELEASED; /* Exit with 0: a release often fails when all machines shut down. */
    }
    if (outcome != UNMOUNT_DONE)
        fprintf(stderr, "rgkvfs: %s\n", buf_string(&why));
    unmount_finish(p->unmount, outcome, buf_string(&why));
    buf_release(&why);
}

/* The kernel's side is over: what still waits is answered to nobody. */
static void ended(struct mount *m)
{
    struct program *p = program_of(m);
    handover_close(p->handover);
    standby_upgrade_close(&p->standby.upgrade);
    if (m->volume)
        report_end_of_volume(p);
    call_abort_all(m);
    struct notifier *notifier = m->notifier;
    m->notifier = NULL; /* The calls that fail now send nothing more. */
    notifier_close(notifier);
    lock_driver_close(m);
    timeouts_close(m);
    inotify_close(m);
    health_close(m->health);
    virtual_trees_close();
    reinvited_stop(&p->reinvited);
    remembered_stop(p->remembered);
    net_client_close(m->client, client_gone, m->loop);
    extent_reader_close(m);
    events_close(m->events);
    interrupts_close(m->interrupts);
    uv_close((uv_handle_t *)&p->shared.idle, NULL);
    uv_close((uv_handle_t *)&p->shared.waits_timer, NULL);
    uv_close((uv_handle_t *)&p->shared.renew_timer, NULL);
    for (size_t i = 0; i < ARRAY_LEN(p->signals); i++)
        uv_close((uv_handle_t *)&p->signals[i], NULL);
}

static void close_left(uv_handle_t *h, void *arg)
{
    if (!uv_is_closing(h))
        uv_close(h, NULL);
}

static void release(struct program *p)
{
    uv_walk(&p->loop, close_left, NULL); /* of files that were open when the mount was torn away */
    uv_run(&p->loop, UV_RUN_DEFAULT);
    kernel_free(p->mount.session);
    handover_free(p->handover);
    errlog_clear(&p->mount.errors);
    if (p->mount.volume)
        volume_driver_free(&p->mount);
    lock_driver_free(&p->mount);
    owner_driver_free(&p->mount);
    held_free(&p->mount);
    kernel_cache_release(&p->mount.cache);
    timeouts_free(&p->mount);
    inotify_free(&p->mount);
    inodes_release(&p->mount.inodes);
    space_disks_release(&p->mount.disks);
    root_free(p->mount.root);
    virtual_trees_release(&p->mount);
    dir_offsets_release(&p->mount.dir_offsets);
    replaced_free(p->shared.replaced);
    callers_release();
    numbers_release(&p->shared.numbers);
    int busy = uv_loop_close(&p->loop);
    ASSERT(!busy);
}

static void on_signal(uv_signal_t *s, int number)
{
    (void)number;
    kernel_stop(((struct program *)s->data)->mount.session);
}

static void watch_signals(struct program *p)
{
    const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    static_assert(ARRAY_LEN(numbers) == ARRAY_LEN(p->signals), "one watcher each");
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        uv_signal_init(&p->loop, &p->signals[i]);
        p->signals[i].data = p;
        uv_signal_start(&p->signals[i], on_signal, numbers[i]);
    }
}

static void save_program(struct archive *a, struct mount *m);
static void save_standby(struct archive *a, struct mount *m);

static void init_mount(struct program *p)
{
    struct mount *m = &p->mount;
    uv_loop_init(&p->loop);
    p->loop.data = p;
    m->loop = &p->loop;
    m->options = &p->options;
    m->started_us = mount_now_us(m);
    m->started_ns = mount_wall_ns();
    m->uid = getuid();
    m->gid = getgid();
    m->generation = (uint32_t)hash64(bytes_of(&m->started_ns, sizeof m->started_ns)) | 2; /* 0 and 1 are taken */
    dir_offsets_init(&m->dir_offsets, m->generation);
    inodes_init(&m->inodes);
    m->inodes.gone = orphan_free;
    m->shared = &p->shared;
    uv_timer_init(&p->loop, &p->shared.idle);
    uv_timer_init(&p->loop, &p->shared.waits_timer);
    uv_timer_init(&p->loop, &p->shared.renew_timer);
    p->shared.idle.data = p->shared.waits_timer.data = p->shared.renew_timer.data = m;
    m->interrupts = interrupts_new(m);
    p->handover = handover_new(m, &(struct handover_hooks){p->argv, save_program, kernel_pause, kernel_repeat});
}

static void mount_session(struct program *p)
{
    struct buf why = {0};
    if (kernel_mount(&p->mount, ready, ended, &p->mount.session, &why))
        fail(p, EXIT_MOUNT, &why);
    watch_signals(p);
}

_Noreturn static void change_mount(struct program *p)
{
    struct buf why = {0};
    if (!p->options.fake && remount(&p->options, &why))
        fail(p, EXIT_MOUNT, &why);
    exit(0);
}

static void reach_and_mount(struct program *p)
{
    boot_seal_mountpoint(&p->options);
    init_mount(p);
    handover_prepare(p->handover);
    if (standby_is_meant(&p->options))
        standby_upgrade_listen(&p->standby.upgrade, &p->mount,
                               &(struct handover_hooks){p->argv, save_standby, standby_pause});
    connect_cluster(p);
    if (p->remembered)
        remembered_flush(p->remembered);
    find_snapshot(p);
    take_volume(p);
    check_prefix(p);
    start_parts(&p->mount);
    p->mount.health = health_new(&p->mount, tell_event);
    mount_session(p);
}

/* False: there is nothing to serve. */
static bool start(struct program *p, int argc, char **argv)
{
    parse(p, argc, argv);
    if (p->options.remount)
        change_mount(p);
    check_mountpoint(p);
    if (p->options.fake)
        return false;
    snapshot_mount_find_cluster(&p->options);
    if (p->options.volume[0] && options_is_helper(argv[0]))
        prctl(PR_SET_PDEATHSIG, SIGTERM); /* The wait for a volume ends with mount(8). The fork clears this. */
    daemon_begin(&p->daemon, p->options.foreground);
    signal(SIGPIPE, SIG_IGN);
    if (p->options.stale)
        start_stale(p);
    else
        choose_store(p);
    start_embedded(p);
    reach_and_mount(p);
    return true;
}

/* ---- an upgrade in place ---- */

/* The sections of the saved state. The numbers are saved, so a new one goes last. */
enum { SECTION_WORDS = 1, SECTION_OPTIONS, SECTION_EMBEDDED, SECTION_BASE, SECTION_PARTS, SECTION_KERNEL, SECTION_HANDOVER,
       SECTION_VOLUME, SECTION_STANDBY };

static void embedded_archive(struct archive *a, struct embedded *e)
{
    ARCHIVE_NUMBER(a, 1, e->child);
    archive_text(a, 2, e->addr, sizeof e->addr);
    if (e->addr[0])
        archive_descriptor(a, 3, &e->lock);
}

static void standby_archive(struct archive *a, struct program *p)
{
    archive_descriptor(a, 1, &p->daemon.pipe);
    ARCHIVE_PART(a, 2, standby_upgrade_archive, &p->standby.upgrade);
}

static void save_options(struct archive *a, struct program *p)
{
    struct buf words = {0};
    for (char **word = p->argv; *word; word++)
        buf_put(&words, bytes_of(*word, strlen(*word) + 1));
    archive_buf(a, SECTION_WORDS, &words);
    buf_release(&words);
    ARCHIVE_PART(a, SECTION_OPTIONS, state_options_archive, &p->options);
}

static void save_standby(struct archive *a, struct mount *m)
{
    save_options(a, program_of(m));
    ARCHIVE_PART(a, SECTION_STANDBY, standby_archive, program_of(m));
}

static void save_program(struct archive *a, struct mount *m)
{
    struct program *p = program_of(m);
    save_options(a, p);
    ARCHIVE_PART(a, SECTION_EMBEDDED, embedded_archive, &p->embedded);
    ARCHIVE_PART(a, SECTION_BASE, state_base_archive, m);
    ARCHIVE_PART(a, SECTION_PARTS, state_parts_archive, m);
    ARCHIVE_PART(a, SECTION_KERNEL, kernel_archive, m, ended);
    ARCHIVE_PART(a, SECTION_HANDOVER, handover_archive, p->handover);
    if (m->volume)
        ARCHIVE_PART(a, SECTION_VOLUME, volume_driver_archive, m);
}

/* A trial has another command line, so the mount's own is part of the state. */
static void load_options(struct archive *a, struct options *o)
{
    struct buf words = {0}, argv = {0}, why = {0};
    archive_buf(a, SECTION_WORDS, &words);
    char *word = buf_string(&words), *end = word + words.len - 1;
    int argc = 0;
    for (; word < end; word += strlen(word) + 1, argc++)
        buf_put(&argv, bytes_of(&word, sizeof word));
    buf_put(&argv, bytes_of(&(char *){NULL}, sizeof word));
    if (!argc || options_parse(argc, (char **)argv.data, o, &why))
        successor_fail(argc ? buf_string(&why) : "the saved state has no command line");
    ARCHIVE_PART(a, SECTION_OPTIONS, state_options_archive, o);
    buf_release(&words);
    buf_release(&argv);
}

static void load_program(struct archive *a, struct program *p)
{
    struct mount *m = &p->mount;
    load_options(a, &p->options);
    ARCHIVE_PART(a, SECTION_EMBEDDED, embedded_archive, &p->embedded);
    p->options.embedded = p->embedded.addr[0]; /* Words without controllers may have led to the machine's cluster. */
    init_mount(p);
    ARCHIVE_PART(a, SECTION_HANDOVER, handover_archive, p->handover); /* Early, because it checks the old release. */
    if (archive_check(a, !new_client(p), "the saved state has no controllers"))
        ARCHIVE_PART(a, SECTION_BASE, state_base_archive, m);
    if (archive_has_failed(a))
        return;
    start_parts(m);
    if (p->options.volume[0]) {
        volume_driver_start(m, false);
        ARCHIVE_PART(a, SECTION_VOLUME, volume_driver_archive, m);
    }
    ARCHIVE_PART(a, SECTION_PARTS, state_parts_archive, m);
    ARCHIVE_PART(a, SECTION_KERNEL, kernel_archive, m, ended);
    archive_leave(a);
}

static void load_standby(struct archive *a, struct program *p)
{
    load_options(a, &p->options);
    p->options.embedded = false;
    p->options.checks_modes = true; /* A standby has not mounted yet. */
    ARCHIVE_PART(a, SECTION_STANDBY, standby_archive, p);
    archive_leave(a);
}

/* False: the process is not the successor of a mount. */
static bool take_over(struct program *p, int argc, char **argv)
{
    struct buf state = {0};
    struct archive_pass pass;
    struct archive a;
    if (!successor_begin(&state))
        return false;
    archive_load(&pass, buf_bytes(&state), &a);
    p->resumes_standby = archive_has(&a, SECTION_STANDBY);
    (p->resumes_standby ? load_standby : load_program)(&a, p);
    successor_loaded(&pass, argc, argv);
    archive_pass_release(&pass);
    buf_release(&state);
    if (p->resumes_standby) {
        reach_and_mount(p);
        return true;
    }
    p->taking_over = true;
    p->mount.health = health_new(&p->mount, tell_event);
    p->taking_over = false;
    watch_signals(p);
    listen_for_unmount(p);
    handover_complete(p->handover);
    return true;
}

static int serve(struct program *p)
{
    io_flusher_become();
    embedded_watch_start(&p->embedded_watch, &p->mount, &p->embedded);
    uv_run(&p->loop, UV_RUN_DEFAULT);
    release(p);
    buf_release(&p->mount.embedded_death);
    embedded_stop(&p->embedded);
    return p->exit_status;
}

int main(int argc, char **argv)
{
    struct program *p = mem_zalloc(sizeof *p);
    int code = 0;
    if (argc && !strcmp(argv[0], EXTENT_PROCESS_NAME))
        extent_process_main();
    standard_streams_reserve();
    clock_seed_hash_tables();
    p->argv = argv;
    p->daemon.pipe = -1;
    if (take_over(p, argc, argv))
        code = serve(p);
    else if (umount_helper_is(argv[0]))
        code = umount_helper_run(argc, argv);
    else if (command_is(argc, argv))
        code = command_run(argc, argv);
    else if (start(p, argc, argv))
        code = serve(p);
    config_release(&p->config);
    mem_free(p);
    return code;
}
