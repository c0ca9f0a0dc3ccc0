# For tests that follow rgkv-backup(7) and rgkv-restore(7) literally. Bash.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1

# backs_up HOST [OPTION…]: makes a backup with /etc/default/rgkvfs-backup, on a machine of that name.
# shellcheck disable=SC2016 # the inner shell expands it
backs_up() { logged unshare --uts bash -ec 'printf %s "$0" >/proc/sys/kernel/hostname; rgkvfs backup "$@"' "$@"; }
