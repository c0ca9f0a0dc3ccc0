#include "fuse/mount/embedded_watch.h"

#include <stdio.h>
#include <sys/pidfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define PAUSE_MS 1000u

static void watch(struct embedded_watch *w);

static void start_again(uv_timer_t *pause)
{
    struct embedded_watch *w = pause->data;
    struct buf why = {0};
    if (embedded_start_again(w->node, &why))
        fprintf(stderr, "rgkvfs: %s\n", buf_string(&why));
    buf_release(&why);
    watch(w);
}

/* The mount keeps the line, because the next start empties the node's log. */
static void report_death(struct embedded_watch *w)
{
    struct buf *line = &w->m->embedded_death;
    buf_clear(line);
    embedded_last_words(w->node, line);
    struct buf sentence = {0};
    buf_printf(&sentence, "the embedded node has died, and is started again; its last log line: ");
    buf_put(&sentence, buf_bytes(line));
    fprintf(stderr, "rgkvfs: %s\n", buf_string(&sentence));
    mount_record(w->m, "node", EHOSTDOWN, buf_string(&sentence));
    buf_release(&sentence);
}

static void on_end(uv_poll_t *end, int error, int events)
{
    struct embedded_watch *w = end->data;
    int status = -1;
    if (!waitpid(w->node->child, &status, WNOHANG))
        return;
    w->node->child = 0;
    uv_close((uv_handle_t *)end, NULL);
    close(w->process);
    if (!status)
        return;
    report_death(w);
    watch(w);
}

/* Polls a pidfd, because a handler for SIGCHLD would interrupt the mount's system calls whenever a helper exits. */
static void watch(struct embedded_watch *w)
{
    if (!w->node->child) {
        uv_timer_start(&w->pause, start_again, PAUSE_MS, 0);
        return;
    }
    w->process = pidfd_open(w->node->child, 0);
    if (w->process < 0 || uv_poll_init(w->pause.loop, &w->end, w->process))
        return;
    w->end.data = w;
    uv_poll_start(&w->end, UV_READABLE, on_end);
    uv_unref((uv_handle_t *)&w->end);
}

void embedded_watch_start(struct embedded_watch *w, struct mount *m, struct embedded *node)
{
    if (!node->addr[0])
        return;
    w->node = node;
    w->m = m;
    uv_timer_init(m->loop, &w->pause);
    w->pause.data = w;
    uv_unref((uv_handle_t *)&w->pause);
    watch(w);
}
