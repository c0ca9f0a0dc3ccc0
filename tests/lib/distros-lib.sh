# Machines of several distributions with a running sshd, on top of machines-lib.sh. None has rgkvfs. Bash, as root.
#
#     with_debian13=true                        # only for that kind: the first run downloads the system
#     with_network() { …; }                     # optional: it runs after that download, while there is a network
#     . "$(dirname "$0")/../lib/distros-lib.sh"
#     distros_start debian12 debian13 bare      # kv1, kv2 and kv3
#     share_build 1 DIRECTORY                   # reboots kv1 with that build directory and its sources
#     on 1 ssh admin@kv2 sudo true
#     add_host_name 2 second                    # kv1 can also log in to kv2 by that name
#     reset 2                                   # a new system of the same kind, with the same host key
#
# The kinds:
#     debian12    this system
#     debian13    a small Debian 13 that has the libraries of our packages, no compiler and no container engine.
#                 It is kept in RGKVFS_TRIXIE; the default is trixie/ in the build directory.
#     bare        this system under another name, without our libraries, apt, dpkg, Python, Perl and compilers
#
# Root of kv1 knows all host keys, and logs in everywhere as root, as `admin`, whose sudo needs no password, and as
# `asked`, whose sudo needs the password `secret`.

. "$(dirname "${BASH_SOURCE[0]}")/chroot-lib.sh"
RGKVFS_TRIXIE=$(realpath -m "${RGKVFS_TRIXIE:-${top_builddir:-.build/dev}/trixie}")
export RGKVFS_TRIXIE

# The lock makes a second test wait until the first has made the system.
make_trixie() (
    mkdir -p "$RGKVFS_TRIXIE" && exec 9<"$RGKVFS_TRIXIE" && flock 9 || exit 1
    [ ! -e "$RGKVFS_TRIXIE/.has-packages" ] || exit 0
    [ -e "$RGKVFS_TRIXIE/.made" ] || chroot_bootstrap trixie "$RGKVFS_TRIXIE" || exit 1
    chroot_install "$RGKVFS_TRIXIE" systemd systemd-sysv dbus openssh-server sudo iproute2 procps e2fsprogs nftables \
        libnss-myhostname libnss-resolve fuse3 librocksdb9.10 libuv1t64 libtpl0 libjansson4 libmicrohttpd12t64 \
        libnghttp2-14 libprotobuf-c1 && : >"$RGKVFS_TRIXIE/.has-packages"
)
# The machines' namespaces have no way to the Internet, so this comes before machines-lib.sh.
if ${with_debian13:-false} && [ -z "${RGKVFS_INSIDE:-}" ] && [ "$(id -u)" = 0 ]; then
    make_trixie || { echo "SKIP: Debian 13 cannot be downloaded"; exit 77; }
    ! declare -F with_network >/dev/null || with_network || exit 1
fi
. "$(dirname "${BASH_SOURCE[0]}")/machines-lib.sh"
for program in sshd ssh sudo openssl; do command -v $program >/dev/null || skip "there is no $program"; done

# ---- disks ----

