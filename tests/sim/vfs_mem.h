/* A disk in memory that forgets like a real one.
 *
 * What is not synced may be lost in a crash, all of it, some of it, or torn at any byte; what was synced stays.
 * Creating, linking, renaming and removing are changes of a directory and stay only after sync_dir (or by luck).
 * A hole stays as a write does. Everything is decided by the generator that is handed in: the same calls give the
 * same disk. Single-threaded.
 *
 * A failed sync behaves as on ext4 of Linux 6.12: the written bytes can still be read, even by read_uncached. No later
 * sync stores that range, even if it is written again, until it is evicted or truncated. */
#ifndef RGKV_TESTS_SIM_VFS_MEM_H
#define RGKV_TESTS_SIM_VFS_MEM_H

#include "base/prng.h"
#include "store/vfs.h"

#define VFS_MEM_BLOCK_BYTES 64u /* A hole frees only whole blocks. */

struct vfs *vfs_mem_new(void);
struct vfs *vfs_mem_copy(const struct vfs *v); /* Another disk with what is durable here. Hard links are split. */
/* Another disk, without a bound, with the paths that begin with `prefix` as a process would read them now. */
struct vfs *vfs_mem_clone(const struct vfs *v, const char *prefix);
void vfs_mem_free(struct vfs *v); /* all files closed */

/* The power goes: files go back to what is durable plus, by chance, parts of what is not. Locks are gone; a file that
 * is still open can only be closed. Faults and the halt are cleared, capacity stays. */
void vfs_mem_crash(struct vfs *v, struct prng *p);
/* The next crash turns each block with an unsynced byte into garbage, including the synced bytes of that block. */
void vfs_mem_tear_blocks(struct vfs *v, uint64_t block_bytes);
/* The process ends and the machine goes on: locks and halt are gone, nothing else. */
void vfs_mem_process_ended(struct vfs *v);

enum vfs_mem_call {
    VFS_MEM_CREATE, VFS_MEM_OPEN, VFS_MEM_READ, VFS_MEM_WRITE, VFS_MEM_TRUNCATE, VFS_MEM_SYNC, VFS_MEM_PREALLOCATE,
    VFS_MEM_RENAME, VFS_MEM_UNLINK, VFS_MEM_SYNC_DIR, VFS_MEM_PUNCH, VFS_MEM_LINK,
    VFS_MEM_CALLS
};
/* Runs before each such call, and may use the disk as another thread would. NULL: none. */
typedef void vfs_mem_hook(void *arg, enum vfs_mem_call call, const char *path);
void vfs_mem_before_call(struct vfs *v, vfs_mem_hook *hook, void *arg);
void vfs_mem_lack(struct vfs *v, enum vfs_mem_call call); /* The file system has no PUNCH, or no LINK. */
void vfs_mem_order_holes(struct vfs *v, bool orders);     /* Sets the answer of orders_holes. False at first. */
/* Stands for the sync of a new file, for a table in memory: if the disk orders holes, all holes become durable. */
void vfs_mem_commit_holes(struct vfs *v);
/* The nth call of this kind from now on (1 = the next) fails with `err`, once. A failing write writes its first half. */
void vfs_mem_fail(struct vfs *v, enum vfs_mem_call call, unsigned nth, enum rgkv_err err);
void vfs_mem_fail_writes(struct vfs *v, bool fail); /* Every write and sync of a file gives IO, also after a crash. */
/* After n more changing calls (anything but open, read, list) every call fails with IO, until a crash or the process's end. */
void vfs_mem_halt_after(struct vfs *v, uint64_t n);
bool vfs_mem_halted(const struct vfs *v);
/* Bytes of all files together, what is reserved included; 0: no bound. */
void vfs_mem_set_capacity(struct vfs *v, uint64_t bytes);
uint64_t vfs_mem_used(const struct vfs *v); /* Without holes. A file with several names counts once. */
uint64_t vfs_mem_file_used(const struct vfs *v, const char *path); /* 0 if the file is missing. */
uint64_t vfs_mem_calls(const struct vfs *v, enum vfs_mem_call call); /* So far, without those that a fault has hit. */
unsigned vfs_mem_open_files(const struct vfs *v);
/* preallocate makes files longer, with zeros (as fallocate does), rather than only counting the space. Off at first. */
void vfs_mem_preallocate_grows(struct vfs *v, bool grows);
/* Flips one bit on the disk. false: no such file or byte. */
bool vfs_mem_corrupt(struct vfs *v, const char *path, uint64_t offset, unsigned bit);
/* Damages `len` bytes of a file, in the cache and on the disk. A cut removes all bytes from `offset` on. A file has at most one unreadable
 * range, which heals when all of it is written, punched or truncated. */
enum vfs_mem_damage { DAMAGE_GARBAGE, DAMAGE_ZEROS, DAMAGE_UNREADABLE, DAMAGE_CUT, DAMAGE_MISSING };
void vfs_mem_damage(struct vfs *v, const char *path, enum vfs_mem_damage how, uint64_t offset, uint64_t len);
uint64_t vfs_mem_bytes_read(const struct vfs *v);
uint64_t vfs_mem_syncs(const struct vfs *v); /* of files, so far */

#endif
