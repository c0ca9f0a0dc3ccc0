/* The results of lock calls, compared with the locks that all programs believe to hold. */
#include "tests/sim/locks/model.h"

#include <errno.h>

#define LINGER_US 600000u            /* A released lock or a cancelled wait may refuse other calls for so long. */
#define WAIT_US (5 * SECOND_US)      /* All programs in the queue have had their turn by then. */
#define TAKEOVER_US (10 * SECOND_US) /* A silent mount's locks have passed on by then. */

#define FAIL(p, format, ...)                                                                                           \
    sim_fail((p)->mount->sim, "locks: m%u.%u, file %llx: " format, (p)->mount->index, (p)->index,                      \
             (unsigned long long)(p)->file->ino, __VA_ARGS__)

/* The next program after `other` that has the same file open. NULL begins and ends the iteration. */
static struct program *rival_after(const struct program *p, const struct program *other)
{
    struct sim_locks *l = p->mount->sim->locks;
    for (unsigned i = other ? other->mount->index * PROGRAMS + other->index + 1 : 0; i < l->n_mounts * PROGRAMS; i++) {
        struct program *next = &l->mounts[i / PROGRAMS].programs[i % PROGRAMS];
        if (next != p && next->file == p->file)
            return next;
    }
    return NULL;
}

/* What the call must have of the other mounts. */
static struct span span_wanted(const struct program *p)
{
    bool is_whole = p->mapped || p->call.kind == LOCK_CALL_MAP;
    return is_whole ? (struct span){0, POSITIONS - 1, LOCK_EXCLUSIVE} : p->call.span;
}

static void note_wanted(struct program *p, struct span span)
{
    for (unsigned i = span.first; i <= span.last; i++)
        p->file->wanted_us[i][span.type] = p->mount->sim->now_us;
}

void calls_unlock(struct program *p, struct span span)
{
    for (unsigned i = span.first; i <= span.last; i++) {
        struct hold *h = &p->holds[i];
        if (h->type <= span.type)
            continue;
        note_wanted(p, (struct span){i, i, h->type});
        h->type = span.type;
        if (!h->type)
            *h = (struct hold){0};
    }
}

/* ---- grants ---- */

/* A lock without a session is never lost. */
static bool is_kept(const struct session *session) { return !session || !session->end; }

static void check_exclusion(struct program *p, struct session *session)
{
    struct span span = p->call.span;
    for (struct program *other = rival_after(p, NULL); other; other = rival_after(p, other))
        for (unsigned i = 0; i < POSITIONS; i++) {
            struct hold *h = &other->holds[i];
            bool conflicts = i >= span.first && i <= span.last && types_conflict(h->type, span.type);
            bool is_near = other->mount == p->mount;
            if (is_near && conflicts)
                FAIL(p, "it is granted position %u, which m%u.%u holds", i, other->mount->index, other->index);
            if (!is_near && conflicts && is_kept(session) && is_kept(h->session) && (!session || !h->session))
                FAIL(p, "it shares position %u of a removed file with m%u.%u", i, other->mount->index, other->index);
            if (is_near || !session || session->end || !h->session || !(conflicts || p->mapped || other->mapped))
                continue;
            if (!h->session->end)
                FAIL(p, "it is granted a lock, but m%u.%u holds position %u", other->mount->index, other->index, i);
            h->passed |= conflicts;
        }
}

/* The locks of a file that no mount claims are local on the mount that has removed it. */
static struct session *session_of_grant(struct program *p)
{
    struct file *f = p->file;
    uint64_t confirmed_us;
    if (locker_health(p->mount->locker, (struct lock_file){.id = f->ino}, &confirmed_us) == LOCK_LOCAL) {
        if (f->remover != p->mount)
            FAIL(p, "its lock is local, but its mount has not removed the file, which has %u names", f->n_names);
        return NULL;
    }
    if (!f->claims[p->mount->index])
        FAIL(p, "%s", "it is granted a lock, but its mount has never claimed the file");
    return f->claims[p->mount->index];
}

