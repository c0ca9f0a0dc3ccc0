/* The programs of a mount and its kernel. A change enters the model when it is called, because the store may have it
 * before the call returns. It leaves the model again if it is refused. */
#include "kv/lock/protocol.h"
#include "tests/sim/outages.h"
#include "tests/sim/volumes/model.h"

#define BURST_MAX 8u
#define BACKLOG_MAX 200u /* Programs pause with so many states that are not stored. */

static struct program *writer_of(struct volume_mount *m) { return &m->programs[0]; }

/* ---- the kernel ---- */

static bool is_in_use(const struct volume_mount *m, unsigned slot)
{
    const struct model_file *f = &mount_files(m)->files[slot];
    for (unsigned name = 0; name < MODEL_NAMES; name++)
        if (f->children[name] && m->kernel[f->children[name]].holds)
            return true;
    for (const struct program *p = m->programs; p < m->programs + PROGRAMS; p++)
        if ((p->busy || (p == m->programs && m->undecided)) && (p->call.file == slot || p->call.dir2 == slot))
            return true;
    return false;
}

static void forget(struct volume_mount *m, unsigned slot)
{
    struct kernel_file *k = &m->kernel[slot];
    uint64_t ino = mount_files(m)->files[slot].stat.ino;
    if (!k->holds || is_in_use(m, slot))
        return;
    if (k->open && k->changed) {
        buf_put_le64(&m->sim->volumes->closed, ino);
        volume_writer_closed(m->volume, ino);
    }
    if (k->open)
        volume_close(m->volume, ino);
    volume_forget(m->volume, ino, k->holds);
    k->holds = 0;
    k->open = false;
}

bool volumes_have_closed(const struct sim *s, uint64_t ino)
{
    struct reader r = reader_of(s->volumes ? buf_bytes(&s->volumes->closed) : BYTES_EMPTY);
    while (r.rest.len)
        if (read_le64(&r) == ino)
            return true;
    return false;
}

static void hold(struct volume_mount *m, const struct model_call *c, const struct volume_stat *a)
{
    struct model *files = mount_files(m);
    unsigned slot = model_slot_of(files, a->ino);
    if (slot == MODEL_FILES && c->call.op == VOLUME_LOOKUP && m->tentative) {
        volume_forget(m->volume, a->ino, 1);
        return;
    }
    if (slot == MODEL_FILES)
        slot = c->call.op == VOLUME_LOOKUP ? files->files[c->file].children[c->name] : c->created;
    struct volume_stat *known = &files->files[slot].stat;
    if (known->ino && known->ino != a->ino)
        sim_fail(m->sim, "volume: a file has changed its number from %lx to %lx", known->ino, a->ino);
    known->ino = a->ino;
    m->kernel[slot].holds++;
    if (S_ISREG(a->mode) && !m->kernel[slot].open && volumes_draw(m->sim->volumes, 2)) {
        m->kernel[slot].open = true;
        volume_open(m->volume, a->ino);
    }
}

void programs_evict(struct volume_mount *m, uint64_t dir, struct bytes name)
{
    unsigned at = model_slot_of(mount_files(m), dir);
    unsigned slot = at < MODEL_FILES ? mount_files(m)->files[at].children[name.data[0] - 'a'] : MODEL_ROOT;
    if (!m->kernel[slot].open)
        forget(m, slot);
}

/* ---- changes ---- */

static void change_begin(struct volume_mount *m, struct program *p)
{
    struct model *files = model_copy(mount_files(m));
    enum rgkv_err err = model_change(files, &p->call);
    model_print_answer(files, &p->call, err, &p->answers);
    if (err) {
        model_free(files);
        return;
    }
    for (struct program *reader = p + 1; reader < m->programs + PROGRAMS; reader++)
        if (reader->busy)
            model_print_answer(files, &reader->call, RGKV_OK, &reader->answers);
    bool may_do_nothing = p->call.call.op == VOLUME_RENAME || p->call.call.op == VOLUME_SETXATTR;
    bool does_nothing = may_do_nothing && model_equal(mount_files(m), files, NULL);
    p->position = does_nothing ? 0 : m->n_states;
    m->tentative = true;
    states_add(m, files);
}

static void change_keep(struct volume_mount *m)
{
    const struct model *files = mount_files(m);
    for (unsigned slot = 0; slot < MODEL_FILES; slot++)
        if (files->files[slot].stat.ctime_ns == writer_of(m)->call.call.now_ns)
            m->kernel[slot].changed = m->n_states - 1;
    /* If a load is still in flight, the call has waited for that load until it was no longer needed. */
    if (mount_loads_since(m, writer_of(m)->began_us))
        states_note_load(m);
    m->tentative = m->undecided = false;
    m->sim->counts.volume_changes++;
    strike_moment(m, MOMENT_QUEUED, m->batches + 1);
}

static void change_undo(struct volume_mount *m)
{
    if (m->stored == m->n_states - 1) {
        sim_fail(m->sim, "volume: the store has a change that was refused");
        return;
    }
    model_free(m->states[--m->n_states].files);
    m->tentative = m->undecided = false;
}

