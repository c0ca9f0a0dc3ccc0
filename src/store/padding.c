#include "store/padding.h"

#include <sys/random.h>

#include "base/prng.h"

#define WRITE_BYTES (128u << 10)

enum rgkv_err padding_allocate(struct vfs *v, struct vfs_file *f, uint64_t len)
{
    uint64_t before = v->ops->size(f);
    enum rgkv_err err = v->ops->preallocate(f, len);
    if (err || v->ops->is_allocated(f))
        return err;
    err = v->ops->truncate(f, before);
    return err ? err : RGKV_NOT_PERMITTED;
}

enum rgkv_err padding_write(struct vfs *v, struct vfs_file *f, uint64_t len)
{
    struct prng random;
    uint64_t seed;
    if (getentropy(&seed, sizeof(seed)) != 0)
        return RGKV_IO;
    prng_init(&random, seed);
    uint64_t *words = mem_alloc(WRITE_BYTES);
    enum rgkv_err err = RGKV_OK;
    while (!err && v->ops->size(f) < len) {
        for (size_t i = 0; i < WRITE_BYTES / sizeof(*words); i++)
            words[i] = prng_next(&random);
        err = v->ops->append(f, bytes_of(words, MIN(len - v->ops->size(f), WRITE_BYTES)));
    }
    mem_free(words);
    return err;
}
