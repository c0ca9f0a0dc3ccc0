#include "fuse/plugin/kubernetes/node_ids.h"

#include "fuse/host/local.h"

#define IDS_FILE "node-ids"

json_t *node_ids_read(void)
{
    json_t *ids = local_read(LOCAL_RUN_DIR, IDS_FILE);
    if (json_is_object(ids))
        return ids;
    json_decref(ids);
    return json_object();
}

enum rgkv_err node_ids_add(const char *id, struct buf *why)
{
    json_t *ids = node_ids_read(), *text = json_text(bytes_str(id));
    bool is_new = !json_object_get(ids, json_string_value(text));
    json_put(ids, json_string_value(text), json_true());
    enum rgkv_err err = is_new ? local_write(LOCAL_RUN_DIR, IDS_FILE, json_incref(ids), why) : RGKV_OK;
    json_decref(ids);
    json_decref(text);
    return err;
}
