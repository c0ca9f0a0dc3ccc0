/* The file is {"ids": {ID: COUNT}, "used_us": TIME, "ino": NUMBER}. */
#include "fuse/plugin/users.h"

#include <stdlib.h>

#include "loop/clock.h"

static json_t *load(const struct slot *s)
{
    json_t *users = local_read(s->dir.text, "users");
    return users ? users : json_pack("{s{}}", "ids");
}

/* Takes `users`. */
static enum rgkv_err store(const struct slot *s, json_t *users, struct buf *why)
{
    json_put(users, "used_us", json_count(clock_now_us()));
    return local_write(s->dir.text, "users", users, why);
}

static void store_or_log(const struct slot *s, json_t *users)
{
    struct buf why = {0};
    if (store(s, users, &why))
        plugin_log("%s", buf_string(&why));
    buf_release(&why);
}

struct users users_of(const struct slot *s)
{
    json_t *file = load(s);
    const struct users users = {.any = json_object_size(json_object_get(file, "ids")) > 0,
                                .used_us = json_get_count(file, "used_us"),
                                .ino = strtoull(json_get_string(file, "ino"), NULL, 16)};
    json_decref(file);
    return users;
}

enum rgkv_err users_reset(const struct slot *s, uint64_t ino, struct buf *why)
{
    return store(s, json_pack("{s{} so}", "ids", "ino", json_id(ino)), why);
}

enum rgkv_err users_add(const struct slot *s, const char *id, bool counted, struct buf *why)
{
    json_t *users = load(s), *ids = json_object_get(users, "ids");
    json_put(ids, id, json_count(counted ? json_get_count(ids, id) + 1 : 1));
    return store(s, users, why);
}

bool users_remove(const struct slot *s, const char *id)
{
    json_t *users = load(s), *ids = json_object_get(users, "ids");
    uint64_t count = json_get_count(ids, id);
    if (count > 1)
        json_put(ids, id, json_count(count - 1));
    else
        json_object_del(ids, id);
    bool none = !json_object_size(ids);
    store_or_log(s, users);
    return none;
}

void users_note_use(const struct slot *s) { store_or_log(s, load(s)); }
