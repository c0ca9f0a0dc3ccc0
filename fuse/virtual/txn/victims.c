#include "fuse/virtual/txn/victims.h"

#include "fuse/shared/open/siblings.h"
#include "fuse/shared/open/writeback.h"

/* A file with an upload is treated as if another mount removed it: a commit would publish half of its value. */
void victims_add(struct victims *v, struct inode *n)
{
    if (!n || n->type != KV_FILE || !n->handles || !n->ino || n->orphan || handle_uploading(n))
        return;
    ARRAY_RESERVE_ONE(v->files, v->n, v->cap);
    v->files[v->n++] = inode_ref(n);
    writeback_block(v->call.m, n);
}

/* ---- before the commit ---- */

static void drain_next(struct call *c, enum rgkv_err err, const char *why)
{
    struct victims *v = (struct victims *)c;
    if (err)
        call_reply_err(c, err, why);
    else if (v->next < v->n)
        writeback_drain(v->files[v->next++], c, drain_next);
    else
        v->then(c);
}

void victims_drain(struct victims *v, void (*then)(struct call *c))
{
    v->next = 0;
    v->then = then;
    drain_next(&v->call, RGKV_OK, "");
}

/* ---- after it ---- */

static void check_next(struct victims *v);

/* The file may have other names, or another mount may have renamed it. So the store decides. */
static void checked(struct call *c, const struct client_effect *e)
{
    struct victims *v = (struct victims *)c;
    struct inode *n = v->files[v->next++];
    if (e->err == RGKV_NOT_FOUND)
        n->removed_here = held_nameless(c->m, n);
    if (e->err && e->err != RGKV_NOT_FOUND)
        v->then(c);
    else
        check_next(v);
}

static void check_next(struct victims *v)
{
    if (v->next < v->n)
        call_ask_node(&v->call, v->files[v->next], &(struct kv_request){.op = KV_STAT}, checked);
    else
        v->then(&v->call);
}

void victims_keep(struct victims *v, void (*then)(struct call *c))
{
    v->next = 0;
    v->then = then;
    check_next(v);
}

void victims_release(struct victims *v)
{
    struct mount *m = v->call.m;
    for (unsigned i = 0; i < v->n; i++) {
        writeback_unblock(m, v->files[i]);
        inode_unref(&m->inodes, v->files[i]);
    }
    mem_free((void *)v->files);
    v->files = NULL;
    v->n = v->cap = 0;
}
