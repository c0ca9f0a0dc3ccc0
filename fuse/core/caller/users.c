#include "fuse/core/caller/users.h"

/* The numbers of descriptors that are searched in /proc. The event loop waits for each search. */
#define SEARCHED_DESCRIPTORS 1024u
#define SEARCHED_FOR_OLD_FILE 4096u /* High, because a miss empties the stored file before the first write. */
#define SEARCHED_FOR_NEW_FILE 128u /* Low, because each new empty file needs a search. Shells use low numbers. */

void users_set_writer(struct users *u, int tid)
{
    if (u->writer != tid || !u->writer_process)
        u->writer_process = task_process(tid);
    u->writer = tid;
}

static bool is_same(long a, long b) { return believe(CALLER_IS_SAME_PROCESS, answer_equal((uint64_t)a, (uint64_t)b)); }

bool users_has_descriptor(struct users_file f, long process)
{
    return believe(CALLER_INHERITED_FILE,
                   process_has_open(process, f.device, f.st_ino, f.access, SEARCHED_DESCRIPTORS));
}

/* dash opens the file of `command >file` itself, and the command inherits it. */
static bool has_inherited(struct users_file f, long process, long from)
{
    return believe(CALLER_INHERITED_FILE, process_is_running_child(process, from)) && users_has_descriptor(f, process);
}

bool users_is_writer(const struct users *u, struct users_file f, int user)
{
    if (user == proc_user(u->writer, f.node_id))
        return true;
    long process = u->writer_process ? task_process(user) : 0;
    return is_same(process, u->writer_process) || (process && has_inherited(f, process, u->writer_process));
}

bool users_include(const struct users *u, struct users_file f, int user)
{
    if (user == proc_user(u->opener, f.node_id) || users_is_writer(u, f, user))
        return true;
    long process = task_process(user);
    return is_same(process, process ? task_process(u->opener) : 0);
}

long users_opener_process(struct users *u)
{
    if (!u->opener_process)
        u->opener_process = task_process(u->opener);
    if (!u->opener_process)
        u->opener_process = -1; /* The thread has ended. */
    return u->opener_process;
}

/* Without /proc a process is known only by its descriptor table. A shell closes one of two descriptors before anything
 * is written, so the second close is the last one. With a single descriptor the release ends the file. */
static bool still_open_without_proc(struct users *u, bool written, uint64_t files)
{
    if (written)
        return u->writer_files && u->writer_files != files;
    if (u->closed_by == files)
        return false;
    u->closed_by = u->closed_by ? u->closed_by : files;
    return true;
}

/* The kernel does not report dup(2), and sends RELEASE only after the reply to the last close. Only a search of /proc
 * for another descriptor can therefore show that a close is not the last one. If the search misses that descriptor, the
 * empty file is stored under a hold, so readers still wait for the write. */
bool users_still_open(struct users *u, struct users_file f, enum unstored what, int tid, struct task_status why,
                      uint64_t files)
{
    bool written = what == UNSTORED_WRITES;
    if (!tid)
        return still_open_without_proc(u, written, files);
    if (believe(CALLER_EXECUTES, why.executes) || !users_include(u, f, tid))
        return true;
    if (believe(CALLER_EXITS, why.exits) || written)
        return false;
    unsigned limit = what == UNSTORED_CREATION ? SEARCHED_FOR_NEW_FILE : SEARCHED_FOR_OLD_FILE;
    enum answer has_open = process_has_open(task_process(tid), f.device, f.st_ino, f.access, limit);
    return believe(CALLER_KEEPS_FILE_OPEN, has_open);
}
