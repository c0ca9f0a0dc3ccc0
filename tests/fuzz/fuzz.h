/* The fuzzers share one entry point, libFuzzer's; replay_main.c calls the same on files, without clang.
 *
 *     fuzz_frame      frames as a peer would send them
 *     fuzz_command    payloads of log entries
 *     fuzz_image      tpl images by themselves
 *     fuzz_manifest   the manifest file
 *     fuzz_wal        a segment of the write-ahead log
 *     fuzz_rows       rows of snapshots and moving shards, and the machines that are opened on them
 *     fuzz_text       what is written to control files
 *     fuzz_txn        the text of transactions, in pieces
 *     fuzz_import     the input of `rgkvfs import`, and the lines of an export
 *     fuzz_stream     frames in pieces
 *     fuzz_options    command lines, of rgkvd and (FUZZ_MOUNT) rgkvfs
 *     fuzz_key        key files, and handshakes
 *     fuzz_watch_line the names of watches, and their lines as text and as JSON
 *     fuzz_archive    the encoding of saved records
 *     fuzz_saved_state  all that a mount saves for its next program
 *     fuzz_locks      lock requests and fences, and the machine that applies them
 *     fuzz_acl        access control lists, and the changes of a file that has one
 *     fuzz_csi        the requests of the driver for Kubernetes: one message, or a whole HTTP/2 connection
 *     fuzz_volumes    the batches of volumes, and the requests for their owners
 *
 * Each repairs what would stop nearly every input at the door (checksums, lengths, tpl's preamble), unless the first
 * byte says not to, and holds the decoders to one promise beyond not crashing: what they let in is, byte for byte, what
 * the encoder would have written. Inputs are copied to blocks of their own size, so that over-reads are seen. */
#ifndef RGKV_TESTS_FUZZ_H
#define RGKV_TESTS_FUZZ_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A target may define these for replay_main.c. */
unsigned fuzz_gaps(FILE *report); /* The kinds that no input has had so far, as gaps_count() in gaps.h. */
bool fuzz_was_accepted(void);     /* Of the last input. It must be true for a file whose name begins with "valid-". */

#define FUZZ_RAW 0x80u /* of an input's first byte: repair nothing */

#endif
