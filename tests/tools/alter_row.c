/* alter-row TABLE_DIRECTORY TEXT: changes one byte of the first row whose value contains TEXT. RocksDB writes the row,
 * so its checksums are right. The node must be stopped. */
#include <stdio.h>

#include "store/rocks/table_rocks.h"

#define MEMORY_BYTES (64u << 20)

static bool find_and_alter(struct table *t, const char *text, struct buf *key, struct buf *value)
{
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    uint8_t *found = NULL;
    while (!found && t->ops->iter_next(i)) {
        buf_clear(key);
        buf_clear(value);
        buf_put(key, t->ops->iter_key(i));
        buf_put(value, t->ops->iter_value(i));
        found = value->len ? memmem(value->data, value->len, text, strlen(text)) : NULL;
    }
    t->ops->iter_free(i);
    if (found)
        *found ^= 1;
    return found != NULL;
}

static enum rgkv_err alter(struct table *t, const char *text)
{
    struct buf key = {0}, value = {0};
    enum rgkv_err err = RGKV_NOT_FOUND;
    if (find_and_alter(t, text, &key, &value))
        err = table_write(t, &(struct table_change){TABLE_PUT, buf_bytes(&key), buf_bytes(&value)}, 1);
    buf_release(&key);
    buf_release(&value);
    return err ? err : table_rocks_flush(t);
}

int main(int argc, char **argv)
{
    struct table *t = NULL;
    struct buf why = {0};
    if (argc != 3) {
        fprintf(stderr, "usage: alter-row TABLE_DIRECTORY TEXT\n");
        return 2;
    }
    struct table_rocks_shared *shared = table_rocks_shared_new(MEMORY_BYTES, 0);
    enum rgkv_err err = table_rocks_open(argv[1], shared, &t, &why);
    if (!err)
        err = alter(t, argv[2]);
    if (err)
        fprintf(stderr, "alter-row: %s %s\n", rgkv_err_sentence(err), buf_string(&why));
    table_free(t);
    table_rocks_shared_free(shared);
    buf_release(&why);
    return err ? 1 : 0;
}