static uint64_t newest_foreign_write(const struct program *p, unsigned position)
{
    uint64_t order = 0;
    for (unsigned i = 0; i < MOUNTS_MAX; i++)
        order = i == p->mount->index ? order : MAX(order, p->file->written[position][i]);
    return order;
}

static bool raises(const struct program *p)
{
    for (unsigned i = p->call.span.first; i <= p->call.span.last; i++)
        if (p->holds[i].type < p->call.span.type)
            return true;
    return false;
}

static void granted(struct program *p)
{
    struct sim *s = p->mount->sim;
    struct file *f = p->file;
    struct span span = p->call.span;
    struct session *session = session_of_grant(p);
    if (session) {
        sessions_check_grant(p->mount, f, session);
        s->counts.lock_grants++;
        s->counts.lock_handovers += f->last_holder && f->last_holder != p->mount;
        f->last_holder = p->mount;
    }
    check_exclusion(p, session);
    for (unsigned i = span.first; i <= span.last; i++) {
        struct hold *h = &p->holds[i];
        if (!h->type)
            *h = (struct hold){.session = session,
                               .dir = f->n_renames == p->call.n_renames ? f->dir : DIR_UNKNOWN,
                               .since_us = s->now_us,
                               .must_see = newest_foreign_write(p, i)};
        if (span.type == LOCK_EXCLUSIVE && h->type != LOCK_EXCLUSIVE)
            h->exclusive_us = s->now_us;
        h->type = MAX(h->type, span.type);
        if (session && !session->end)
            writes_overtake(p, i, span.type);
    }
}

static void check_mapping(struct program *p)
{
    p->mapped = true;
    for (unsigned i = 0; i < POSITIONS; i++)
        if (p->holds[i].session && !p->holds[i].session->end)
            check_exclusion(p, p->holds[i].session);
}

/* ---- refusals ---- */

static bool all_are_healthy_since(const struct sim_locks *l, uint64_t us)
{
    for (const struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts; m++)
        if (!mount_is_healthy_since(m, us))
            return false;
    return l->disturbed_us <= us;
}

static bool is_contested_at(const struct program *p, unsigned position, enum lock_type type)
{
    for (enum lock_type other = LOCK_SHARED; other <= LOCK_EXCLUSIVE; other++)
        if (types_conflict(type, other) && p->file->wanted_us[position][other] + LINGER_US >= p->call.began_us)
            return true;
    for (const struct program *other = rival_after(p, NULL); other; other = rival_after(p, other)) {
        struct span wanted = other->call.active ? span_wanted(other) : (struct span){0};
        if (types_conflict(type, other->holds[position].type) ||
            (position >= wanted.first && position <= wanted.last && types_conflict(type, wanted.type)))
            return true;
    }
    return false;
}

/* True if the call has met a claim that an operator has ended, and that its mount had not given up yet (P159). */
static bool meets_revoked_claim(const struct program *p)
{
    for (unsigned i = 0; i < p->mount->sim->locks->n_mounts; i++) {
        const struct session *both[] = {p->file->claims[i], p->file->lost[i]};
        for (size_t k = 0; k < ARRAY_LEN(both); k++)
            if (both[k] && both[k]->kept_until_us > p->call.began_us)
                return true;
    }
    return false;
}

/* A mapping makes all locks of its mount on that file conflict with all others. */
static void check_refusal(const struct program *p, const char *what)
{
    struct span span = p->file->was_mapped ? (struct span){0, POSITIONS - 1, LOCK_EXCLUSIVE} : span_wanted(p);
    if (!all_are_healthy_since(p->mount->sim->locks, recovery_before(p->call.began_us)) || meets_revoked_claim(p))
        return;
    for (unsigned i = span.first; i <= span.last; i++)
        if (is_contested_at(p, i, span.type))
            return;
    FAIL(p, "its call ends with \"%s\", but nobody holds or wants the lock", what);
}

