# Reads the code blocks of the README. POSIX shell.

# readme_split README DIRECTORY: writes each block to a file like 03-three_real_machines, with the block's number and
# its heading. The block before the first heading is called "intro". Blocks of the language `text` show output, and go
# to DIRECTORY.output instead. Fails for a block that is indented or unclosed.
readme_split() {
    mkdir -p "$2" "$2.output" && awk -v directory="$2" -v name=intro '
        /^ *(```|~~~)/ { n += fenced = !fenced; to = directory ($1 == "```text" ? ".output" : ""); next }
        fenced { print >sprintf("%s/%02d-%s", to, n, name); next }
        /^##+ / { name = tolower($0); sub(/^#+ /, "", name); gsub(/[^a-z ]/, "", name); gsub(/ /, "_", name) }
        /^(    |\t)/ { print FILENAME ":" FNR ": fence this block, so that no tool wraps it like a paragraph"; bad = 1 }
        END { if (fenced) print FILENAME ": the last block has no end"; exit bad || fenced }' "$1"
}
