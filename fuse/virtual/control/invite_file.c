#include "fuse/virtual/control/invite_file.h"

#include <fcntl.h>
#include <unistd.h>

#include "fuse/core/caller/identity.h"
#include "fuse/core/caller/proc.h"
#include "fuse/virtual/control/control.h"
#include "fuse/virtual/control/invite_box.h"

#define NO_KEY                                                                                                         \
    "no key is waiting for this reader: the write has failed, the key was read already, or the writer was another "    \
    "user or in another mount namespace. Use rgkvfs invite"
#define AMBIGUOUS                                                                                                      \
    "this file was written again before it was read, so a key could reach the wrong program. Use rgkvfs invite"

/* The mount's pending invites. Allocated at the first write. */
struct invites {
    struct invite_boxes boxes;
    size_t key_bytes; /* The length of the latest key file for a box. */
};

/* An upgrade saves these numbers. */
enum invite_stage {
    STAGE_OPENED,  /* The descriptor has neither written nor looked into its box. */
    STAGE_WRITTEN, /* The next read returns the beginning of `text`, although the write has moved the position. */
    STAGE_READING,
};

struct invite_file {
    struct mount *m;
    struct invite_origin origin;
    enum invite_stage stage;
    uint64_t ticket; /* The request of a write-only descriptor's next or current write, or 0. */
    uint64_t base;   /* The position at which `text` begins. */
    struct buf text; /* Empty: there is nothing for this descriptor. */
};

static struct invites *invites_of(struct mount *m)
{
    if (!m->invites)
        m->invites = mem_zalloc(sizeof *m->invites);
    return m->invites;
}

size_t invites_key_bytes(const struct mount *m) { return m->invites ? m->invites->key_bytes : 0; }

void invites_release(struct mount *m)
{
    if (m->invites)
        invite_boxes_release(&m->invites->boxes);
    mem_free(m->invites);
    m->invites = NULL;
}

/* ---- open and read ---- */

/* Returns the caller's user and mount namespace. If the kernel sends no uid (idmapping), /proc supplies it. */
static struct invite_origin origin_of(const struct fuse_ctx *who)
{
    struct identity user = identity_of_thread(who->uid == UID_UNKNOWN ? who->pid : 0, who->uid, who->gid);
    struct invite_origin origin = {user.uid, task_namespace(who->pid, "mnt")};
    identity_release(&user);
    return origin;
}

/* Takes the key from the descriptor's box, or the syntax before the mount's first write. Returns 0 or an errno. */
static int take(struct invite_file *f)
{
    f->stage = STAGE_READING;
    if (!f->m->invites)
        return control_print_syntax(f->m, CONTROL_INVITE, &f->text) ? 0 : ENOKEY;
    enum invite_outcome outcome = invite_boxes_take(&f->m->invites->boxes, f->origin, &f->text);
    return outcome == INVITE_TAKEN ? 0 : outcome == INVITE_AMBIGUOUS ? EBUSY : ENOKEY;
}

static const char *sentence_of(int number) { return number == EBUSY ? AMBIGUOUS : NO_KEY; }

/* A request begins at the open, because `false | tee invite` writes nothing, and its reader still comes. */
struct invite_file *invite_file_open(fuse_req_t req, int flags, int *ret_number, const char **ret_why)
{
    const struct fuse_ctx *who = fuse_req_ctx(req);
    struct invite_file *f = mem_alloc(sizeof *f);
    *f = (struct invite_file){.m = fuse_req_userdata(req), .origin = origin_of(who)};
    if ((flags & O_ACCMODE) == O_WRONLY)
        f->ticket = invite_boxes_ask(&invites_of(f->m)->boxes, f->origin, who->pid);
    int number = (flags & O_ACCMODE) == O_RDONLY ? take(f) : 0;
    if (!number)
        return f;
    *ret_number = number;
    *ret_why = sentence_of(number);
    invite_file_free(f);
    return NULL;
}

void invite_file_free(struct invite_file *f)
{
    if (f)
        invite_key_release(&f->text);
    mem_free(f);
}

void invite_file_read(struct invite_file *f, struct call *c, size_t size, uint64_t off)
{
    int number = f->stage == STAGE_OPENED ? take(f) : ENOKEY;
    if (!f->text.len) {
        call_refuse_errno(c, number, sentence_of(number));
        return;
    }
    if (f->stage == STAGE_WRITTEN || !off)
        f->base = off;
    f->stage = STAGE_READING;
    struct bytes rest = bytes_from(buf_bytes(&f->text), MIN(off - MIN(f->base, off), f->text.len));
    call_reply_data(c, bytes_first(rest, MIN(size, rest.len)));
}

/* ---- write ---- */

void invite_file_begin_write(struct invite_file *f, int thread, int flags)
{
    struct invites *v = invites_of(f->m);
    f->stage = STAGE_WRITTEN;
    invite_key_release(&f->text);
    if ((flags & O_ACCMODE) == O_WRONLY && !f->ticket)
        f->ticket = invite_boxes_ask(&v->boxes, f->origin, thread);
}

void invite_file_set_key(struct invite_file *f, struct bytes key)
{
    struct invites *v = invites_of(f->m);
    if (f->ticket) {
        invite_boxes_answer(&v->boxes, f->ticket, key);
        v->key_bytes = key.len;
    } else {
        buf_set(&f->text, key);
    }
}

void invite_file_end_write(struct invite_file *f)
{
    if (f->ticket)
        invite_boxes_answer(&invites_of(f->m)->boxes, f->ticket, BYTES_EMPTY);
    f->ticket = 0;
}

void invite_file_skip_write(struct invite_file *f) { f->stage = STAGE_WRITTEN; }

/* ---- upgrades ---- */

/* Release 0.16.0 has recorded no origins, so its key and its descriptors count as those of the user who mounted. */
static struct invite_origin own_origin(const struct mount *m)
{
    return (struct invite_origin){m->uid, task_namespace(getpid(), "mnt")};
}

static void file_archive(struct archive *a, struct invite_file *f)
{
    ARCHIVE_PART(a, 1, invite_origin_archive, &f->origin);
    ARCHIVE_NUMBER(a, 2, f->stage);
    ARCHIVE_NUMBER(a, 3, f->ticket);
    ARCHIVE_NUMBER(a, 4, f->base);
    archive_buf(a, 5, &f->text);
}

void invite_file_archive(struct archive *a, unsigned tag, struct mount *m, struct invite_file **f)
{
    if (!*f) {
        *f = mem_alloc(sizeof **f);
        **f = (struct invite_file){.m = m, .origin = own_origin(m)};
    }
    if (!archive_is_loading(a) || archive_has(a, tag))
        ARCHIVE_PART(a, tag, file_archive, *f);
}

static void all_archive(struct archive *a, struct invites *v)
{
    ARCHIVE_PART(a, 1, invite_boxes_archive, &v->boxes);
    ARCHIVE_NUMBER(a, 2, v->key_bytes);
}

void invites_archive(struct archive *a, unsigned tag, struct invites **v)
{
    if (archive_has(a, tag))
        *v = mem_zalloc(sizeof **v);
    if (*v)
        ARCHIVE_PART(a, tag, all_archive, *v);
}

void invites_inherit(struct mount *m, struct bytes key)
{
    if (!key.len || m->invites)
        return;
    invite_boxes_inherit(&invites_of(m)->boxes, own_origin(m), key);
    m->invites->key_bytes = key.len;
}
