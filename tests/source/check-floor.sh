#!/bin/sh
# Only code that reads old data may name a format at or below the floor (src/base/format.h). Comments count, too. All
# other code runs only at or above the floor, so a test for such a format there would always have the same result.
set -eu
cd "${top_srcdir:-.}"

floor=$(sed -n 's/^ *FORMAT_FLOOR = FORMAT_\([A-Z_]*\),.*/\1/p' src/base/format.h)
old=$(sed -n 's/^ *X(\([A-Z_]*\), "[0-9.]*".*/\1/p' src/base/format.h | sed "/^$floor\$/q" | paste -sd '|')

# The state machine of the shard groups, the rows, the store, and the manifest's reader.
old_data='src/base/format\.h|src/(kv|rows|store)/.*|src/wire/manifest\.c'
# The controller's state machine, and the headers that declare its commands and refusals.
old_data="$old_data|src/ctrl/(ctrl\.[ch]|rows\.c|apply_.*\.c|.*[/_]apply\.c|.*/command\.h|recovery\.h)"
old_data="$old_data|src/ctrl/(backup/backup\.h|repair/damages\.c|snapshot/(schedule\.c|snapshot\.h))"
old_data="$old_data|src/ctrl/verify/verify_record\.c"
# The files that raise data to the floor, or refuse what is below it.
guards='src/node/(node\.c|core/(floor|recovery|replica)\.c|member/poll\.c)|src/rgkvd/datadir\.c'
guards="$guards|src/client/(view\.c|handover\.c|recover/plan\.c)|fuse/cli/admin/recover_export\.c"
guards="$guards|src/node/stale_copy\.c"

# outside REGEX FILES: prints the lines that match REGEX, except in the files whose names match FILES.
outside() { grep -rnE --include='*.[ch]' "$1" src fuse | grep -vE "^($2):"; }

grep -qE "FORMAT_($old)\b" src/kv/kv.c || { echo "the old formats were not found in src/base/format.h" && exit 1; }
bad=0
outside "FORMAT_($old)\b" "$old_data" && echo "these lines name a format at or below the floor" && bad=1
outside "format(\([a-z>-]*\))? [<>]=? [0-9]" "$old_data" && echo "these lines compare a format with a number" && bad=1
outside "FORMAT_FLOOR\b" "$old_data|$guards" && echo "these lines test for the floor, which they can rely on" && bad=1
exit $bad
