/* The standby waits in an epoll of its own, for the loop's epoll and for a timer that copies the loop's next one. The loop's epoll is armed only during a
 * cover, so the standby costs a busy loop nothing. The timer stays armed afterwards: a spare wake-up for each tick is cheaper than a system call for each job. */
#include "loop/standby.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/bytes.h"

struct standby {
    uv_loop_t *loop;
    void (*turn)(void *arg);
    void *arg;
    int epoll, timer;
    pthread_t thread;
    pthread_mutex_t lock; /* the standby holds it during a turn */
    atomic_bool covers;   /* cleared without the lock, or a stream of events would keep the loop's thread out */
    bool ends;
};

static bool watch(const struct standby *s, int op, int fd, uint32_t events)
{
    return epoll_ctl(s->epoll, op, fd, &(struct epoll_event){.events = events}) == 0;
}

static void watch_loop(const struct standby *s, uint32_t events)
{
    bool watched = watch(s, EPOLL_CTL_MOD, uv_backend_fd(s->loop), events | EPOLLONESHOT);
    ASSERT(watched);
}

/* Negative: never. A time of zero would stop the timer, so each is a nanosecond longer. */
static void wake_in(const struct standby *s, int ms)
{
    struct itimerspec t = {0};
    if (ms >= 0)
        t.it_value = (struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000L + 1};
    int rc = timerfd_settime(s->timer, 0, &t, NULL);
    ASSERT(rc == 0);
}

/* The time-out is 0, too, while the loop has descriptors that its epoll does not know yet. */
static void arm(const struct standby *s)
{
    uv_update_time(s->loop);
    wake_in(s, uv_backend_timeout(s->loop));
    watch_loop(s, EPOLLIN);
}

static void *stand_by(void *arg)
{
    struct standby *s = arg;
    struct epoll_event events[2];
    pthread_setname_np(pthread_self(), "rgkv-standby");
    for (bool ends = false; !ends;) {
        (void)epoll_wait(s->epoll, events, ARRAY_LEN(events),
                         -1); /* after a signal a turn is spare, and does no harm */
        pthread_mutex_lock(&s->lock);
        if (s->covers) {
            s->turn(s->arg);
            arm(s);
        }
        ends = s->ends;
        pthread_mutex_unlock(&s->lock);
    }
    return NULL;
}

void standby_cover(struct standby *s, void (*work)(void *arg), void *arg)
{
    pthread_mutex_lock(&s->lock);
    s->covers = true;
    arm(s);
    pthread_mutex_unlock(&s->lock);
    work(arg);
    s->covers = false;
    pthread_mutex_lock(&s->lock);
    watch_loop(s, 0);
    pthread_mutex_unlock(&s->lock);
}

static void release(struct standby *s)
{
    if (s->epoll >= 0)
        close(s->epoll);
    if (s->timer >= 0)
        close(s->timer);
    pthread_mutex_destroy(&s->lock);
    mem_free(s);
}

struct standby *standby_new(uv_loop_t *loop, void (*turn)(void *arg), void *arg)
{
    struct standby *s = mem_alloc(sizeof(*s));
    *s = (struct standby){.loop = loop,
                          .turn = turn,
                          .arg = arg,
                          .epoll = epoll_create1(EPOLL_CLOEXEC),
                          .timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC)};
    pthread_mutex_init(&s->lock, NULL);
    bool watches = watch(s, EPOLL_CTL_ADD, s->timer, EPOLLIN | EPOLLET) &&
                   watch(s, EPOLL_CTL_ADD, uv_backend_fd(loop), EPOLLONESHOT);
    if (watches && pthread_create(&s->thread, NULL, stand_by, s) == 0)
        return s;
    release(s);
    return NULL;
}

void standby_free(struct standby *s)
{
    if (!s)
        return;
    pthread_mutex_lock(&s->lock);
    s->ends = true;
    wake_in(s, 0);
    pthread_mutex_unlock(&s->lock);
    pthread_join(s->thread, NULL);
    release(s);
}