# The libraries that stay (libc, libcrypto, libgmp, liblz4, libz, libzstd) are needed by systemd, sshd or coreutils.
make_bare() (
    cd "$work/$1/root" || exit 1
    rm -rf usr/lib/*-linux-gnu/lib{rocksdb,fuse3,uv,tpl,jansson,microhttpd,protobuf-c,nghttp2,snappy,gflags}.so* \
        usr/lib/*-linux-gnu/lib{ssl,stdc++,gcc_s,bz2,gnutls,nettle,hogweed,tasn1,p11-kit,ffi,idn2,unistring}.so* \
        usr/bin/{fusermount*,apt,apt-*,dpkg*,deb-systemd-*,debconf*,python*,perl*,make,patchelf} \
        usr/bin/{cc,c++,gcc*,g++*,clang*,*-linux-gnu-*} usr/sbin/{mount.fuse*,dpkg*} \
        {etc,var/lib,var/cache}/{apt,dpkg} etc/{debian_version,fuse.conf,needrestart}
    printf '%s\n' 'NAME="Bare Linux"' 'PRETTY_NAME="Bare Linux 1"' ID=bare VERSION_ID=1 >usr/lib/os-release
    find etc/ld.so.conf.d -type f ! -name '*-linux-gnu.conf' -delete # A GCC in /opt has a libstdc++, too.
    ldconfig -X -r .
)

enable_unit() { ln -s "/lib/systemd/system/$2" "$work/$1/root/etc/systemd/system/multi-user.target.wants"; }

add_users() {
    local root=$work/$1/root
    useradd --prefix "$root" --create-home --shell /bin/bash --password '*' admin &&
        useradd --prefix "$root" --create-home --shell /bin/bash --password "$(openssl passwd -6 secret)" asked &&
        printf '%s\n' 'admin ALL=(ALL) NOPASSWD: ALL' 'asked ALL=(ALL) ALL' >"$root/etc/sudoers.d/users"
}

add_ssh() {
    local root=$work/$1/root home
    rm -rf "$root"/etc/ssh/ssh_host_* "$root/root/.ssh"
    cp "$work/keys/kv$1" "$root/etc/ssh/ssh_host_ed25519_key" || return 1
    for home in "$root"/{root,home/admin,home/asked}; do
        mkdir -m 700 "$home/.ssh" && cp "$work/keys/id_ed25519.pub" "$home/.ssh/authorized_keys" &&
            chown -R --reference="$home" "$home/.ssh" || return 1
    done
    [ "$1" != 1 ] || cp "$work"/keys/{id_ed25519,id_ed25519.pub,known_hosts} "$root/root/.ssh" || return 1
    enable_unit "$1" ssh.service
}

distro_disk() {
    local root=$work/$1/root
    disk "$1" && add_users "$1" && add_ssh "$1" || return 1
    rm -f "$root"/etc/{hosts,resolv.conf} "$root/usr/local/bin/docker" "$root"/root/.{bashrc,bash_profile,profile}
    rm -f "$root/var/lib/man-db/auto-update" # Updating the man-db index takes long.
    rm -rf "$root"/var/lib/apt/lists/* # apt would read them at each start, and has no network to use them.
    cp "$work/hosts" "$root/etc/hosts"
    ln -sfn /dev/null "$root/etc/systemd/system/systemd-modules-load.service" # It would change this system's kernel.
    case ${kinds[$1]} in
    bare) make_bare "$1" ;;
    debian13) enable_unit "$1" systemd-resolved.service ;;
    esac
}

# ---- machines ----

make_key() { ssh-keygen -q -t ed25519 -N '' -C '' -f "$work/keys/$1"; }
name_machine() {
    echo "10.0.0.$1 kv$1" >>"$work/hosts"
    make_key "kv$1" && echo "kv$1,10.0.0.$1 $(<"$work/keys/kv$1.pub")" >>"$work/keys/known_hosts"
}
add_host_name() {
    echo "10.0.0.$1 $2" >>"$work/1/root/etc/hosts" && sed -i "s/^kv$1,/&$2,/" "$work/1/root/root/.ssh/known_hosts"
}
has_sshd() { is_up "$1" && on "$1" systemctl is-active ssh; }

declare -a kinds
distros_start() {
    local kind
    n_machines=0
    for kind; do
        kinds[++n_machines]=$kind
        case $kind in
        debian12 | bare) ;;
        debian13) lower[n_machines]=$RGKVFS_TRIXIE ;;
        *) echo "FAIL: there is no kind of machine $kind" && exit 1 ;;
        esac
    done
    mkdir "$work/keys"
    echo "127.0.0.1 localhost" >"$work/hosts"
    make_key id_ed25519
    all name_machine
    step "network" network
    step "disks" all distro_disk
    all boot
    step "$* start" all wait_until 60 has_sshd
}

power_on_with_sshd() { boot "$1" && wait_until 60 has_sshd "$1"; }
reset() { erase "$1" && distro_disk "$1" && power_on_with_sshd "$1"; }

# share_build MACHINE BUILD: the machine gets overlays on the build directory and on its source tree, at their own
# paths. The overlays outlast reboots and `reset`. A second call replaces them, and so shows later changes of the files.
share_build() {
    local build sources directory layers
    build=$(realpath -e "$2") && sources=$(sed -n 's/^abs_top_srcdir = //p' "$build/Makefile") &&
        sources=$(realpath -e "$sources") && halt "$1" || return 1
    : >"$work/binds-$1"
    for directory in "$sources" "$build"; do
        layers=$(mktemp -d "$work/share.XXXXXX")
        mount_overlay "$directory" "$layers" || return 1
        echo "$layers/root $directory" >>"$work/binds-$1"
        [[ $build/ != "$sources"/* ]] || break # One overlay holds both.
    done
    power_on_with_sshd "$1"
}
