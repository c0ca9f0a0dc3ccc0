# Source this after lib.sh or setup-lib.sh. Bash.
# A client of rgkvfs-csi, made of curl and protoc-c. Messages are in protobuf's text format:
#
#     csi_call "$socket" CreateVolume 'name: "db" capacity_range { required_bytes: 1048576 }'
#
# The calls keep their files in $csi_files, so a call in the background needs a directory of its own.
csi_program=$(realpath "$builddir/rgkvfs-csi")
[ -x "$csi_program" ] || [ "${CI:-}" != true ] || die "rgkvfs-csi is not built"
for tool in "$csi_program" curl protoc-c; do command -v "$tool" >/dev/null || skip "there is no $tool"; done
# A test machine's mounts may hide the build directory. The driver is copied too, since it looks for rgkvfs beside it.
if [ "$rgkvfs" = "$work/rgkvfs" ]; then cp "$csi_program" "$work" && csi_program=$work/rgkvfs-csi; fi
csi_files=$work/csi
csi_on='' # A command before curl, for a socket on another test machine: csi_on="on 1".
csi_wait_s=120

csi_protoc() { (cd "${top_srcdir:-.}" && protoc-c "$1" fuse/csi/csi.proto fuse/csi/registration.proto); }

# FILE: prints its content as one gRPC message.
csi_frame() {
    set -- "$1" "$(wc -c <"$1")"
    printf '%b' "$(printf '\\0%o' 0 $(($2 >> 24)) $(($2 >> 16 & 255)) $(($2 >> 8 & 255)) $(($2 & 255)))"
    cat "$1"
}

# SOCKET PATH [CURL OPTION…]: sends the standard input as the body. The answer's body is in $csi_files/reply.
# It sets csi_status to a name such as NOT_FOUND, or to NONE, and csi_message to the decoded sentence.
csi_post() {
    csi_socket=$1 csi_path=$2
    shift 2
    mkdir -p "$csi_files"
    $csi_on curl -s --http2-prior-knowledge --unix-socket "$csi_socket" --max-time "$csi_wait_s" --noproxy '*' \
        -H "content-type: ${csi_type:-application/grpc}" -H 'te: trailers' --data-binary @- \
        -D /dev/stderr "$@" "http://localhost$csi_path" 2>&1 >"$csi_files/reply" | tr -d '\r' >"$csi_files/headers"
    csi_status=$(awk '
        BEGIN { split("OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS " \
                      "PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED " \
                      "INTERNAL UNAVAILABLE", names); status = "NONE" }
        $1 == "grpc-status:" { status = names[$2 + 1] }
        END { print status }' "$csi_files/headers")
    csi_message=$(printf '%b' "$(sed -n 's/\\/\\\\/g; s/%/\\x/g; s/^grpc-message: //p' "$csi_files/headers")")
}

# SOCKET METHOD [REQUEST]: succeeds if the status is OK. It sets what csi_post sets, and csi_reply to the response on
# one line, such as: volume { capacity_bytes: 1048576 volume_id: "db" }
csi_call() {
    # shellcheck disable=SC2046 # The words are the package, the service, and the types of request and response.
    set -- "$1" "$2" "${3:-}" $(cat "${top_srcdir:-.}"/fuse/csi/*.proto | tr '();' '   ' | awk -v method="$2" '
        $1 == "package" { package = $2 }
        $1 == "service" { service = $2 }
        $1 == "rpc" && $2 == method { print package, service, $3, $5 }')
    [ $# = 7 ] || die "no service has the method $2"
    mkdir -p "$csi_files"
    printf '%s\n' "$3" | csi_protoc "--encode=$4.$6" >"$csi_files/message" || die "the request of $2 is wrong: $3"
    csi_frame "$csi_files/message" >"$csi_files/request"
    csi_post "$1" "/$4.$5/$2" <"$csi_files/request"
    csi_reply=$(tail -c +6 "$csi_files/reply" | csi_protoc "--decode=$4.$7" | sed 's/^ *//' | paste -sd ' ')
    [ "$csi_status" = OK ]
}

# STATUS SOCKET METHOD [REQUEST]: the test fails unless the call has this status.
csi_expect() {
    checks=$((checks + 1))
    csi_call "$2" "$3" "${4:-}"
    [ "$csi_status" = "$1" ] || fail "$3 { ${4:-} } gives $csi_status instead of $1: $csi_message$csi_reply"
}

csi_is_ready() { csi_call "$1" Probe && [ "$csi_reply" = 'ready { value: true }' ]; } # SOCKET

# MACHINE SOCKET [ARGUMENT…]: starts the driver on a machine of setup-lib.sh, with a socket in $work. Sets csi_pid.
csi_start() {
    nsenter --target "${holder[$1]}" --mount --net --uts "$csi_program" --endpoint "${@:2}" \
        >>"$work/node-csi$1.log" 2>&1 </dev/null &
    csi_pid=$!
    mount_pids+=("$csi_pid")
    disown
    wait_until 30 csi_call "${2#unix://}" GetPluginInfo || die "the driver of machine $1 does not start"
}
