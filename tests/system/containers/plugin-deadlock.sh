#!/bin/bash
# Two machines each start a container with the same two volumes, and get them in opposite order. One machine must give
# way.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
limit 120
machines_make 2
plugins_start
for name in one two; do succeeds 1 Create "$(with_options $name {})"; done
check "the first machine gets a volume" succeeds 1 Mount "$(named one id)"
check "the second one gets the other" succeeds 2 Mount "$(named two id)"
succeeds 1 Mount "$(named two id)" &
winner=$!
check "the second machine gives way" refuses "which may wait for another one" 2 Mount "$(named one id)"
succeeds 2 Unmount "$(named two id)"
check "the first one has both volumes" wait $winner
done_testing
