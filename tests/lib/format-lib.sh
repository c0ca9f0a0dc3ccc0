# The data format of today's programs. Bash, after lib.sh.

# Prints its number, which is the number of lines in FORMATS.
newest_format() { grep -cE '^ +X\([A-Z_]+, "[0-9.]+",' "$top_srcdir/src/base/format.h"; }
