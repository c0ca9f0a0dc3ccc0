/* The first pass changes nothing. It sums up the cost, and finds directories that were renamed since the snapshot.
 * Moving such a directory back only saves copying, so a move that fails is skipped. */
#include "client/mirror/tasks.h"

#define MOVES_MAX 16384u

struct move {
    uint64_t ino;
    struct place from, to;
    UT_hash_handle hh;
};

/* ---- the survey ---- */

static void note_place(struct task *t, const struct kv_attr *side)
{
    struct move *move;
    if (!is_dir(side) || !t->parent || !t->parent->ino || is_same_file(t))
        return;
    HASH_FIND(hh, t->m->moves, &side->ino, sizeof side->ino, move);
    if (!move && HASH_COUNT(t->m->moves) == MOVES_MAX)
        return;
    if (!move) {
        move = mem_zalloc(sizeof *move);
        move->ino = side->ino;
        HASH_ADD(hh, t->m->moves, ino, sizeof move->ino, move);
    }
    place_set(side == &t->source ? &move->to : &move->from, t);
}

static void count(const struct task *t)
{
    struct mirror_cost *cost = &t->m->status.cost;
    struct pair *p = has_several_names(&t->source) ? pair_get(t) : NULL;
    uint64_t work_bytes = fill_work_bytes(t);
    cost->total_bytes += work_bytes + (t->target.type && !is_same_type(t) ? NAME_WORK_BYTES : 0);
    if (work_bytes && !(p && p->counted))
        cost->write_bytes += work_bytes - NAME_WORK_BYTES;
    if (p && !p->counted)
        cost->usage_bytes += kv_attr_allocated(&t->source);
    if (p)
        p->counted = true;
}

static void descend(struct task *t) { task_descend(t, task_end); }

void survey_visit(struct task *t)
{
    count(t);
    note_place(t, &t->source);
    note_place(t, &t->target);
    /* Pair each inode with itself before the prune makes other pairs, so that a file keeps its inode number. */
    if (is_same_file(t) && (has_several_names(&t->source) || has_several_names(&t->target)))
        pair_claim(t, t->target.ino);
    if (is_dir(&t->target))
        task_hold(t, descend);
    else if (is_dir(&t->source))
        descend(t);
    else
        task_end(t);
}

/* ---- the moves; the first entry of `moves` is the one in progress ---- */

static void drop_first(struct mirror *m)
{
    struct move *move = m->moves;
    HASH_DELETE(hh, m->moves, move);
    place_release(m, &move->from);
    place_release(m, &move->to);
    mem_free(move);
}

void moves_free(struct mirror *m)
{
    while (m->moves)
        drop_first(m);
}

static void next_move(struct task *t)
{
    task_let_go(t);
    drop_first(t->m);
    moves_make(t);
}

static void rename_with(struct task *t, uint32_t flags, step *then)
{
    const struct move *move = t->m->moves;
    task_try(t,
             (struct volume_call){.op = VOLUME_RENAME,
                                  .flags = flags,
                                  .ino = move->from.dir,
                                  .name = buf_bytes(&move->from.name),
                                  .dir2 = move->to.dir,
                                  .name2 = buf_bytes(&move->to.name)},
             then);
}

static void renamed(struct task *t)
{
    t->m->has_moved |= !t->reply.err;
    if (t->reply.err == RGKV_EXISTS)
        rename_with(t, VOLUME_EXCHANGE, renamed);
    else
        next_move(t);
}

/* Skips the move if an earlier exchange has put another directory at its old name. */
static void looked_up(struct task *t)
{
    if (t->ino == t->m->moves->ino)
        rename_with(t, VOLUME_NOREPLACE, renamed);
    else
        next_move(t);
}

void moves_make(struct task *t)
{
    const struct move *move;
    while ((move = t->m->moves) && !(move->from.dir && move->to.dir))
        drop_first(t->m);
    if (move)
        task_try(t,
                 (struct volume_call){.op = VOLUME_LOOKUP, .ino = move->from.dir, .name = buf_bytes(&move->from.name)},
                 looked_up);
    else
        task_end(t);
}
