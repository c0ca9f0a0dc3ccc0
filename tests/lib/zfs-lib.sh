# OpenZFS for the guests of tests/vm.sh. The sources and the tools come from Debian's contrib. Nothing is installed,
# and the machine's apt sources stay as they are. Needs kernel-lib.sh.

# zfs_download: downloads the packages from the mirrors that this machine uses for Debian's main.
zfs_download() {
    local libraries apt=(-o "Dir::Etc::SourceList=$PWD/apt/sources.list" -o Dir::Etc::SourceParts=-
        -o "Dir::State::Lists=$PWD/apt/lists" -o "Dir::Cache=$PWD/apt" -o "APT::Sandbox::User=$(id -un)")
    mkdir -p apt/lists/partial
    # shellcheck disable=SC2016
    apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) contrib' 'Identifier: Packages' 'Origin: Debian' |
        sort -u >apt/sources.list
    apt-get "${apt[@]}" update -qq || return 1
    mapfile -t libraries < <(apt-cache "${apt[@]}" depends zfsutils-linux | awk '/Depends: lib.*linux$/ { print $2 }')
    kernel_download "${apt[@]}" zfs-dkms zfsutils-linux "${libraries[@]}"
}

# zfs_unpack_headers VERSION: unpacks the kernel's headers into ./tree, and makes them usable there.
zfs_unpack_headers() {
    local parts deb
    mapfile -t parts < <(apt-cache depends "linux-headers-$1" | awk '/Depends: linux-(headers|kbuild)/ { print $2 }')
    kernel_download "linux-headers-$1" "${parts[@]}" || return 1
    for deb in linux-*.deb; do dpkg-deb -x "$deb" tree || return 1; done
    sed -i "s, /usr/src/, $PWD/tree/usr/src/," "tree/usr/src/linux-headers-$1/Makefile"
    # Only make reads auto.conf. So this saves the debug information, and changes no structure of the kernel.
    sed -i '/^CONFIG_DEBUG_INFO/d' "tree/usr/src/linux-headers-$1/include/config/auto.conf"
}

# zfs_build VERSION: a COMMAND for kernel_cached.
zfs_build() {
    local deb headers=$PWD/tree/usr/src/linux-headers-$1 modules=out/lib/modules/$1
    zfs_download && zfs_unpack_headers "$1" && dpkg-deb -x zfs-dkms_*.deb tree || return 1
    for deb in zfsutils-linux_*.deb lib*.deb; do dpkg-deb -x "$deb" out || return 1; done
    (cd tree/usr/src/zfs-* && unset MAKEFLAGS &&
        ./configure --with-config=kernel --with-linux="${headers%-amd64}-common" --with-linux-obj="$headers" &&
        make -C module -j"$(nproc)") >log 2>&1 || { tail -n 30 log; return 1; }
    mkdir -p "$modules" && touch "$modules"/modules.{order,builtin,builtin.modinfo} &&
        find tree/usr/src/zfs-*/module -name '*.ko' -exec cp -t "$modules" {} + && depmod -b out "$1"
}

# zfs_fetch DIRECTORY: adds ZFS to a directory of kernel_fetch. The first call compiles for eight processor minutes.
zfs_fetch() { kernel_cached "$1/zfs" zfs_build "$(kernel_version "$1")"; }

# zfs_load: in the guest, loads the modules and makes the commands zfs and zpool available.
zfs_load() {
    export PATH=$PATH:/kernel/zfs/sbin LD_LIBRARY_PATH=/kernel/zfs/lib/x86_64-linux-gnu
    export ZPOOL_IMPORT_UDEV_TIMEOUT_MS=0 ZFS_VDEV_DEVID_OPT_OUT=1 # The guest has no udev.
    modprobe -d /kernel/zfs zfs
}

# zfs_partition DEVICE: prints a partition that covers the device. On a whole disk, zpool would wait for udev.
zfs_partition() { addpart "$1" 1 2048 $(($(blockdev --getsz "$1") - 4096)) && echo "${1}1"; }
