/* The slot's file `controllers` is {"given": [ADDRESS…], "passed": [ADDRESS…], "cluster": ID}. Release 0.12.0 wrote no
 * id. */
#include "fuse/plugin/attach/readdress.h"

#include <stdlib.h>

#include "fuse/plugin/attach/settings.h"
#include "net/remembered.h"

#define SLOT_FILE "controllers"
#define ASK_US 3000000u

static json_t *array_of(const struct addr_list *list)
{
    json_t *array = json_array();
    for (unsigned i = 0; i < list->n; i++)
        json_add(array, json_text(bytes_str(list->addrs[i])));
    return array;
}

static struct addr_list list_of(const json_t *array)
{
    struct addr_list list = {0};
    json_t *addr;
    size_t i;
    json_array_foreach(array, i, addr)
        if (json_is_string(addr) && json_string_length(addr) < ADDR_BYTES_MAX)
            addr_list_add(&list, json_string_value(addr));
    return list;
}

struct note {
    struct addr_list given, passed;
    uint64_t cluster; /* 0: unknown. */
};

static struct note load(const char *name)
{
    json_t *file = local_read(local_path(LOCAL_SLOTS_DIR, name).text, SLOT_FILE);
    const struct note n = {.given = list_of(json_object_get(file, "given")),
                           .passed = list_of(json_object_get(file, "passed")),
                           .cluster = strtoull(json_get_string(file, "cluster"), NULL, 16)};
    json_decref(file);
    return n;
}

static enum rgkv_err store(const struct slot *s, const struct note *n, struct buf *why)
{
    json_t *file = json_pack("{so so so}", "given", array_of(&n->given), "passed", array_of(&n->passed), "cluster",
                             json_id(n->cluster));
    return local_write(s->dir.text, SLOT_FILE, file, why);
}

enum rgkv_err readdress_note(const struct slot *s, const struct addr_list *controllers, uint64_t cluster,
                             struct buf *why)
{
    return store(s, &(struct note){*controllers, *controllers, cluster}, why);
}

static bool is_of_other(const struct note *n, const struct cluster *c)
{
    return n->cluster && n->cluster != c->view.cluster;
}

static bool have_common_address(const struct addr_list *a, const struct addr_list *b)
{
    for (unsigned i = 0; i < a->n; i++)
        for (unsigned k = 0; k < b->n; k++)
            if (!strcmp(a->addrs[i], b->addrs[k]))
                return true;
    return false;
}

/* A common address implies the same cluster. So the usual case needs no request, and works during an outage. */
enum rgkv_err readdress_check_cluster(const char *name, struct buf *why)
{
    const struct note n = load(name);
    struct settings settings;
    struct cluster c;
    enum rgkv_err err = settings_load(&settings, why);
    if (err || !n.given.n || have_common_address(&n.passed, &settings.controllers))
        return err;
    if ((err = settings_connect(&c, SETTINGS_REQUEST_US, why)))
        buf_printf(why, "; ");
    if (err || is_of_other(&n, &c)) {
        buf_printf(why, "this machine has mounted a volume %s of %s cluster, at ", name,
                   err ? "perhaps another" : "another");
        addr_list_print(&n.passed, why);
        err = err ? err : FAILURE(why, RGKV_CONFLICT, ": stop its users, or rename one of the volumes");
    }
    cluster_close(&c);
    return err;
}

bool readdress_is_foreign(const char *name, const struct cluster *c)
{
    const struct note n = load(name);
    struct settings settings;
    struct buf unused = {0};
    bool is_foreign = is_of_other(&n, c) && !settings_load(&settings, &unused) &&
                      !have_common_address(&n.passed, &settings.controllers);
    buf_release(&unused);
    return is_foreign;
}

/* The connection proves that the addresses are right, and finds the key file as the mount did. */
static void pass(const char *name, const struct note *n, const struct addr_list *present)
{
    struct cluster c;
    struct slot s = {.lock = -1};
    struct buf unused = {0};
    struct net_client_options o = {0};
    o.n_controllers = addr_list_copy(&n->given, o.controllers);
    if (!settings_connect(&c, ASK_US, &unused) && !is_of_other(n, &c) &&
        remembered_add(net_client_key_file(c.client), &o, present) && slot_try_lock(&s, name, 0) &&
        load(name).cluster == n->cluster && /* The slot may have another mount by now. */
        !store(&s, &(struct note){n->given, *present, n->cluster}, &unused))
        local_log("the mount of the volume %s has the new addresses of the controllers", name);
    slot_unlock(&s);
    cluster_close(&c);
    buf_release(&unused);
}

void readdress_mounts(void)
{
    struct settings settings;
    struct buf unused = {0};
    json_t *names = local_list(LOCAL_SLOTS_DIR);
    bool is_known = json_array_size(names) && !settings_load(&settings, &unused);
    for (size_t i = 0; is_known && i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        const struct note n = load(name);
        if (n.given.n && !addr_list_same(&n.passed, &settings.controllers))
            pass(name, &n, &settings.controllers);
    }
    json_decref(names);
    buf_release(&unused);
}
