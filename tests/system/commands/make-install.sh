#!/bin/bash
# make install puts each file where it belongs, systemd accepts the units, and bash completes the options.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 100

# ---- files ----

dest=$work/dest
build() { make -s --no-print-directory -C "$builddir" "$@"; }
variable() { build -f Makefile -f - print <<<"print: ; @echo \$($1)" 2>/dev/null; }

build install DESTDIR="$dest" >"$work/install.log" 2>&1 || die "make install: $(tail "$work/install.log")"
sbindir=$(variable sbindir) helperdir=$(variable mounthelperdir) units=$(variable systemdsystemunitdir)
completions=$(variable bashcompdir) mandir=$(variable mandir)
for file in "$sbindir"/rgkv{d,fs} "$helperdir"/mount.{,fuse.}rgkvfs "$units"/rgkv{d,fs@,fs-volume@}.service \
    "$units"/rgkvfs-{backup,notify}.{service,timer} "$units"/rgkvfs-plugin.{service,socket} "$completions"/rgkv{d,fs} \
    "$mandir"/{man8/rgkvfs.8,man8/rgkvd.8,man5/rgkvfs-ctrl.5,man7/rgkv.7}; do
    check "$file is installed" test -e "$dest$file" -o -L "$dest$file"
done
check_same "umount(8) has a helper" "$(readlink "$dest$helperdir/umount.fuse.rgkvfs")" "$sbindir/rgkvfs"
check_same "the helper is the program" "$(readlink "$dest$helperdir/mount.rgkvfs")" "$sbindir/rgkvfs"

# ---- units ----

verify() { SYSTEMD_UNIT_PATH="$work/units:" systemd-analyze --man=no verify "$work/units/$1" 2>&1; }

mkdir "$work/units"
for unit in "$dest$units"/rgkv*; do
    sed "s|\([=+-]\)$sbindir/|\1$dest$sbindir/|" "$unit" >"$work/units/${unit##*/}"
done
if has systemd-analyze "the units"; then
    for unit in $(cd "$work/units" && printf '%s\n' * | sed 's/@\./@mnt-kv./'); do
        check_same "systemd-analyze verify $unit" "$(verify "$unit" | grep -F "$work/units")" ""
    done
    echo 'Nonsense=1' >>"$work/units/rgkvd.service"
    # grep reads all the output, because systemd-analyze leaves a directory behind when its reader ends first.
    check "and it would find a mistake" test "$(verify rgkvd.service | grep -c Nonsense)" -gt 0
fi

# ---- completion ----

# offered PROGRAM WORD…: prints the completions of the last word. PROGRAM is rgkvd or rgkvfs.
offered() {
    bash -c '. "$1"; f=$2; shift 2; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); $f; printf "%s\n" "${COMPREPLY[@]}"' \
        _ "$dest$completions/$1" "_$1" "${!1}" "${@:2}" 2>/dev/null
}

check_same "rgkvfs -o" "$(offered rgkvfs h:1 /mnt -o ti)" timeout=
check_same "rgkvfs -o a,b" "$(offered rgkvfs h:1 /mnt -o hard,allow_)" hard,allow_other
check_same "rgkvd --" "$(offered rgkvd --list)" --listen
for option in $("$rgkvd" --help | grep -oE -- '--[a-z-]+' | sort -u); do
    check "rgkvd $option is offered" grep -qx -- "$option" <(offered rgkvd --)
done
done_testing
