# Runs the examples of the manual with the programs of this build. Bash; it needs tests/lib/lib.sh.
# SED is a script for sed(1), which replaces the example's paths and addresses by those of the test.

run_commands() { PATH=${rgkvfs%/*}:$PATH bash -ec "$(sed -e "${2:-}" <<<"$1")"; } # COMMANDS [SED]

# run_example NAME [SED]: runs the block, and stops at its first command that fails.
run_example() {
    local commands
    commands=$(example "$1") || die "$1 cannot be run"
    run_commands "$commands" "${2:-}"
}

# run_example_line NAME TEXT [SED]: runs the block's first line that contains TEXT.
run_example_line() {
    local line
    line=$(example_line "$1" "$2") || die "$1 cannot be run"
    run_commands "$line" "${3:-}"
}

# A block of the language `console` has commands after a prompt, and their output.
run_console() { run_example "$1" '/^[#$] /!d; s/^..//'; }
console_output() { example "$1" | grep -v '^[#$] '; }

# run_cron NAME [SED]: runs the command of a file in /etc/cron.d as cron(8) does: with sh, and with only the file's
# variables and a short PATH.
run_cron() {
    local table command variables
    table=$(example "$1") || die "$1 cannot be run"
    command=$(sed -e "${2:-}" <<<"$table" | sed -nE 's/^([-0-9*,/]+ ){5}root //p')
    [[ -n $command && $command != *%* ]] || die "$1 has no command for root, or a %, at which cron ends the command"
    mapfile -t variables < <(grep -E '^[A-Z_]+=' <<<"$table")
    env -i -C / PATH=/usr/bin:/bin "RGKVFS_KEY=$RGKVFS_KEY" "${variables[@]}" /bin/sh -c "$command"
}

# output_after NAME: prints the first block of the language `text` that follows the example.
output_after() {
    awk -v marker="<!-- example: $1 -->" '
        margin && /^ *```/ { exit }
        margin { print substr($0, margin); next }
        index($0, marker) { found = 1 }
        found { margin = index($0, "```text") }
        END { exit !margin }' "$top_srcdir"/man/*.md || die "no output follows the example $1"
}
