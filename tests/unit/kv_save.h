/* Saves everything that a machine has finished. */
#ifndef RGKV_TESTS_KV_SAVE_H
#define RGKV_TESTS_KV_SAVE_H

#include "kv/kv.h"

MUST_USE static inline enum rgkv_err kv_save(struct kv *k)
{
    struct kv_saving saving;
    enum rgkv_err err;
    while (!(err = kv_save_begin(k, &saving)))
        if ((err = kv_save_end(k, kv_saving_write(&saving))))
            return err;
    return err == RGKV_NOT_FOUND ? RGKV_OK : err;
}

#endif
