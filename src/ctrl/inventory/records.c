#include "ctrl/inventory/records.h"

#include "base/array.h"
#include "ctrl/state.h"

const struct inventory *ctrl_inventory(const struct ctrl *c) { return &c->inventory; }

/* ---- encoding ---- */

static void put_text(struct buf *out, const char *text)
{
    static_assert(KEY_COMPONENT_BYTES_MAX <= UINT8_MAX, "the length of the longest text fits into a byte");
    buf_put_u8(out, (uint8_t)strlen(text));
    buf_put(out, bytes_str(text));
}

static void put_name(struct buf *out, const struct machine_name *name)
{
    put_text(out, name->host);
    put_text(out, name->addr);
}

/* Releases the value. */
static void put_change(struct buf *changes, enum inventory_record kind, uint64_t id, struct buf *value)
{
    buf_put_u8(changes, (uint8_t)kind);
    buf_put(changes, bytes_of(&(uint64_t){htobe64(id)}, sizeof(id)));
    buf_put_le16(changes, (uint16_t)value->len);
    buf_put(changes, buf_bytes(value));
    buf_release(value);
}

void inventory_put_machine(struct buf *changes, const struct inventory_machine *m)
{
    struct buf value = {0};
    put_name(&value, &m->name);
    buf_put_u8(&value, (uint8_t)m->standing);
    buf_put_le64(&value, m->successor);
    buf_put_le64(&value, m->silent_since_s);
    if (m->machine_id)
        buf_put_le64(&value, m->machine_id);
    put_change(changes, INVENTORY_MACHINE, m->node, &value);
}

void inventory_put_mount(struct buf *changes, const struct inventory_mount *m)
{
    struct buf value = {0};
    put_name(&value, &m->name);
    put_text(&value, m->release);
    buf_put_u8(&value, m->has_credential);
    buf_put_u8(&value, m->is_described);
    buf_put_le64(&value, m->description.mountpoint_hash);
    put_text(&value, m->description.options);
    put_text(&value, m->description.directory);
    buf_put_le64(&value, m->description.volume_token);
    buf_put_u8(&value, m->description.volume_lost);
    buf_put_u8(&value, m->taken_over);
    buf_put_le64(&value, m->silent_since_s);
    put_change(changes, INVENTORY_MOUNT, m->client, &value);
}

void inventory_put_event(struct buf *changes, const struct inventory_event *e)
{
    struct buf value = {0};
    buf_put_le64(&value, e->time_s);
    buf_put_u8(&value, (uint8_t)e->kind);
    put_name(&value, &e->machine);
    put_name(&value, &e->successor);
    put_text(&value, e->volume);
    put_change(changes, INVENTORY_EVENT, e->number, &value);
}

void inventory_put_deletion(struct buf *changes, enum inventory_record kind, uint64_t id)
{
    put_change(changes, kind, id, &(struct buf){0});
}

/* ---- decoding, into zeroed memory ---- */

static bool take_bool(struct reader *r) { return read_at_most(r, 1, 1); }

static void take_text(struct reader *r, char *to, unsigned size)
{
    struct bytes text = read_bytes(r, read_at_most(r, 1, size - 1));
    if (text.len)
        memcpy(to, text.data, text.len);
    r->ok &= strlen(to) == text.len;
}

static void take_name(struct reader *r, struct machine_name *name)
{
    take_text(r, name->host, sizeof(name->host));
    take_text(r, name->addr, sizeof(name->addr));
}

static void take_machine(struct reader *r, void *record)
{
    struct inventory_machine *m = record;
    take_name(r, &m->name);
    m->standing = read_at_most(r, 1, STANDING_COUNT - 1);
    m->successor = read_le64(r);
    m->silent_since_s = read_le64(r);
    if (!r->rest.len)
        return;
    m->machine_id = read_le64(r);
    r->ok &= m->machine_id != 0;
}

static void take_mount(struct reader *r, void *record)
{
    struct inventory_mount *m = record;
    take_name(r, &m->name);
    take_text(r, m->release, sizeof(m->release));
    m->has_credential = take_bool(r);
    m->is_described = take_bool(r);
    m->description.mountpoint_hash = read_le64(r);
    take_text(r, m->description.options, sizeof(m->description.options));
    take_text(r, m->description.directory, sizeof(m->description.directory));
    m->description.volume_token = read_le64(r);
    m->description.volume_lost = take_bool(r);
    m->taken_over = take_bool(r);
    m->silent_since_s = read_le64(r);
}

static void take_event(struct reader *r, void *record)
{
    struct inventory_event *e = record;
    e->time_s = read_le64(r);
    e->kind = read_at_most(r, 1, INVENTORY_EVENT_KIND_COUNT - 1);
    take_name(r, &e->machine);
    take_name(r, &e->successor);
    take_text(r, e->volume, sizeof(e->volume));
}

/* ---- changing ---- */

struct record_type {
    size_t size;
    unsigned max;
    void (*take)(struct reader *r, void *record);
};
static const struct record_type machine_type = {sizeof(struct inventory_machine), NODES_MAX, take_machine};
static const struct record_type mount_type = {sizeof(struct inventory_mount), INVENTORY_MOUNTS_MAX, take_mount};
static const struct record_type event_type = {sizeof(struct inventory_event), INVENTORY_EVENTS_MAX, take_event};

/* Returns the array, perhaps elsewhere. It is unchanged if value->ok is cleared. */
static void *change_array(const struct record_type *type, void *array, unsigned *n, uint64_t id, struct reader *value)
{
    unsigned at = array_search(array, *n, type->size, 0, id);
    bool exists = at < *n && !memcmp((char *)array + at * type->size, &id, sizeof(id));
    if (!value->rest.len) {
        if (exists)
            array_remove(array, n, type->size, at);
        return array;
    }
    void *record = mem_zalloc(type->size);
    memcpy(record, &id, sizeof(id));
    type->take(value, record);
    value->ok = reader_done(value) && (exists || *n < type->max);
    if (value->ok && !exists)
        array = array_insert(array, n, type->size, at);
    if (value->ok)
        memcpy((char *)array + at * type->size, record, type->size);
    mem_free(record);
    return array;
}

void inventory_change(struct inventory *inv, struct reader *key, struct reader *value)
{
    unsigned kind = read_u8(key);
    uint64_t id = read_be64(key);
    if (kind == INVENTORY_MACHINE)
        inv->machines = change_array(&machine_type, inv->machines, &inv->n_machines, id, value);
    else if (kind == INVENTORY_MOUNT)
        inv->mounts = change_array(&mount_type, inv->mounts, &inv->n_mounts, id, value);
    else if (kind == INVENTORY_EVENT)
        inv->events = change_array(&event_type, inv->events, &inv->n_events, id, value);
    else
        value->ok = false;
}

void ctrl_rows_load_inventory(struct ctrl *c, struct reader *key, struct reader *value)
{
    value->ok &= value->rest.len > 0;
    inventory_change(&c->inventory, key, value);
}
