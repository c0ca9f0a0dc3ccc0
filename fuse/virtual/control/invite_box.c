#include "fuse/virtual/control/invite_box.h"

void invite_key_release(struct buf *key)
{
    if (key->len)
        explicit_bzero(key->data, key->len);
    buf_release(key);
}

static struct invite_box *box_find(const struct invite_boxes *b, struct invite_origin origin)
{
    for (unsigned i = 0; i < b->n; i++)
        if (b->all[i].origin.uid == origin.uid && b->all[i].origin.mount_namespace == origin.mount_namespace)
            return &b->all[i];
    return NULL;
}

static struct invite_box *box_add(struct invite_boxes *b, struct invite_origin origin, enum invite_state state)
{
    b->all = mem_realloc(b->all, (b->n + 1) * sizeof *b->all);
    b->all[b->n] = (struct invite_box){.origin = origin, .state = state, .readers = 1};
    return &b->all[b->n++];
}

uint64_t invite_boxes_ask(struct invite_boxes *b, struct invite_origin origin, int thread)
{
    struct invite_box *box = box_find(b, origin);
    if (!box) {
        box = box_add(b, origin, INVITE_ASKED);
    } else if (box->state == INVITE_INHERITED || (box->state == INVITE_FAILED && thread && thread == box->thread)) {
        box->state = INVITE_ASKED;
    } else {
        box->state = INVITE_OVERLAPPING;
        box->readers++;
    }
    invite_key_release(&box->key);
    box->thread = thread;
    return box->ticket = ++b->last_ticket;
}

void invite_boxes_answer(struct invite_boxes *b, uint64_t ticket, struct bytes key)
{
    for (unsigned i = 0; i < b->n; i++)
        if (b->all[i].ticket == ticket && b->all[i].state == INVITE_ASKED) {
            b->all[i].state = key.len ? INVITE_READY : INVITE_FAILED;
            buf_set(&b->all[i].key, key);
        }
}

void invite_boxes_inherit(struct invite_boxes *b, struct invite_origin origin, struct bytes key)
{
    ASSERT(key.len && !box_find(b, origin));
    buf_set(&box_add(b, origin, INVITE_INHERITED)->key, key);
}

enum invite_outcome invite_boxes_take(struct invite_boxes *b, struct invite_origin origin, struct buf *ret_key)
{
    struct invite_box *box = box_find(b, origin);
    if (!box)
        return INVITE_NO_KEY;
    enum invite_outcome outcome = box->state == INVITE_OVERLAPPING ? INVITE_AMBIGUOUS
                                  : box->key.len                   ? INVITE_TAKEN
                                                                   : INVITE_NO_KEY;
    if (outcome == INVITE_TAKEN) {
        *ret_key = box->key;
        box->key = (struct buf){0};
    }
    if (!--box->readers) {
        invite_key_release(&box->key);
        *box = b->all[--b->n];
    }
    return outcome;
}

void invite_boxes_release(struct invite_boxes *b)
{
    for (unsigned i = 0; i < b->n; i++)
        invite_key_release(&b->all[i].key);
    mem_free(b->all);
    *b = (struct invite_boxes){0};
}

void invite_origin_archive(struct archive *a, struct invite_origin *origin)
{
    ARCHIVE_NUMBER(a, 1, origin->uid);
    ARCHIVE_NUMBER(a, 2, origin->mount_namespace);
}

static void box_archive(struct archive *a, struct invite_box *box)
{
    ARCHIVE_PART(a, 1, invite_origin_archive, &box->origin);
    ARCHIVE_NUMBER(a, 2, box->state);
    ARCHIVE_NUMBER(a, 3, box->readers);
    ARCHIVE_NUMBER(a, 4, box->ticket);
    ARCHIVE_NUMBER(a, 5, box->thread);
    archive_buf(a, 6, &box->key);
}

void invite_boxes_archive(struct archive *a, struct invite_boxes *b)
{
    ARCHIVE_VECTOR(a, 1, box_archive, b->all, b->n);
    ARCHIVE_NUMBER(a, 2, b->last_ticket);
}