void programs_applied(struct volume_mount *m)
{
    if (m->undecided)
        change_keep(m);
    else
        sim_fail(m->sim, "volume: a change is applied that no program has left undecided");
}

/* ---- results ---- */

static bool writes_back(const struct model_call *c) { return c->call.flags & VOLUME_WRITE_BACK; }

static bool is_for_room(const struct volume_mount *m, const struct program *p, enum rgkv_err err)
{
    const struct sim_volumes *z = m->sim->volumes;
    bool disk_was_full = p->began_us < z->roomy_us;
    return p == m->programs && m->tentative && !writes_back(&p->call) &&
           (err == RGKV_QUOTA ? z->limited : err == RGKV_NO_SPACE && disk_was_full);
}

static bool waits_for_store(const struct volume_mount *m, const struct model_call *c)
{
    return c->call.op == VOLUME_SYNC ||
           (model_call_changes(c) && !writes_back(c) && (c->call.flags & VOLUME_DURABLE || m->options.commit_each));
}

static void check_stored(struct volume_mount *m, const struct program *p)
{
    struct sim_volumes *z = m->sim->volumes;
    if (!state_is_stored(m, p->position))
        sim_fail(m->sim, "volume: client %u has synced its change %u, but the store has only %u", m->caller->index,
                 p->position, m->stored);
    if (p->position <= m->stored)
        z->floor = MAX(z->floor, m->states[p->position].snapshot);
    m->sim->counts.volume_syncs++;
}

static void check_links(struct volume_mount *m, const struct volume_stat *a)
{
    unsigned slot = model_slot_of(mount_files(m), a->ino);
    if (S_ISDIR(a->mode) && a->links != 1 && !m->tentative && slot < MODEL_FILES &&
        a->links != mount_files(m)->files[slot].stat.links)
        sim_fail(m->sim, "volume: a directory counts %u links, not %u", a->links,
                 mount_files(m)->files[slot].stat.links);
}

static void check_answer(struct volume_mount *m, const struct program *p, const struct volume_result *r)
{
    struct buf got = {0};
    model_print_result(&p->call, r, &got);
    if (!memmem(p->answers.data, p->answers.len, got.data, got.len))
        sim_fail(m->sim, "volume: call %u of client %u gives %s %.*s, not %.*s", p->call.call.op, m->caller->index,
                 rgkv_err_name(r->err), (int)got.len, (const char *)got.data, (int)p->answers.len,
                 (const char *)p->answers.data);
    else if (!r->err && r->has_file)
        check_links(m, &r->file);
    buf_release(&got);
}

/* An operator's command waits for no lease, so the mount may answer until it learns of that. It may then also load what
 * the next owner has written. A result that has waited for the store is about the past. */
static void check_former_owner(struct volume_mount *m, const struct program *p)
{
    bool is_stored = p == writer_of(m) && m->tentative && state_is_stored(m, p->position);
    if (!waits_for_store(m, &p->call) && !is_stored && (m->expired || m->sim->now_us > m->ended_us + LEASE_TRUST_US))
        sim_fail(m->sim, "volume: client %u answers call %u after its ownership has ended", m->caller->index,
                 p->call.call.op);
}

static bool holds_file(const struct model_call *c)
{
    return c->call.op == VOLUME_LOOKUP || (c->call.op >= VOLUME_CREATE && c->call.op <= VOLUME_LINK);
}

static void answered(struct volume_mount *m, struct program *p, const struct volume_result *r, bool is_safe)
{
    bool changes = model_call_changes(&p->call);
    if (m->ended_us && !writes_back(&p->call)) /* No program sees that result. */
        check_former_owner(m, p);
    if (changes && m->tentative && r->err)
        change_undo(m);
    else if (changes && m->tentative)
        change_keep(m);
    if (!r->err && is_safe && waits_for_store(m, &p->call))
        check_stored(m, p);
    if (!m->ended_us)
        check_answer(m, p, r);
    if (!r->err && !m->ended_us && !m->sim->failed && holds_file(&p->call))
        hold(m, &p->call, &r->file);
    if (p == writer_of(m) && m->undecided && !r->err) /* The sync has come without a VOLUME_APPLIED. */
        change_undo(m);
}

void program_done(struct volume_mount *m, struct program *p, const struct volume_result *r)
{
    struct sim *s = m->sim;
    if (!p->busy)
        sim_fail(s, "volume: a call of client %u ends twice", m->caller->index);
    p->busy = false;
    if (s->verbose)
        sim_trace(s, "volume: program %u: %s", (unsigned)(p - m->programs), rgkv_err_name(r->err));
    if (r->err == RGKV_FENCED && volume_status(m->volume, s->now_us).state >= VOLUME_REFUSED)
        return;
    bool is_refused = is_for_room(m, p, r->err);
    s->counts.volume_refusals += is_refused;
    if (!is_refused && !(r->err == RGKV_STOPPED && m->stopped && !writes_back(&p->call)))
        answered(m, p, r, true);
    else if (model_call_changes(&p->call) && m->tentative)
        change_undo(m);
}

