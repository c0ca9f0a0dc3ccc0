#include "fuse/shared/inotify/replay.h"

#include <linux/fuse.h>
#include <sys/uio.h>

#include "fuse/core/caller/entered.h"
#include "fuse/core/caller/proc.h"
#include "fuse/core/caller/record.h"
#include "fuse/core/helper/helper.h"
#include "fuse/shared/inotify/script.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/shown.h"

#define HELPER_FH UINT64_MAX /* No real file has it (call/fh.h). */
#define REFRESH_US 1000000u
#define RESTART_MS 100u
#define CHDIR_US 1000000u /* From a lookup until its chdir(2) has returned. */
#define EXEC_MS 100u      /* From an OPEN until its execve(2) has checked for writers. */

struct replay {
    struct mount *m;
    struct steps *queue;
    struct replay_hooks hooks;
    struct helper *helper;
    uint32_t cookie;
    struct step *step; /* Under way; or NULL. */
    struct script script;
    struct entering entering;
    bool at_entered;    /* A chdir(2) has looked up the step's first name since the step began. */
    uv_timer_t restart; /* Runs after the helper has failed, and while a step waits for an execve(2). */
    bool postponed;     /* The first step has waited so. */
    int recorded_error;
    bool suspended, closed;
};

void replay_record(struct mount *m, int number, const char *sentence) { mount_record(m, "inotify", number, sentence); }

/* ---- the helper's requests ---- */

static struct script_request parse(const struct fuse_in_header *head)
{
    struct script_request r = {.opcode = head->opcode, .node_id = head->nodeid, .name = "", .to_name = ""};
    const char *body = (const char *)(head + 1);
    if (r.opcode == FUSE_LOOKUP || r.opcode == FUSE_UNLINK || r.opcode == FUSE_RMDIR)
        r.name = body;
    if (r.opcode == FUSE_GETXATTR)
        r.name = body + sizeof(struct fuse_getxattr_in);
    if (r.opcode == FUSE_MKNOD || r.opcode == FUSE_MKDIR)
        r.name = body + (r.opcode == FUSE_MKNOD ? sizeof(struct fuse_mknod_in) : sizeof(struct fuse_mkdir_in));
    if (r.opcode == FUSE_RENAME || r.opcode == FUSE_RENAME2) {
        memcpy(&r.to_dir_id, body, sizeof r.to_dir_id);
        r.name = body + (r.opcode == FUSE_RENAME ? sizeof(struct fuse_rename_in) : sizeof(struct fuse_rename2_in));
        r.to_name = r.name + strlen(r.name) + 1;
    }
    return r;
}

/* The kernel keeps the size of a real node, and cuts the pages of its readers at it. */
static struct fuse_attr attr_of(const struct mount *m, const struct script_reply *reply)
{
    struct inode *n = reply->node;
    struct stat st = {.st_ino = reply->id, .st_mode = (reply->is_dir ? S_IFDIR : S_IFREG) | 0700, .st_nlink = 1};
    st.st_uid = m->uid;
    st.st_gid = m->gid;
    if (n) {
        uint64_t *kernel_size = inode_kernel_size(n, reply->id);
        attr_stat(m, &n->last, n, &st);
        bool is_stored = !n->dirty && !n->orphan && !n->nameless;
        st.st_size = (off_t)(is_stored ? shown_kernel_size(m, n, reply->id) : *kernel_size);
        *kernel_size = (uint64_t)st.st_size;
    }
    return (struct fuse_attr){.ino = st.st_ino,
                              .size = (uint64_t)st.st_size,
                              .blocks = (uint64_t)st.st_blocks,
                              .atime = (uint64_t)st.st_atim.tv_sec,
                              .mtime = (uint64_t)st.st_mtim.tv_sec,
                              .ctime = (uint64_t)st.st_ctim.tv_sec,
                              .atimensec = (uint32_t)st.st_atim.tv_nsec,
                              .mtimensec = (uint32_t)st.st_mtim.tv_nsec,
                              .ctimensec = (uint32_t)st.st_ctim.tv_nsec,
                              .mode = st.st_mode,
                              .nlink = reply->links ? reply->links : (uint32_t)st.st_nlink,
                              .uid = st.st_uid,
                              .gid = st.st_gid,
                              .blksize = (uint32_t)st.st_blksize};
}

