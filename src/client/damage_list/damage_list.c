#include "client/damage_list/damage_list.h"

#include <stdlib.h>

#include "base/array.h"
#include "client/damage_list/paths.h"

struct linked_file {
    uint64_t ino;
};

struct shard_search {
    enum damage_pass pass;
    struct buf cursor; /* The data of the next request. Empty: the pass begins. */
    bool needs_names;  /* Both passes have ended, and the controller's list of snapshots comes next. */
    struct shard_findings found;
    struct linked_file *linked; /* The found files that have several names; sorted. */
    unsigned n_linked;
};

struct damage_list {
    bool *done;     /* For each shard. */
    uint32_t shard; /* The shard of `search`. */
    struct shard_search search;
    struct kv_request request;
    struct damage_lines lines;
};

struct damage_list *damage_list_new(uint32_t nshards, uint64_t root)
{
    struct damage_list *l = mem_alloc(sizeof(*l));
    *l = (struct damage_list){.done = mem_alloc(nshards * sizeof(bool)), .lines = {.nshards = nshards, .root = root}};
    for (uint32_t shard = 0; shard < nshards; shard++)
        l->done[shard] = root && shard != kv_ino_shard(root, nshards);
    return l;
}

static void search_clear(struct shard_search *s)
{
    buf_release(&s->cursor);
    buf_release(&s->found.records);
    buf_release(&s->found.snapshots);
    mem_free(s->linked);
    *s = (struct shard_search){0};
}

void damage_list_free(struct damage_list *l)
{
    if (!l)
        return;
    search_clear(&l->search);
    buf_release(&l->lines.text);
    mem_free(l->done);
    mem_free(l);
}

bool damage_list_request(struct damage_list *l, struct client_request *ret_q)
{
    struct shard_search *s = &l->search;
    for (; l->shard < l->lines.nshards && l->done[l->shard]; l->shard++)
        search_clear(s);
    if (!s->cursor.len)
        damage_cursor_put(&s->cursor, &(struct damage_cursor){.pass = s->pass});
    l->request = (struct kv_request){.op = KV_DAMAGE_LIST, .shard = l->shard, .data = buf_bytes(&s->cursor)};
    if (s->needs_names)
        *ret_q = (struct client_request){.kind = CLIENT_READ, .read = CTRL_READ_ALL_SNAPSHOTS, .number = l->lines.root};
    else
        *ret_q = (struct client_request){.kind = CLIENT_KV, .kv = &l->request};
    return l->shard < l->lines.nshards;
}

/* ---- replies ---- */

static enum rgkv_err take_clean_shards(struct damage_list *l, struct reader *r)
{
    while (r->ok && r->rest.len)
        l->done[read_at_most(r, sizeof(uint32_t), l->lines.nshards - 1)] = true;
    return r->ok && l->done[l->shard] ? RGKV_OK : RGKV_PROTOCOL;
}

static void take_record(struct shard_search *s, const struct damage_record *d)
{
    unsigned at = ARRAY_SEARCH(s->linked, s->n_linked, ino, d->ino);
    bool is_linked = at < s->n_linked && s->linked[at].ino == d->ino;
    if (!is_linked && dentry_is_shared(d->dentry)) {
        s->linked = array_insert(s->linked, &s->n_linked, sizeof(*s->linked), at);
        s->linked[at].ino = d->ino;
    }
    if (is_linked || d->kind != DAMAGE_ALIAS)
        damage_record_put(&s->found.records, d);
}

static enum rgkv_err end_shard(struct damage_list *l, struct bytes snapshot_list)
{
    l->done[l->shard] = true;
    return damage_lines_add(&l->lines, &l->search.found, snapshot_list);
}

static enum rgkv_err end_pass(struct damage_list *l, struct bytes snapshots)
{
    struct shard_search *s = &l->search;
    if (s->pass == DAMAGE_PASS_FILES && s->n_linked) {
        s->pass = DAMAGE_PASS_LINKS;
        buf_clear(&s->cursor);
        return RGKV_OK;
    }
    buf_set(&s->found.snapshots, snapshots);
    s->needs_names = snapshots.len > 0;
    return s->needs_names ? RGKV_OK : end_shard(l, BYTES_EMPTY);
}

enum rgkv_err damage_list_reply(struct damage_list *l, struct bytes data)
{
    struct shard_search *s = &l->search;
    if (s->needs_names)
        return end_shard(l, data);
    struct reader r = reader_of(data);
    enum damage_reply reply = read_at_most(&r, 1, DAMAGE_LAST);
    if (reply == DAMAGE_CLEAN)
        return take_clean_shards(l, &r);
    uint64_t revision = read_le64(&r);
    if (!s->found.revision)
        s->found.revision = revision;
    struct reader records = reader_of(read_bytes(&r, read_le32(&r)));
    for (struct damage_record d; damage_record_next(&records, &d);)
        take_record(s, &d);
    if (!r.ok || !records.ok)
        return RGKV_PROTOCOL;
    if (reply == DAMAGE_LAST)
        return end_pass(l, r.rest);
    buf_set(&s->cursor, r.rest);
    return damage_cursor_parse(r.rest, &(struct damage_cursor){0}) ? RGKV_OK : RGKV_PROTOCOL;
}

/* ---- the text ---- */

static int line_cmp(const void *a, const void *b)
{
    return bytes_cmp(*(const struct bytes *)a, *(const struct bytes *)b);
}

/* A row that changed during the search was found as a live row and as an old row, so equal lines are printed once. */
void damage_list_print(const struct damage_list *l, struct buf *out)
{
    struct bytes *lines = NULL;
    size_t n = 0, room = 0;
    for (struct bytes rest = buf_bytes(&l->lines.text); rest.len;) {
        ARRAY_RESERVE_ONE(lines, n, room);
        lines[n++] = bytes_take_field(&rest, '\n');
    }
    if (n)
        qsort(lines, n, sizeof(*lines), line_cmp);
    for (size_t i = 0; i < n; i++) {
        if (i && bytes_eq(lines[i], lines[i - 1]))
            continue;
        buf_put(out, lines[i]);
        buf_put_u8(out, '\n');
    }
    if (l->lines.snapshot_paths > DAMAGE_SNAPSHOT_PATHS_MAX)
        buf_printf(out, "incomplete: further snapshots are hit; they appear when the listed ones are dropped\n");
    mem_free(lines);
}
