#!/bin/sh
# Prints the scripts in the folders that are new or differ from a commit, also by uncommitted changes. A script also
# counts as changed if it names a changed Python module of its folder, or a module that imports one. Run it in the top
# directory.
#
#   tests/changed-scripts.sh COMMIT FOLDER…
set -eu
base=$1
shift
files=$(git diff --name-only --diff-filter=d "$base" -- "$@" && git ls-files --others --exclude-standard "$@")
while :; do
    users=$(for module in $(echo "$files" | grep '\.py$'); do
        name=$(basename "$module" .py)
        grep -lswF "$name" "${module%/*}"/*.sh || true
        grep -lsE "^(from|import) $name\b" "${module%/*}"/*.py || true
    done)
    more=$(printf '%s\n' "$files" "$users" | sort -u)
    [ "$more" != "$files" ] || break
    files=$more
done
echo "$files" | sed -n '/\.sh$/p'