static void cancel(struct volume_mount *m, struct program *p)
{
    struct volume_result r;
    enum volume_cancelled outcome = volume_cancel(m->volume, p, &r);
    sim_trace(m->sim, "volume: program %u is interrupted: %u", (unsigned)(p - m->programs), outcome);
    p->busy = false;
    if (!model_call_changes(&p->call))
        return;
    if (outcome == VOLUME_NOT_SAFE)
        answered(m, p, &r, false);
    else if (outcome == VOLUME_UNDECIDED)
        m->undecided = true;
    else if (m->tentative)
        change_undo(m);
}

void programs_cancel(struct volume_mount *m)
{
    for (struct program *p = m->programs; p < m->programs + PROGRAMS; p++)
        if (p->busy)
            cancel(m, p);
}

/* ---- calls ---- */

static void fill_call(struct volume_mount *m, struct model_call *c)
{
    struct volume_call *q = &c->call;
    const struct model *files = mount_files(m);
    bool is_xattr = q->op >= VOLUME_GETXATTR && q->op <= VOLUME_REMOVEXATTR;
    q->ino = files->files[c->file].stat.ino;
    q->dir2 = files->files[c->dir2].stat.ino;
    q->name = bytes_str(is_xattr ? model_xattr_name(c->name) : model_name(c->name));
    q->name2 = bytes_str(model_name(c->name2));
    q->data = blob_bytes(c->data);
    q->now_ns = ++m->sim->volumes->clock_ns;
    if (m->sim->verbose)
        sim_trace(m->sim, "volume: call %u at %ld, flags %x: %lx %s, %lx %s, range %lu+%lu, set %x, mode %o", q->op,
                  q->now_ns, q->flags, q->ino, q->name.data, q->dir2, q->name2.data, q->offset, q->length, q->set,
                  q->mode);
}

static void read_begin(struct volume_mount *m, struct program *p)
{
    unsigned newest = m->n_states - 1;
    bool is_dir = S_ISDIR(mount_files(m)->files[p->call.file].stat.mode);
    p->position = is_dir ? newest - m->tentative : m->kernel[p->call.file].changed;
    model_print_answer(mount_files(m), &p->call, RGKV_OK, &p->answers);
    if (m->tentative)
        model_print_answer(m->states[newest - 1].files, &p->call, RGKV_OK, &p->answers);
}

void program_begin(struct volume_mount *m, struct program *p, const struct model_call *c)
{
    struct volume_result r;
    blob_unref(p->call.data);
    buf_clear(&p->answers);
    *p = (struct program){.busy = true, .began_us = m->sim->now_us, .call = *c, .answers = p->answers};
    fill_call(m, &p->call);
    if (model_call_changes(c))
        change_begin(m, p);
    else
        read_begin(m, p);
    if (volume_call(m->volume, &p->call.call, p, m->sim->now_us, &r))
        program_done(m, p, &r);
    mount_take_volume_effects(m);
}

static void program_step(struct volume_mount *m, struct program *p)
{
    struct sim_volumes *z = m->sim->volumes;
    struct model_call c = {.call.op = VOLUME_SYNC};
    if (p->busy && !volumes_draw(z, 100))
        cancel(m, p);
    else if (p->busy)
        return;
    else if (p != writer_of(m) ? draw_read(m, &c)
                               : m->undecided || (m->n_states - m->stored < BACKLOG_MAX && draw_change(m, &c)))
        program_begin(m, p, &c);
}

/* The mount fails a last call, and then its process ends. */
static void finish(struct volume_mount *m)
{
    struct volume_result r;
    struct volume_call c = {.op = VOLUME_GETATTR, .ino = volume_root(m->volume)};
    for (struct program *p = m->programs; p < m->programs + PROGRAMS; p++)
        if (p->busy)
            sim_fail(m->sim, "volume: a call of client %u waits although the mount has ended", m->caller->index);
    if (!volume_call(m->volume, &c, m, m->sim->now_us, &r) || !r.err)
        sim_fail(m->sim, "volume: client %u takes a call although the mount has ended", m->caller->index);
    outage_kill(m->sim, m->caller);
}

static bool serves(const struct volume_mount *m)
{
    return !m->sim->failed && !m->stopped && (m->state == VOLUME_OWNED || m->state == VOLUME_UNCONFIRMED);
}

void programs_step(struct volume_mount *m)
{
    struct sim_volumes *z = m->sim->volumes;
    for (unsigned n = z->paused ? 0 : 1 + volumes_draw(z, BURST_MAX); n && serves(m); n--) {
        program_step(m, &m->programs[volumes_draw(z, 2) ? 0 : 1 + volumes_draw(z, PROGRAMS - 1)]);
        forget(m, volumes_draw(z, MODEL_FILES));
    }
    mount_run(m);
    if (m->state >= VOLUME_REFUSED && (m->state != VOLUME_LOST || m->ended_us))
        finish(m);
    volumes_later(m->sim, m->caller, EVENT_PROGRAMS, 1 + volumes_draw(z, z->gap_us));
}
