# Reads the examples of the manual. In a page, the line `<!-- example: NAME -->` names the code block after it.
# tests/source/check-examples.sh demands that a test cites each NAME. POSIX shell; $top_srcdir is the top directory.

# example NAME: prints the block, without the indentation of its list item. Fails if the manual has no such block.
example() {
    awk -v marker="<!-- example: $1 -->" '
        margin && /^ *```/ { if (fences++) exit; next }
        margin { print substr($0, margin); next }
        { margin = index($0, marker) }
        END { exit fences != 2 }' "$top_srcdir"/man/*.md || { echo "the manual has no example $1" >&2 && return 1; }
}

# example_line NAME TEXT: prints the block's first line that contains TEXT. It is for blocks whose lines are
# alternatives, or belong on different machines.
example_line() {
    example "$1" | awk -v text="$2" 'index($0, text) && !found++; END { exit !found }' ||
        { echo "the example $1 has no line with $2" >&2 && return 1; }
}

# examples PAGE: prints the names of all examples that begin with PAGE/, in the order of the manual.
examples() { sed -n "s,^ *<!-- example: \($1/.*\) -->$,\1,p" "$top_srcdir"/man/*.md | grep .; }