static bool send_reply(const struct mount *m, uint64_t unique, int error, void *body, size_t bytes)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof head + bytes), .error = -error, .unique = unique};
    return writev(fuse_session_fd(m->fuse), (struct iovec[]){{&head, sizeof head}, {body, bytes}}, 2) > 0;
}

static void send_entry(struct mount *m, uint64_t unique, const struct script_reply *reply)
{
    struct fuse_entry_out out = {.nodeid = reply->id,
                                 .generation = mount_generation_of(m, reply->id),
                                 .attr = attr_of(m, reply)};
    if (!send_reply(m, unique, 0, &out, sizeof out))
        inode_forget(&m->inodes, reply->id, 1);
}

static bool answer(struct replay *r, const struct fuse_in_header *head)
{
    struct script_request request = parse(head);
    struct script_reply reply = script_answer(&r->script, &request);
    struct fuse_open_out opened = {.fh = HELPER_FH, .open_flags = FOPEN_DIRECT_IO | FOPEN_KEEP_CACHE | FOPEN_NOFLUSH};
    struct fuse_statfs_out space = {.st.files = r->cookie};
    if (request.opcode == FUSE_STATFS) /* It follows each walk, so the next lookup is not the kernel's retry. */
        retry_cancel(RETRY_DIR_MOVED, (int)head->pid);
    switch (reply.verdict) {
    case SCRIPT_PASS:
        return false;
    case SCRIPT_ERRNO:
        send_reply(r->m, head->unique, reply.error, NULL, 0);
        break;
    case SCRIPT_ENTRY:
        send_entry(r->m, head->unique, &reply);
        break;
    case SCRIPT_ATTR:
        send_reply(r->m, head->unique, 0, &(struct fuse_attr_out){.attr = attr_of(r->m, &reply)},
                   sizeof(struct fuse_attr_out));
        break;
    case SCRIPT_OPEN:
        send_reply(r->m, head->unique, 0, &opened, sizeof opened);
        break;
    case SCRIPT_COOKIE:
        send_reply(r->m, head->unique, 0, &space, sizeof space);
        break;
    }
    return true;
}

/* These may come after the helper's end, and after an upgrade. Both begin with the file handle. */
static bool closes_helper_file(const struct fuse_in_header *head)
{
    return (head->opcode == FUSE_RELEASE || head->opcode == FUSE_FLUSH) &&
           ((const struct fuse_flush_in *)(head + 1))->fh == HELPER_FH;
}

bool replay_has_pid(const struct replay *r, uint32_t pid) { return helper_has_pid(r->helper, pid); }

bool replay_takes(struct replay *r, struct bytes request)
{
    const struct fuse_in_header *head = (const void *)request.data;
    if (!closes_helper_file(head))
        return helper_has_pid(r->helper, head->pid) && answer(r, head);
    send_reply(r->m, head->unique, 0, NULL, 0);
    return true;
}

/* A probe takes some microseconds. So it is spent only where a step may be due: on a name that is new to the mount, or
 * on a directory while steps wait. */
void replay_note_lookup(struct replay *r, int tid, const struct inode *dir, const char *name)
{
    if (!r->hooks.is_watched(r->hooks.arg, script_stored_number(&r->m->inodes, dir)))
        return;
    const struct inode *n = inode_child(&r->m->inodes, dir, name);
    if ((n && (n->type != KV_DIR || !(r->step || r->queue->list))) ||
        !believe(CALLER_ENTERS_DIRECTORY, task_call(tid).enters_directory))
        return;
    entering_add(&r->entering, dir->id, name, mount_now_us(r->m) + CHDIR_US);
    script_note_chdir(&r->script, dir->id, name);
    if (r->step && r->step->at.name && script_node(&r->m->inodes, r->step->at.dir) == dir)
        r->at_entered |= !strcmp(r->step->at.name, name);
}

