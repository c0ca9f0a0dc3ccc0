# Machines of install-lib.sh that have the packages of an old release. Bash.
#
#     step "the packages are made" pack_old 0.15.0 DIRECTORY     # from that build of the release
#     step "kv2 has them" install_old 0.15.0 2
#     step "a cluster of three" make_old_cluster 0.15.0
. "$(dirname "${BASH_SOURCE[0]}")/install-lib.sh"
old_packages=$build/old-packages

quietly() { "$@" </dev/null >"$work/said" 2>&1 || { cat "$work/said" && return 1; }; }

# The lock lets several tests share the result.
pack_old() (
    exec 9>"$old_packages.lock" && flock 9 || exit
    [ -d "$old_packages/$1" ] || "$source/tests/tools/build-release-debs.sh" "$1" "$old_packages/$1" --build "$2"
)
# install_old RELEASE MACHINE
install_old() {
    rm -f "$work/$2"/root/root/*.deb && cp "$old_packages/$1"/*.deb "$work/$2/root/root/" &&
        quietly on "$2" sh -c 'dpkg -i /root/rgkv*.deb'
}
# connect MACHINE OPTION…
connect() { quietly on "$1" rgkvfs connect "${@:2}" "$(on 1 rgkvfs token)" /mnt/kv; }

# make_old_cluster RELEASE: kv1 to kv3 run its nodes and share a greeting. Few shards keep the idle nodes cheap.
make_old_cluster() {
    local i
    for i in 1 2 3; do
        install_old "$1" $i || return 1
        echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 4"' >"$work/$i/root/etc/default/rgkvd"
    done
    runs rgkvfs init /mnt/kv && connect 2 && connect 3 && gets_three_voters && greet 1
}
