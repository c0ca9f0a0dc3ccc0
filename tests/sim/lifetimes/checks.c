#include <inttypes.h>

#include "tests/sim/lifetimes/model.h"

#define SILENCE_US (6 * US_PER_S)      /* No lease expires sooner, although clocks run fast and jump. */
#define SLOW_COMMIT_US (20 * US_PER_S) /* An expiry may be applied so long after it was proposed. */
#define CLOCK_ERROR_PERCENT 5u         /* machine.c */

static uint64_t ttl_percent_us(const struct mortal_file *f, unsigned percent)
{
    return f->ttl_s * US_PER_S / 100 * percent;
}

void owner_note_silence(struct sim_owner *m)
{
    for (uint32_t shard = 0; shard < m->sim->nshards && owner_is_armed(m->owner); shard++)
        if (m->sim->now_us > m->heard_us[shard] + SILENCE_US)
            m->silent_us = m->sim->now_us;
}

void mortal_check_not_early(const struct mortal_file *f)
{
    if (f->ttl_s && f->removed_us && f->removed_us < f->changed_us + ttl_percent_us(f, 100 - CLOCK_ERROR_PERCENT))
        sim_fail(f->mount->sim, "lifetimes: %" PRIx64 " has a TTL of %u s, and is removed %.3f s after a change",
                 f->ino, f->ttl_s, (double)(f->removed_us - f->changed_us) / 1e6);
}

static void check_removal(const struct mortal_file *f)
{
    struct sim_owner *m = f->mount;
    owner_note_silence(m);
    bool was_silent = m->silent_us && m->silent_us + SLOW_COMMIT_US >= f->created_us;
    if (!f->mortal)
        sim_fail(m->sim, "lifetimes: %" PRIx64 " has no lifetime, and is removed", f->ino);
    else if (!f->ttl_s && !m->stopped && !was_silent)
        sim_fail(m->sim, "lifetimes: %" PRIx64 " is removed while its mount renews", f->ino);
    mortal_check_not_early(f);
}

void lifetimes_sim_removed(struct sim *s, uint64_t ino)
{
    for (struct sim_owner *m = s->lifetimes->mounts; m < s->lifetimes->mounts + OWNERS; m++)
        for (struct mortal_file *f = m->files; f < m->files + m->n_files; f++) {
            if (f->ino != ino || f->removed_us)
                continue;
            sim_trace(s, "log: %" PRIx64 " expires", ino);
            f->removed_us = s->now_us;
            s->counts.expired_files += f->ttl_s != 0;
            s->counts.ephemeral_files += f->ttl_s == 0;
            check_removal(f);
        }
}

void owner_check_not_late(const struct sim_owner *m)
{
    struct sim *s = m->sim;
    for (const struct mortal_file *f = m->files; f < m->files + m->n_files; f++)
        if (f->ttl_s && mortal_is_ready(f) && f->changed_us >= s->lifetimes->calm_us &&
            s->now_us > f->acked_us + ttl_percent_us(f, 100 + CLOCK_ERROR_PERCENT) + LATE_US)
            sim_fail(s, "lifetimes: %" PRIx64 " has a TTL of %u s, and is still there after %.3f s", f->ino, f->ttl_s,
                     (double)(s->now_us - f->acked_us) / 1e6);
}

void owner_loss_reported(struct sim_owner *m)
{
    sim_trace(m->sim, "client %u reports lost files", m->caller->index);
    m->reported_us = m->sim->now_us;
    if (!m->silent_us)
        sim_fail(m->sim, "lifetimes: a mount that was never silent reports lost files");
}

bool owners_files_are_gone(struct sim *s)
{
    for (const struct sim_owner *m = s->lifetimes->mounts; m < s->lifetimes->mounts + OWNERS; m++)
        for (const struct mortal_file *f = m->files; f < m->files + m->n_files; f++)
            if (mortal_is_ready(f))
                return false;
    return true;
}

/* A mount learns only from its next renewal where a rename has put a file. */
void owners_check_reports(struct sim *s)
{
    for (const struct sim_owner *m = s->lifetimes->mounts; m < s->lifetimes->mounts + OWNERS; m++)
        for (const struct mortal_file *f = m->files; f < m->files + m->n_files; f++) {
            bool lost = !f->ttl_s && f->removed_us && !f->renames && !f->unsure && f->acked_us;
            if (lost && !m->stopped && !m->caller->outage.dead && m->reported_us < f->created_us)
                sim_fail(s, "lifetimes: a mount has lost %" PRIx64 ", and does not report it", f->ino);
        }
}
