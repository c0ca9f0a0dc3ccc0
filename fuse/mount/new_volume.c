#include "fuse/mount/new_volume.h"

#include "fuse/catalog/placing.h"
#include "fuse/mount/contact.h"
#include "fuse/volume/driver.h"

#define REQUEST_US 5000000u

void new_volume_place(struct mount *m, const char *key_file)
{
    struct options *o = m->options;
    const struct ctrl_view *v = client_view(net_client_engine(m->client));
    const struct volume_directory dir = volume_driver_new_directory(m);
    struct addr_list controllers = {0};
    struct cluster c = {0};
    struct buf unused = {0};
    struct kv_attr attr;
    if (!v || v->n_groups < 2 || !volume_driver_may_create(o))
        return;
    addr_list_add_all(&controllers, o->controllers, o->n_controllers);
    if (contact_directory(m->loop, m->client, o->volume, REQUEST_US, &attr, &unused) == RGKV_NOT_FOUND &&
        !cluster_open_within(&c, &controllers, key_file, REQUEST_US, &unused))
        placing_make_directory(&c, o->volume, &dir);
    cluster_close(&c);
    buf_release(&unused);
}
