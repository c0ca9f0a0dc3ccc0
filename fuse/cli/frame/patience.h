/* The time limit of a command's calls to a mount. A mount with `hard` never gives up, so the command does.
 *
 *     struct patience p;
 *     patience_begin(&p, PATIENCE_READS);
 *     int number = patience_end(&p, stat(path, &st) ? errno : 0);
 *
 * After 30 s a thread sends a caught signal to the caller. The mounts of all releases then end the call, and the
 * errno says whether a change may be applied (call/interrupt.h). If the call has not returned 10 s later, as on a
 * stopped mount, the thread prints the reason and ends the process. Time in which the process is stopped does not
 * count. The functions of reply.h use this limit by themselves. Only one thread at a time may use it. */
#ifndef RGKV_FUSE_FRAME_PATIENCE_H
#define RGKV_FUSE_FRAME_PATIENCE_H

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>

#include "base/bytes.h"

#define PATIENCE_SILENT "the cluster did not answer in time"
#define PATIENCE_UNKNOWN "the outcome is unknown: the change may or may not be applied"

enum patience_kind { PATIENCE_READS, PATIENCE_CHANGES };

struct patience {
    enum patience_kind kind;
    pthread_t caller, timer;
    bool has_timer;
    sem_t ended;
    atomic_bool expired;     /* Still valid after patience_end(). */
    struct sigaction action; /* The signal's action before the expiry. */
};

void patience_begin(struct patience *p, enum patience_kind kind);
/* `number` is the errno of the calls, or 0. Returns it, but EHOSTDOWN in place of an EINTR that the limit has caused.
 * The result is also left in `errno`. */
int patience_end(struct patience *p, int number);

/* Raises the limit to the time-out of a mount, if that is longer. */
void patience_extend(uint64_t timeout_s);
/* Sets the exit statuses with which the thread ends the process during a read or a change. The default is 2. */
void patience_set_statuses(int reading, int changing);

#endif
