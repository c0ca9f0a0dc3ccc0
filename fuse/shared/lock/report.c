#include "fuse/shared/lock/report.h"

#include <stdio.h>

#include "fuse/core/call/owned.h"
#include "fuse/core/caller/proc.h"

static void path_of(const struct inode *n, struct buf *out)
{
    struct key k;
    if (n && !tree_path(n, &k))
        buf_printf(out, "/%s", k.text);
    else
        buf_printf(out, "-");
    buf_put_u8(out, 0);
}

static void report(struct mount *m, const struct inode *n, const struct buf *path, int number, struct buf *sentence)
{
    buf_put_u8(sentence, 0);
    struct audience audience = n ? audience_of(n, UID_UNKNOWN) : audience_of_everybody();
    struct errlog_entry e = {.time_ns = mount_wall_ns(),
                             .op = "lock",
                             .path = (const char *)path->data,
                             .number = number,
                             .sentence = (const char *)sentence->data,
                             .audience = &audience};
    errlog_record(&m->errors, &e);
    audience_release(&audience);
    (void)fprintf(stderr, "rgkvfs: %s: %s\n", e.path, e.sentence);
}

static void put_lock(struct buf *out, struct lock_range r)
{
    buf_printf(out, "the %s ", r.type == LOCK_EXCLUSIVE ? "exclusive" : "shared");
    if (r.first == LOCK_FLOCK)
        buf_printf(out, "flock");
    else if (r.last >= LOCK_BYTE_LAST)
        buf_printf(out, "lock on bytes %llu-end", (unsigned long long)r.first);
    else
        buf_printf(out, "lock on bytes %llu-%llu", (unsigned long long)r.first, (unsigned long long)r.last);
}

/* A program that has ended may have left its descriptor, and with it the lock, to a child. */
static void put_program(struct buf *out, uint32_t pid)
{
    struct buf comm = {0};
    if (!pid)
        buf_printf(out, "its program");
    else if (process_name((int)pid, &comm))
        buf_printf(out, "pid %u (%.*s)", pid, (int)strcspn((const char *)comm.data, "\n"), (const char *)comm.data);
    else
        buf_printf(out, "the program that inherited it from pid %u", pid);
    buf_release(&comm);
}

void lock_report_loss(struct mount *m, const struct locker_effect *lost)
{
    struct buf path = {0}, sentence = {0};
    const struct inode *n = inode_of_file(&m->inodes, lost->ino);
    path_of(n, &path);
    const char *text = (const char *)path.data;
    put_lock(&sentence, lost->lost.range);
    buf_printf(&sentence, " is lost; ");
    put_program(&sentence, lost->lost.pid);
    buf_printf(&sentence, " must end or release it; until then all changes and locks in ");
    if (lost->lost_in_root)
        buf_printf(&sentence, "this mount fail");
    else if (*text == '/')
        buf_printf(&sentence, "%.*s fail", (int)(1 + strcspn(text + 1, "/")), text);
    else
        buf_printf(&sentence, "its top-level directory fail");
    report(m, n, &path, EIO, &sentence);
    buf_release(&path);
    buf_release(&sentence);
}

void lock_report_refused_read(struct call *c)
{
    call_record(c, ENOLCK, rgkv_err_sentence(RGKV_FENCED));
    call_reply_errno(c, ENOLCK);
}

void lock_reply_conflict(fuse_req_t req, const struct lock *held)
{
    struct flock answer = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    if (held->range.type != LOCK_NONE) {
        answer.l_type = held->range.type == LOCK_EXCLUSIVE ? F_WRLCK : F_RDLCK;
        answer.l_start = (off_t)held->range.first;
        answer.l_len = held->range.last >= LOCK_BYTE_LAST ? 0 : (off_t)(held->range.last - held->range.first + 1);
        answer.l_pid = (pid_t)held->pid;
    }
    fuse_reply_lock(req, &answer);
}

/* NULL: the error is the ordinary result of a conflict or a signal. */
static const char *sentence_of(int err)
{
    switch (err) {
    case EIO:
        return rgkv_err_sentence(RGKV_FENCED);
    case ENOLCK:
        return "there are too many locks";
    case EACCES:
        return "the key of this mount does not allow this lock";
    case EHOSTDOWN:
        return "the cluster did not answer in time; no lock was taken";
    case ESTALE:
        return "the file was removed or replaced elsewhere, and no mount has a lock on it; open it again";
    default:
        return NULL;
    }
}

/* The number is for a file that has no name here any more. */
static void reply_owned(struct call *c)
{
    struct key path;
    uint8_t room[KEY_NUMBER_BYTES];
    struct bytes number = key_for_ino(c->node->ino, room);
    owned_explain(c, tree_key(c->node, &path) ? number : key_bytes_of(&path), number, call_reply_err);
}

void lock_reply_outcome(struct call *c, const struct lock_result *r)
{
    if (r->err == EROFS && c->node) {
        reply_owned(c);
        return;
    }
    if (sentence_of(r->err))
        call_record(c, r->err, sentence_of(r->err));
    call_reply_errno(c, r->err);
}