static void check_no_conflict(const struct program *p)
{
    const struct session *own = p->file->claims[p->mount->index];
    if (own && own->end == SESSION_BROKEN)
        return;
    for (const struct program *other = rival_after(p, NULL); other; other = rival_after(p, other))
        for (unsigned i = p->call.span.first; i <= p->call.span.last; i++) {
            const struct hold *h = &other->holds[i];
            uint64_t conflicts_since_us = p->call.span.type == LOCK_SHARED ? h->exclusive_us : h->since_us;
            if (types_conflict(h->type, p->call.span.type) && h->session && !h->session->end &&
                conflicts_since_us < p->call.began_us && p->file->n_names)
                FAIL(p, "its test finds no conflict, but m%u.%u holds position %u", other->mount->index, other->index,
                     i);
        }
}

static void check_gone(const struct program *p)
{
    const struct file *f = p->file;
    if (f->n_names)
        FAIL(p, "its call fails with ESTALE, but the file has %u names", f->n_names);
    for (const struct program *other = rival_after(p, NULL); other && !f->n_names; other = rival_after(p, other))
        for (const struct hold *h = other->holds; h < other->holds + POSITIONS; h++)
            if (h->session && !h->session->end && !f->n_renames)
                FAIL(p, "its call fails with ESTALE, but m%u.%u holds a lock", other->mount->index, other->index);
}

static void check_error(const struct program *p, int err)
{
    bool may_time_out = p->mount->timeout_us && (!mount_is_healthy_since(p->mount, recovery_before(p->call.began_us)) ||
                                                 meets_revoked_claim(p));
    bool is_unlock = p->call.kind != LOCK_CALL_MAP && !p->call.span.type;
    if (err == EIO && !is_unlock)
        sessions_check_loss(p->mount, 1u << p->file->dir | 1u << p->name.dir, p->file, p->call.began_us,
                            "a lock call fails with EIO");
    else if (err == EAGAIN && p->call.kind != LOCK_CALL_WAIT && !is_unlock)
        check_refusal(p, strerror(err));
    else if (err == ESTALE && !is_unlock)
        check_gone(p);
    else if (err != EHOSTDOWN || !may_time_out)
        FAIL(p, "its call fails with \"%s\"", strerror(err));
}

void calls_ended(struct program *p, const struct lock_result *r)
{
    const struct call *c = &p->call;
    p->file->was_mapped |= p->mapped || c->kind == LOCK_CALL_MAP;
    struct span wanted = span_wanted(p);
    if (r && r->err) {
        check_error(p, r->err);
    } else if (r && c->kind == LOCK_CALL_MAP) {
        check_mapping(p);
    } else if (r && c->kind == LOCK_CALL_TEST) {
        if (r->conflict.range.type)
            check_refusal(p, "a conflict");
        else
            check_no_conflict(p);
    } else if (r) {
        if (raises(p))
            granted(p);
        calls_unlock(p, c->span);
    }
    note_wanted(p, wanted);
}

/* ---- waits ---- */

void calls_check_waits(struct sim *s)
{
    struct sim_locks *l = s->locks;
    if (l->disturbances_seen != sim_disturbances(s) || l->healed_us > s->now_us)
        l->disturbed_us = MAX(l->disturbed_us, s->now_us);
    l->disturbances_seen = sim_disturbances(s);
    for (const struct sim_mount *m = l->mounts; m < l->mounts + l->n_mounts; m++) {
        const struct sim_outage *o = &m->caller->outage;
        /* A mount that reaches only some groups keeps its locks while it cannot flush. */
        bool is_cut_off = !o->dead && (o->mute || o->deaf);
        l->disturbed_us = MAX(l->disturbed_us, is_cut_off ? s->now_us : o->until_us);
    }
    for (unsigned i = 0; i < l->n_mounts * PROGRAMS; i++) {
        const struct program *p = &l->mounts[i / PROGRAMS].programs[i % PROGRAMS];
        if (p->call.active && !p->mount->caller->outage.dead &&
            s->now_us > MAX(p->call.began_us, l->disturbed_us + TAKEOVER_US) + WAIT_US)
            FAIL(p, "its call has waited since %.3f s", (double)p->call.began_us / 1e6);
    }
}
