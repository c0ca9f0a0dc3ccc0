# shellcheck shell=bash
# Fetches Debian packages for another processor, without installing them. apt uses this machine's sources and keys, but
# keeps its lists and downloads in a private directory, so the machine's own packages stay as they are.

# foreign_apt DIRECTORY ARCHITECTURE PROGRAM ARGUMENT…: runs apt-get or apt-cache as if no package were installed. The
# lists and the downloaded files (archives/*.deb) go to DIRECTORY, which must be an absolute path.
foreign_apt() {
    mkdir -p "$1"/{lists,archives}/partial
    : >"$1/status" # apt puts its locks beside this file.
    # Disable apt's update hooks, which act on the system's own package cache, and its other architectures.
    printf '#clear %s;\n' APT::Update::{Pre-Invoke,Post-Invoke,Post-Invoke-Success} APT::Architectures >"$1/apt.conf"
    "$3" -c "$1/apt.conf" -o APT::Architecture="$2" -o APT::Architectures::="$2" -o Dir::State="$1" \
        -o Dir::State::status="$1/status" -o Dir::Cache="$1" -o APT::Sandbox::User="$(id -un)" "${@:4}"
}