bool replay_note_exec(struct replay *r, const struct inode *n)
{
    entering_add(&r->entering, n->id, "", mount_now_us(r->m) + EXEC_MS * 1000ull);
    return r->script.step && step_writes(r->step->kind);
}

/* ---- steps ---- */

static void end_step(struct replay *r)
{
    script_end(&r->script);
    step_free(r->step);
    r->step = NULL;
}

static void repeat_step(struct replay *r)
{
    script_end(&r->script);
    r->step->if_changed = false;
    steps_put_first(r->queue, r->step);
    r->step = NULL;
}

static void repeat_step_plainer(struct replay *r)
{
    script_spare_displaced(&r->script, r->step, r->queue);
    repeat_step(r);
}

static bool is_being_entered(const struct replay *r, const struct script_place *p)
{
    return p->displaced_id && entering_has(&r->entering, p->dir_id, p->name, mount_now_us(r->m));
}

static void restart(uv_timer_t *timer) { replay_run(timer->data); }

/* A file that is executed all the time is treated as a running program. */
static bool yields_to_exec(struct replay *r)
{
    const struct inode *n = step_writes(r->step->kind) ? script_source(&r->script) : NULL;
    bool yields = n && entering_has(&r->entering, n->id, "", mount_now_us(r->m));
    r->postponed = yields && !(r->postponed && step_make_plainer(r->step, ETXTBSY));
    if (r->postponed)
        uv_timer_start(&r->restart, restart, EXEC_MS + 1, 0);
    if (yields)
        repeat_step(r);
    return yields;
}

/* With -o cache=SECONDS a watcher would otherwise still see the old attributes. */
static void drop_cached_attributes(const struct replay *r)
{
    const struct inode *n = script_node(&r->m->inodes, r->step->file.ino);
    if (n && r->m->cache.has_names)
        fuse_lowlevel_notify_inval_inode(r->m->fuse, n->id, -1, 0);
}

static void send_order(struct replay *r)
{
    struct order order;
    r->step->came_back |= r->at_entered;
    bool reports = script_begin(&r->script, r->step, &order);
    if (is_being_entered(r, &r->script.at) || is_being_entered(r, &r->script.to)) {
        repeat_step_plainer(r);
        return;
    }
    if (yields_to_exec(r))
        return;
    script_fan_out(&r->script, r->queue, r->hooks.is_watched, r->hooks.arg);
    drop_cached_attributes(r);
    if (reports)
        helper_send(r->helper, bytes_of(&order, sizeof order));
    else
        end_step(r);
}

struct refresh_call {
    struct call call;
    struct replay *replay;
};

static void refreshed(struct call *c, const struct client_effect *e)
{
    struct replay *r = ((struct refresh_call *)c)->replay;
    bool changed = !e->err && e->reply->attr.version > c->node->last.version;
    if (!e->err && e->reply->attr.version >= c->node->last.version)
        attr_seen(c->m, c->node, &e->reply->attr);
    call_end(c);
    if (r->closed || (r->step->if_changed && !changed))
        end_step(r);
    else
        send_order(r);
    replay_run(r);
}

static void ask(struct replay *r, struct inode *n, struct bytes key, call_done *done)
{
    struct refresh_call *c = call_begin(r->m, NULL, "inotify", sizeof *c);
    c->replay = r;
    c->call.patience_us = REFRESH_US;
    call_node(&c->call, n);
    if (key.len)
        call_ask(&c->call, &(struct kv_request){.op = KV_STAT, .key = key}, done);
    else
        call_ask_node(&c->call, n, &(struct kv_request){.op = KV_STAT}, done);
}

static void old_name_checked(struct call *c, const struct client_effect *e)
{
    struct replay *r = ((struct refresh_call *)c)->replay;
    r->step->came_back = e->err ? e->err != RGKV_NOT_FOUND : e->reply->attr.ino == r->step->file.ino;
    if (r->closed || c->m->stopping)
        end_step(r);
    else
        ask(r, c->node, BYTES_EMPTY, refreshed);
    call_end(c);
}

