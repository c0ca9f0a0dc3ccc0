/* /proc cannot answer a question about a caller if it is missing, hides the program or would make the loop wait
 * (procfs.h), or if the caller is outside the mount's pid namespace. The table says what the mount does then. Pure.
 *
 * Each row needs a case in tests/system/shared/no-proc.sh. */
#ifndef RGKV_FUSE_CALLER_ANSWER_H
#define RGKV_FUSE_CALLER_ANSWER_H

#include "base/base.h"

enum answer { ANSWER_NO, ANSWER_UNKNOWN, ANSWER_YES }; /* An upgrade saves these numbers. */

/* The question, the answer that replaces "unknown", and the effect of that. */
#define CALLER_QUESTIONS(X)                                                                                            \
    X(IS_KILLED, false, "a signal does not end a call at once")                                                        \
    X(IS_ASKED_TO_END, true, "any signal ends a call after 3 s, if the cluster is silent")                             \
    X(EXITS, false, "a close reports the error of its commit")                                                         \
    X(EXECUTES, false, "a close by the writer commits")                                                                \
    X(IS_SAME_PROCESS, false, "the close or fsync of another thread stores no new value")                              \
    X(INHERITED_FILE, false, "nor do those of the writer's children; inherited pages follow no lock")                  \
    X(KEEPS_FILE_OPEN, true, "an emptied file is stored at its release, and not at a close")                           \
    X(HOLDS_LOCK, true, "a lock passes on only after the buffered writes, even if their group is down")                \
    X(IS_IN_SAME_CALL, true, "the second lookup of a moved directory gets an alias")                                   \
    X(RENAMES_DIRECTORY, false, "the first one does not, so the kernel moves its dentry")                              \
    X(RENAMES_FILE, true, "a file that has moved to another shard gets an alias")                                      \
    X(COPIES_AT_FIRST_END, true, "the second read at the end of a replaced file stays in its version")                 \
    X(COPIES_AT_LATER_END, false, "the third one follows the file")                                                    \
    X(USES_POSITION_AT_NEW_OFFSET, false, "io_uring may read or write at a new offset")                                \
    X(USES_POSITION_AT_SAME_OFFSET, true, "but not twice in a row at the same one")                                    \
    X(IS_URING_WORKER, false, "a call that no poll has announced may repeat an offset")                                \
    X(HAS_CAPABILITY, false, "modes apply to root, too")                                                               \
    X(HAS_GROUP_RIGHT, false, "a right counts only if both the group and others have it")                              \
    X(SHARES_MOUNTS, false, "the mount refuses an order to upgrade, and administration")                               \
    X(ADDS_WATCH, false, "a lookup starts no subscription")                                                            \
    X(ENTERS_DIRECTORY, false, "a replay spares no working directory")

#define QUESTION_NAME(name, assumed, effect) CALLER_##name,
#define QUESTION_ASSUMED(name, assumed, effect) assumed,
enum question { CALLER_QUESTIONS(QUESTION_NAME) };

static inline enum answer answer_of(bool fact) { return fact ? ANSWER_YES : ANSWER_NO; }
/* For two ids or hashes, of which 0 is unknown. */
static inline enum answer answer_equal(uint64_t a, uint64_t b) { return a && b ? answer_of(a == b) : ANSWER_UNKNOWN; }

/* The one way from an answer to a decision: true if the mount acts as for yes. */
static inline bool believe(enum question q, enum answer a)
{
    static const bool assumed[] = {CALLER_QUESTIONS(QUESTION_ASSUMED)};
    return a == ANSWER_UNKNOWN ? assumed[q] : a == ANSWER_YES;
}

#endif
