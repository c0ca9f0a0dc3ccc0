#!/bin/sh
# Prints the floor of src/base/format.h as assignments for a shell, which machine/floor.sh needs.
#
#   sh print-floor.sh SOURCE
exec awk -F '[(,"]' '
    /^ *X\([A-Z_]+, "/ { number[$2] = ++n; release[$2] = $4 }
    sub(/^ *FORMAT_FLOOR = FORMAT_/, "") { floor = $1 }
    END { if (!(floor in number)) exit 1; print "floor_format=" number[floor], "floor_release=" release[floor] }
' "$1/src/base/format.h"