/* The helper's rename moves the working directories of programs. That is wrong if the old name is valid again. */
static bool check_old_name(struct replay *r, struct inode *n)
{
    const struct step_place *at = &r->step->at;
    const struct inode *dir = at->name ? script_node(&r->m->inodes, at->dir) : NULL;
    struct key key;
    if (r->step->kind != STEP_RENAME || n->type != KV_DIR || !dir || tree_child_key(dir, at->name, &key))
        return false;
    ask(r, n, key_bytes_of(&key), old_name_checked);
    return true;
}

/* The kernel takes the attributes in a reply to the helper, and then ignores those of other requests in flight. So they
 * must be as new as those of a stat(2) at that moment. */
static void begin_step(struct replay *r)
{
    enum step_kind kind = r->step->kind;
    struct inode *n = script_node(&r->m->inodes, r->step->file.ino);
    r->at_entered = false;
    if (!n || n == r->m->inodes.root || r->step->node_id || kind == STEP_REMOVE || kind == STEP_LOOKUP)
        send_order(r);
    else if (!check_old_name(r, n))
        ask(r, n, BYTES_EMPTY, refreshed);
}

void replay_run(struct replay *r)
{
    while (!r->step && !r->suspended && !r->m->stopping && !uv_is_active((uv_handle_t *)&r->restart)) {
        if (!r->queue->list)
            r->hooks.drained(r->hooks.arg);
        r->step = steps_take(r->queue);
        if (!r->step)
            return;
        begin_step(r);
    }
}

/* Other errors come from names that have changed again, and the events of those changes follow. */
static void record_error(struct replay *r, int error)
{
    bool refused = error == EACCES || error == EPERM || error == EROFS;
    if (error == r->recorded_error || !(refused || error == EXDEV))
        return;
    r->recorded_error = error;
    replay_record(r->m, error,
                  refused ? "a change of another mount is not reported, because this mount's user may not write there"
                          : "changes of other mounts are not reported, because the mount has left its mount point");
}

static void acknowledged(void *arg, uint8_t error)
{
    struct replay *r = arg;
    if (r->step->kind != STEP_LOOKUP)
        record_error(r, error);
    if (error == ORDER_ENTERED)
        repeat_step_plainer(r);
    else if (r->script.outdated || step_make_plainer(r->step, error))
        repeat_step(r);
    else
        end_step(r);
    r->hooks.write_ended(r->hooks.arg);
    replay_run(r);
}

static void helper_failed(void *arg)
{
    struct replay *r = arg;
    if (!r->script.step)
        return;
    if (r->script.done && !r->script.outdated)
        end_step(r);
    else
        repeat_step(r);
    uv_timer_start(&r->restart, restart, RESTART_MS, 0);
}

static void serve_orders(void *arg, int socket)
{
    const struct replay *r = arg;
    orders_serve(socket, r->m->options->mountpoint, r->cookie);
}

void replay_suspend(struct replay *r, bool suspended)
{
    r->suspended = suspended;
    replay_run(r);
}

bool replay_is_busy(const struct replay *r) { return r->step != NULL; }

/* An idle helper makes no request, so the mount may forget its pid at once. */
void replay_end_helper(struct replay *r)
{
    if (!r->step)
        helper_stop(r->helper);
}

struct replay *replay_new(struct mount *m, struct steps *queue, const struct replay_hooks *hooks)
{
    struct replay *r = mem_alloc(sizeof *r);
    *r = (struct replay){.m = m, .queue = queue, .hooks = *hooks, .script.inodes = &m->inodes};
    r->cookie = m->generation | 1u << 31; /* fs_statfs() reports fewer files. */
    r->helper = helper_new(m->loop, &(struct helper_hooks){serve_orders, acknowledged, helper_failed, r});
    uv_timer_init(m->loop, &r->restart);
    r->restart.data = r;
    return r;
}

void replay_close(struct replay *r)
{
    r->closed = true;
    helper_stop(r->helper);
    uv_close((uv_handle_t *)&r->restart, NULL);
}

void replay_free(struct replay *r)
{
    if (r->step)
        end_step(r);
    helper_free(r->helper);
    mem_free(r);
}
