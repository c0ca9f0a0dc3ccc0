#include "fuse/core/call/owned.h"

#include "base/quote.h"
#include "kv/volume/protocol.h"

#define REPLY_US 1000000u

struct owned_search {
    struct key keys[2];
    unsigned next;
    call_then *then;
};

static void finish(struct call *c, const char *sentence)
{
    call_then *then = c->owned_search->then;
    mem_free(c->owned_search);
    c->owned_search = NULL;
    then(c, RGKV_OWNED, sentence);
}

static void finish_with_owner(struct call *c, const struct volume_entry *volume)
{
    struct buf sentence = {0};
    struct rollback_mark mark;
    buf_printf(&sentence, "the volume ");
    quote_name(&sentence, volume->name);
    if (rollback_mark_parse(volume->mark, &mark)) {
        buf_printf(&sentence, " can only be read: ");
        rollback_mark_explain(&sentence, volume->name, &mark, volume_entry_is_in_use(volume));
    } else {
        buf_printf(&sentence, " is owned by a mount on ");
        quote_name(&sentence, volume->host);
        buf_printf(&sentence, "; other mounts can only read it");
    }
    finish(c, buf_string(&sentence));
    buf_release(&sentence);
}

static void request_next(struct call *c);

static void replied(struct call *c, const struct client_effect *e)
{
    const struct owned_search *s = c->owned_search;
    struct reader r = reader_of(e->err ? BYTES_EMPTY : e->reply->data);
    struct volume_entry volume;
    bool answered = !e->err || e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR;
    if (volume_entry_next(&r, &volume) && (volume.token || volume.mark.len))
        finish_with_owner(c, &volume);
    else if (answered && s->next < ARRAY_LEN(s->keys) && s->keys[s->next].len)
        request_next(c);
    else
        finish(c, rgkv_err_sentence(RGKV_OWNED));
}

static void request_next(struct call *c)
{
    struct owned_search *s = c->owned_search;
    struct kv_request q = {.op = KV_VOLUME_STAT, .key = key_bytes_of(&s->keys[s->next++]), .data = VOLUME_WITH_MARKS};
    c->since_us = mount_now_us(c->m);
    call_ask_within(c, &(struct client_request){.kind = CLIENT_KV, .kv = &q}, REPLY_US, replied);
}

static void copy_key(struct bytes key, struct key *ret_k)
{
    ret_k->len = MIN(key.len, KEY_BYTES_MAX);
    if (ret_k->len)
        memcpy(ret_k->text, key.data, ret_k->len);
}

void owned_explain(struct call *c, struct bytes key, struct bytes key2, call_then *then)
{
    struct owned_search *s = c->owned_search = mem_alloc(sizeof *s);
    *s = (struct owned_search){.then = then};
    copy_key(key, &s->keys[0]);
    copy_key(key2, &s->keys[1]);
    request_next(c);
}

/* The key of a request by number is only a hint, and may be out of date. */
void owned_explain_request(struct call *c, const struct kv_request *refused, call_then *then)
{
    uint8_t room[KEY_NUMBER_BYTES];
    struct bytes key2 = BYTES_EMPTY;
    if (kv_op_renames(refused->op) || refused->op == KV_HARD_LINK)
        key2 = refused->key2;
    else if (kv_by_number(refused))
        key2 = key_for_ino(refused->ino, room);
    owned_explain(c, refused->key, key2, then);
}
