#include "fuse/catalog/restored.h"

#include <stdio.h>

#include "fuse/catalog/registry.h"

static enum rgkv_err find_place(struct cluster *c, char ret_place[static ORIGIN_BYTES + 1], struct buf *why)
{
    struct top_dir records;
    enum rgkv_err err = registry_stat(c, RECORDS_DIR, &records, why);
    if (!err)
        (void)snprintf(ret_place, ORIGIN_BYTES + 1, ORIGIN_FORMAT, c->view.cluster, records.ino);
    return err;
}

enum rgkv_err restored_put_place(struct cluster *c, json_t *record, struct buf *why)
{
    char place[ORIGIN_BYTES + 1];
    enum rgkv_err err = find_place(c, place, why);
    if (!err)
        json_put(record, "place", json_string(place));
    return err;
}

enum rgkv_err restored_is_foreign(struct cluster *c, const json_t *record, bool *ret_is, struct buf *why)
{
    char place[ORIGIN_BYTES + 1] = "";
    const char *written = json_get_string(record, "place");
    enum rgkv_err err = *written ? find_place(c, place, why) : RGKV_OK;
    *ret_is = !err && strcmp(written, place) != 0;
    return err;
}
