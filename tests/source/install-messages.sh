#!/bin/sh
# The installer recognises some messages of the programs by their text. Each such text must stand in both: in the
# installer's code, and in a string of the file that prints it.
set -eu
cd "${top_srcdir:-.}"
installer=fuse/install/machine
bad=0

# has PATH PATTERN: a line outside the comments matches.
has() {
    grep -rhvE '^ *(# |/?\* )' "$1" | grep -qE -- "$2" && return
    echo "FAIL: $1 lacks /$2/, so $installer would miss a message"
    bad=1
}

# recognises TEXT FILE [STRING]: without STRING, the text may stand anywhere in a string of FILE.
recognises() {
    has $installer "$1"
    has "$2" "${3:-\"[^\"]*$1}"
}

recognises "a call still waits" fuse/mount/handover/quiet.c
recognises "several addresses" fuse/cli/setup/address.c
recognises "it needs a remount" fuse/cli/command/upgrade.c
recognises ": upgraded from" fuse/mount/handover/handover.c '"upgraded from'
recognises "--fresh" fuse/cli/setup/reuse.c
recognises ": warning:" .package/bundle.sh '"warning: '
# The installer hides these lines by their beginning.
recognises '"Run this as root"' fuse/cli/admin/init.c '("|\\n)Run this as root'
recognises '"Keep the line"' fuse/cli/admin/init.c '("|\\n)Keep the line'
recognises '"For volumes in"' fuse/cli/setup/engines.c '("|\\n)For volumes in'
recognises "rgkv1-" src/auth/token.h
exit $bad
