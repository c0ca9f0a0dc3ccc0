#include "kv/cache/recorder.h"

struct recorder *recorder_new(void) { return mem_zalloc(sizeof(struct recorder)); }

void recorder_free(struct recorder *r)
{
    mem_free(r->inodes);
    buf_release(&r->names);
    buf_release(&r->change);
    buf_release(&r->children);
    buf_release(&r->read);
    mem_free(r);
}

void attr_fact_put(struct buf *out, const struct kv_attr *attr)
{
    fact_put(out, &(struct fact){.kind = FACT_ATTR, .key = attr->ino, .attr = *attr});
}

void name_fact_put(struct buf *out, uint64_t dir, struct bytes name, uint64_t ino)
{
    uint64_t key = dir ? dir : lease_key_of_root_name(name);
    fact_put(out, &(struct fact){.kind = FACT_NAME, .key = key, .name = name, .ino = ino});
}

/* ---- a command ---- */

void kv_report_changes(struct kv *k, bool on) { k->recorder->reports_changes = on; }

void recorder_begin_command(struct recorder *r)
{
    r->n_inodes = 0;
    r->created = 0;
    buf_clear(&r->names);
    buf_clear(&r->change);
}

/* A command touches at most a handful of inodes. */
static void inode_note(struct recorder *r, const struct fact *f)
{
    unsigned at = 0;
    while (at < r->n_inodes && r->inodes[at].key != f->key)
        at++;
    ARRAY_RESERVE_ONE(r->inodes, r->n_inodes, r->inodes_room);
    r->inodes[at] = *f;
    r->n_inodes = MAX(r->n_inodes, at + 1);
}

void recorder_attr(struct recorder *r, const struct kv_attr *attr)
{
    if (!r->reports_changes || attr->alias)
        return;
    struct fact f = {.kind = FACT_ATTR, .key = attr->ino, .attr = *attr};
    f.attr.links = attr->links > 1 ? attr->links : 0; /* The row gives a single name back as 0. */
    inode_note(r, &f);
}

void recorder_created(struct recorder *r, const struct kv_attr *attr)
{
    if (!r->reports_changes)
        return;
    r->created = attr->ino;
    if (attr->type == KV_DIR)
        fact_put(&r->names, &(struct fact){.kind = FACT_LAST_PAGE, .key = attr->ino});
}

void recorder_gone(struct recorder *r, uint64_t ino)
{
    if (r->reports_changes)
        inode_note(r, &(struct fact){.kind = FACT_GONE, .key = ino});
}

void recorder_name(struct recorder *r, uint64_t dir, struct bytes name, uint64_t ino)
{
    if (r->reports_changes)
        name_fact_put(&r->names, dir, name, ino);
}

void recorder_end_command(struct recorder *r, const struct kv_request *q)
{
    for (unsigned i = 0; i < r->n_inodes; i++) {
        r->inodes[i].attr = kv_attr_for(q, r->inodes[i].attr);
        fact_put(&r->change, &r->inodes[i]);
    }
    buf_put(&r->change, buf_bytes(&r->names));
}

struct change_facts kv_change_facts(const struct kv *k)
{
    return (struct change_facts){buf_bytes(&k->recorder->change), k->recorder->created};
}

/* ---- a read ---- */

void recorder_child(struct recorder *r, struct bytes name, const struct kv_attr *attr, struct bytes value)
{
    fact_put(&r->children, &(struct fact){.kind = FACT_NAME, .name = name, .ino = attr->ino});
    attr_fact_put(&r->children, attr);
    const bool is_free = r->takes_tiny_values && value.len <= READ_TINY_BYTES;
    if (!value.len || !(is_free || r->values_left) || value.len > r->value_bytes_left)
        return;
    fact_put(&r->children, &(struct fact){.kind = FACT_VALUE, .key = attr->ino, .value = value});
    r->values_left -= !is_free;
    r->value_bytes_left -= value.len;
}

void recorder_child_acl(struct recorder *r, uint64_t ino, struct bytes acl)
{
    if (acl.len > MIN(READ_TINY_BYTES, r->value_bytes_left))
        return;
    fact_put(&r->children, &(struct fact){.kind = FACT_ACL, .key = ino, .value = acl});
    r->value_bytes_left -= acl.len;
}

struct bytes kv_read_facts(const struct kv *k) { return buf_bytes(&k->recorder->read); }
