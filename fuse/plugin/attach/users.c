/* The file is {"ids": {ID: COUNT}, "engines": {ID: PID}, "used_us": TIME, "ino": NUMBER}. */
#include "fuse/plugin/attach/users.h"

#include <signal.h>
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
        local_log("%s", buf_string(&why));
    buf_release(&why);
}

/* A number that has passed to another process only delays the release. */
static bool has_running_engine(json_t *users)
{
    const char *id;
    json_t *pid;
    json_object_foreach(json_object_get(users, "engines"), id, pid)
        if (json_integer_value(pid) > 0 && !kill((pid_t)json_integer_value(pid), 0))
            return true;
    return false;
}

struct users users_of(const struct slot *s)
{
    json_t *file = load(s);
    const struct users users = {.any = json_object_size(json_object_get(file, "ids")) > 0,
                                .engine_runs = has_running_engine(file),
                                .used_us = json_get_count(file, "used_us"),
                                .ino = strtoull(json_get_string(file, "ino"), NULL, 16)};
    json_decref(file);
    return users;
}

enum rgkv_err users_reset(const struct slot *s, uint64_t ino, struct buf *why)
{
    return store(s, json_pack("{s{} so}", "ids", "ino", json_id(ino)), why);
}

enum rgkv_err users_add(const struct slot *s, const char *id, bool counted, pid_t engine, struct buf *why)
{
    json_t *users = load(s), *ids = json_object_get(users, "ids");
    json_put(ids, id, json_count(counted ? json_get_count(ids, id) + 1 : 1));
    if (!json_object_get(users, "engines"))
        json_put(users, "engines", json_object());
    json_put(json_object_get(users, "engines"), id, json_integer(engine));
    return store(s, users, why);
}

bool users_remove(const struct slot *s, const char *id)
{
    json_t *users = load(s), *ids = json_object_get(users, "ids");
    uint64_t count = json_get_count(ids, id);
    if (count > 1) {
        json_put(ids, id, json_count(count - 1));
    } else {
        json_object_del(ids, id);
        json_object_del(json_object_get(users, "engines"), id);
    }
    bool none = !json_object_size(ids);
    store_or_log(s, users);
    return none;
}

void users_note_use(const struct slot *s) { store_or_log(s, load(s)); }
