/* The read of .ctrl/settled decides when the wait is over. It waits by design, so a thread does it. Meanwhile the
 * command draws the progress bar, and makes sure that the controller still answers. */
#include <pthread.h>
#include <stdio.h>
#include <time.h>

#include "base/json.h"
#include "fuse/cli/command/files.h"
#include "fuse/cli/frame/progress_bar.h"
#include "fuse/cli/command/table.h"

#define REDRAW_NS 400000000
#define PROBE_TURNS 3u
#define NS_PER_SECOND 1000000000

struct wait {
    const char *mount;
    struct buf text;
    int error; /* An errno, or 0. */
};

static void *wait_for_file(void *arg)
{
    struct wait *w = arg;
    w->error = reply_read_unlimited(w->mount, "settled", &w->text);
    return NULL;
}

/* A move that has begun says more than the many that wait for their turn. */
static const json_t *move_to_show(const json_t *moves)
{
    for (size_t i = 0; i < json_array_size(moves); i++)
        if (!bytes_eq(json_get_text(json_array_get(moves, i), "state"), bytes_str("waiting")))
            return json_array_get(moves, i);
    return json_array_get(moves, 0);
}

static void print_title(const json_t *status, struct buf *out)
{
    const json_t *move = move_to_show(json_object_get(status, "moves"));
    uint64_t shards = json_get_count(json_object_get(status, "shards"), "moving");
    if (!move) {
        buf_printf(out, "waiting for the cluster; see rgkvfs status");
        return;
    }
    buf_printf(out, "%lu shard%s to go; shard %lu: ", shards, shards == 1 ? "" : "s", json_get_count(move, "shard"));
    buf_put(out, json_get_text(move, "why"));
}

/* Draws the progress bar. If the status cannot be read, the title is the general one. */
static void draw(struct progress_bar *bar, const char *mount)
{
    struct buf title = {0};
    json_t *status = reply_read_json(mount, "json/status");
    const json_t *all = json_object_get(status, "progress");
    struct progress p = progress_of(json_get_count(all, "done_bytes"), json_get_count(all, "total_bytes"),
                                    json_get_count(all, "bytes_per_second"));
    print_title(status, &title);
    progress_bar_draw(bar, buf_string(&title), p.total_bytes ? &p : NULL);
    json_decref(status);
    buf_release(&title);
}

static bool ends_soon(pthread_t thread)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (until.tv_nsec + REDRAW_NS) / NS_PER_SECOND;
    until.tv_nsec = (until.tv_nsec + REDRAW_NS) % NS_PER_SECOND;
    return pthread_clockjoin_np(thread, NULL, CLOCK_MONOTONIC, &until) == 0;
}

/* Returns 0 or an errno. A refusal is an answer, too. */
static int probe_controller(const char *mount)
{
    struct buf text = {0};
    int number = reply_read(mount, "moves", &text);
    buf_release(&text);
    return number == EHOSTDOWN ? number : 0;
}

/* Returns 0 or an errno. After an error the thread may still use `w`. */
static int await(struct wait *w)
{
    struct progress_bar bar = {0};
    pthread_t thread;
    int number = pthread_create(&thread, NULL, wait_for_file, w);
    if (number)
        return number;
    for (unsigned turn = 1; !number && !ends_soon(thread); turn++)
        if (turn % PROBE_TURNS == 0)
            number = probe_controller(w->mount);
        else if (progress_bar_wanted())
            draw(&bar, w->mount);
    progress_bar_clear(&bar);
    if (number)
        pthread_detach(thread);
    return number ? number : w->error;
}

int command_settled(const struct invocation *in)
{
    static struct wait w;
    struct buf json = {0};
    w.mount = in->mount;
    int number = await(&w);
    if (number)
        command_complain(in->mount, "settled", number);
    if (in->json)
        json_print(json_pack("{s:b}", "settled", !number), &json);
    fputs(buf_string(in->json || number ? &json : &w.text), stdout);
    buf_release(&json);
    if (!number)
        buf_release(&w.text);
    return number ? COMMAND_DOWN : COMMAND_OK;
}
