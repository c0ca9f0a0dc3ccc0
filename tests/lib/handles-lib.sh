# Fixtures for the tests of file handles, around handles.py. Bash, after lib.sh.

handles() { python3 -B "$top_srcdir/tests/lib/handles.py" "$@"; }

# make_tree DIRECTORY: creates the directory, with the files of handles.py.
make_tree() { mkdir -p "$1" && handles make "$1" || die "no tree in $1"; }

# has_handles DIRECTORY SAVED: true if the files have the handles that `handles take` has saved.
has_handles() { handles take "$1" "$work/handles-now" && cmp "$work/handles-now" "$2"; }

inode_numbers() { (cd "$1" && find . -mindepth 1 -printf '%i %p\n' | sort); }
