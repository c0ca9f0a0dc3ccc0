/* A rollback marker is stored as `source` and then `undo`, each as le64 id, u8 length and the name. */
#include "kv/volume/rollback_mark.h"

#include "base/quote.h"
#include "base/staging_name.h"

static void snapshot_put(struct buf *out, const struct marked_snapshot *s)
{
    size_t len = strnlen(s->name, UINT8_MAX);
    buf_put_le64(out, s->id);
    buf_put_u8(out, (uint8_t)len);
    buf_put(out, bytes_of(s->name, len));
}

void rollback_mark_put(struct buf *out, const struct rollback_mark *m)
{
    snapshot_put(out, &m->source);
    snapshot_put(out, &m->undo);
}

static void snapshot_read(struct reader *r, struct marked_snapshot *s)
{
    s->id = read_le64(r);
    struct bytes name = read_bytes(r, read_u8(r));
    if (name.len)
        memcpy(s->name, name.data, name.len);
    r->ok &= strlen(s->name) == name.len;
}

bool rollback_mark_parse(struct bytes in, struct rollback_mark *ret_m)
{
    struct rollback_mark m = {0};
    struct reader r = reader_of(in);
    snapshot_read(&r, &m.source);
    snapshot_read(&r, &m.undo);
    if (!reader_done(&r) || !m.source.id || !*m.source.name)
        return false;
    *ret_m = m;
    return true;
}

void rollback_command_put(struct buf *out, struct bytes volume, const char *snapshot)
{
    struct buf word = {0};
    buf_put(&word, volume);
    buf_printf(&word, "@%s", snapshot);
    buf_printf(out, "rgkvfs volume rollback %s", bytes_starts(volume, bytes_str("-")) ? "-- " : "");
    quote_shell(out, buf_bytes(&word));
    buf_release(&word);
}

void rollback_mark_explain(struct buf *out, struct bytes volume, const struct rollback_mark *m, bool is_running)
{
    if (staging_is_of_restore(bytes_str(m->source.name))) {
        buf_printf(out, "%s `rgkvfs restore --resume` goes on%s",
                   is_running ? "it is being restored; after an interruption" : "its restore is unfinished;",
                   m->undo.id && !is_running ? ", and `rgkvfs restore --undo` undoes it" : "");
        return;
    }
    buf_printf(out, is_running ? "it is being rolled back; after an interruption `" : "its rollback is unfinished; `");
    rollback_command_put(out, volume, m->source.name);
    buf_printf(out, "` goes on");
    if (is_running || !m->undo.id || m->undo.id == m->source.id)
        return;
    buf_printf(out, ", and `");
    rollback_command_put(out, volume, m->undo.name);
    buf_printf(out, "` undoes it");
}
