#include "net/remembered.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "ctrl/text/text.h"
#include "loop/clock.h"
#include "net/own_addr.h"

#define CHECK_MS 500u
#define RETRY_MS 10000u /* After a failed write. */
#define LOCAL "local "

struct remembered {
    struct lazy_timer check;
    struct net_client *client; /* NULL: stopped. */
    char *path;
    struct addr_list given;
    struct addr_list saved; /* The controllers for which the file is right. */
    uint64_t retry_ms;

    /* One job at a time runs in a thread, because the disk and the resolver may block. */
    uv_work_t job;
    struct addr_list job_list;
    bool job_runs, job_failed;
};

/* ---- the file ---- */

static char *path_new(const char *key_file, const struct net_client_options *o)
{
    struct buf path = {0};
    uint64_t hash = 0;
    for (unsigned i = 0; i < o->n_controllers; i++)
        hash ^= hash64(bytes_str(o->controllers[i]));
    buf_printf(&path, "%s.controllers-%016llx", key_file, (unsigned long long)hash);
    return buf_string(&path);
}

static void load(const char *path, struct addr_list *list)
{
    char line[sizeof(LOCAL) + sizeof(list->addrs)] = "", moved[ADDR_BYTES_MAX];
    struct buf ignored = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    list->n = 0;
    if (fd < 0)
        return;
    ssize_t len = read(fd, line, sizeof(line) - 1);
    close(fd);
    bool local = bytes_starts(bytes_str(line), bytes_str(LOCAL));
    const char *text = local ? line + strlen(LOCAL) : line;
    if (len <= 0 || ctrl_parse_addrs(bytes_of(text, strcspn(text, "\n")), list->addrs, MEMBERS_MAX, &list->n, &ignored))
        list->n = 0;
    buf_release(&ignored);
    if (local && list->n && !own_addr_is_local(list->addrs[0]) && own_addr_successor(list->addrs[0], moved))
        memcpy(list->addrs[0], moved, sizeof(moved));
}

unsigned remembered_load(const char *key_file, const struct net_client_options *o,
                         char ret_addrs[MEMBERS_MAX][ADDR_BYTES_MAX])
{
    struct addr_list list = {0};
    char *path = path_new(key_file, o);
    load(path, &list);
    mem_free(path);
    return addr_list_copy(&list, ret_addrs);
}

/* Several mounts may do this at once. */
static bool replace_file(const char *path, struct bytes content)
{
    struct buf name = {0};
    buf_printf(&name, "%s.XXXXXX", path);
    char *temporary = buf_string(&name);
    int fd = mkostemp(temporary, O_CLOEXEC);
    bool done = false;
    if (fd >= 0) {
        done = write(fd, content.data, content.len) == (ssize_t)content.len && !fsync(fd) && !rename(temporary, path);
        if (!done)
            unlink(temporary);
        close(fd);
    }
    buf_release(&name);
    return done;
}

static bool may_move_alone(const struct addr_list *list)
{
    return list->n == 1 && !addr_names_loopback(list->addrs[0]);
}

/* ---- the jobs ---- */

static void save_work(uv_work_t *job)
{
    struct remembered *r = job->data;
    const struct addr_list *list = &r->job_list;
    struct buf line = {0};
    if (may_move_alone(list) && own_addr_is_local(list->addrs[0]))
        buf_printf(&line, LOCAL);
    for (unsigned i = 0; i < list->n; i++)
        buf_printf(&line, "%s%c", list->addrs[i], i + 1 < list->n ? ',' : '\n');
    r->job_failed = !replace_file(r->path, buf_bytes(&line));
    buf_release(&line);
}

bool remembered_add(const char *key_file, const struct net_client_options *o, const struct addr_list *addrs)
{
    struct remembered r = {.path = path_new(key_file, o), .job_list = *addrs, .job.data = &r};
    load(r.path, &r.saved);
    addr_list_add_all(&r.job_list, r.saved.addrs, r.saved.n);
    save_work(&r.job);
    mem_free(r.path);
    return !r.job_failed;
}

static void load_work(uv_work_t *job)
{
    struct remembered *r = job->data;
    load(r->path, &r->job_list);
}

static void free_if_done(struct remembered *r)
{
    if (r->job_runs || r->check.timer.data)
        return;
    mem_free(r->path);
    mem_free(r);
}

static void save_done(uv_work_t *job, int status)
{
    struct remembered *r = job->data;
    r->job_runs = false;
    if (r->job_failed)
        r->retry_ms = uv_now(job->loop) + RETRY_MS;
    else
        r->saved = r->job_list;
    free_if_done(r);
}

static void load_done(uv_work_t *job, int status)
{
    struct remembered *r = job->data;
    r->job_runs = false;
    addr_list_add_all(&r->job_list, r->given.addrs, r->given.n);
    if (r->client)
        net_client_set_hints(r->client, r->job_list.addrs, r->job_list.n);
    free_if_done(r);
}

static void start_job(struct remembered *r, uv_work_cb work, uv_after_work_cb done)
{
    r->job_runs = uv_queue_work(r->check.timer.loop, &r->job, work, done) == 0;
}

/* An address from which no node has reported may be a typing error, so it is left out. */
static void save_if_changed(struct remembered *r, const struct ctrl_view *v)
{
    r->job_list.n = 0;
    for (unsigned i = 0; i < v->n_controllers; i++)
        if (v->controllers[i].node)
            addr_list_add(&r->job_list, v->controllers[i].addr);
    if (r->job_list.n && !addr_list_same(&r->job_list, &r->saved) && uv_now(r->check.timer.loop) >= r->retry_ms)
        start_job(r, save_work, save_done);
}

/* Most clusters keep their first controllers. Their clients need neither a file nor threads. */
static bool needs_no_file(const struct remembered *r)
{
    return addr_list_same(&r->saved, &r->given) && !may_move_alone(&r->given) && access(r->path, F_OK);
}

static void on_timer(uv_timer_t *timer)
{
    struct remembered *r = timer->data;
    const struct client *engine = net_client_engine(r->client);
    const struct ctrl_view *v = client_view(engine);
    struct client_stats stats;
    if (r->job_runs)
        return;
    client_stats(engine, &stats);
    if (v && stats.controller_reached)
        save_if_changed(r, v);
    else if (!needs_no_file(r))
        start_job(r, load_work, load_done);
}

struct remembered *remembered_start(uv_loop_t *loop, struct net_client *client, const struct net_client_options *o)
{
    struct remembered *r = mem_zalloc(sizeof(*r));
    r->client = client;
    r->path = path_new(net_client_key_file(client), o);
    addr_list_add_all(&r->given, o->controllers, o->n_controllers);
    if (!may_move_alone(&r->given) && access(r->path, F_OK))
        r->saved = r->given;
    r->job.data = r;
    lazy_timer_init(&r->check, loop, r);
    lazy_timer_start(&r->check, on_timer, CHECK_MS);
    return r;
}

static void await_job(struct remembered *r)
{
    while (r->job_runs)
        uv_run(r->check.timer.loop, UV_RUN_ONCE);
}

void remembered_flush(struct remembered *r)
{
    await_job(r);
    on_timer(&r->check.timer);
    await_job(r);
}

static void on_closed(uv_handle_t *timer)
{
    struct remembered *r = timer->data;
    timer->data = NULL;
    free_if_done(r);
}

void remembered_stop(struct remembered *r)
{
    if (!r)
        return;
    r->client = NULL;
    lazy_timer_close(&r->check, on_closed);
}
