#!/bin/sh
# Container engines whose containers the controller cannot route to, all on one Linux machine. Needs root.
#
#   stand-in.sh start KIND DIR           start the engine, and copy the base images into it from the default engine
#   stand-in.sh run KIND DIR COMMAND…    run COMMAND with DOCKER_HOST set, in a network that has only loopback
#   stand-in.sh enter KIND DIR COMMAND…  the same in the engine's own network, so that they share their loopback
#   stand-in.sh stop KIND DIR            stop the engine, and remove everything
#
# KIND: vm (dockerd, as if in a virtual machine), podman, rootless-podman, rootless-docker, or
#       current (like vm, with BuildKit and the containerd image store; current-engine.sh must have filled DIR/tools).
# DIR: a short path that every user may enter. The user `nobody` runs the rootless engines, and may use all of them.
# Each engine has its own network namespace without any link to the outside; only its socket is shared.
# Debian's packages: docker.io catatonit; for Podman: podman netavark aardvark-dns; rootless: slirp4netns uidmap,
# and for Docker rootlesskit.
set -eu
case ${1:-}/${2:-}/${3:+dir} in
*/vm/dir | */current/dir | */podman/dir | */rootless-podman/dir | */rootless-docker/dir) ;;
*) echo "usage: $0 start|run|enter|stop vm|current|podman|rootless-podman|rootless-docker DIR [COMMAND…]" >&2; exit 2 ;;
esac
action=$1 kind=$2 top=$3
shift 3
dir=$top/$kind
socket=$dir/run/engine.sock
images="debian:trixie-slim debian:bookworm-slim"
ranges="--bip 198.19.255.1/24 --default-address-pool base=198.19.252.0/23,size=24"
if [ "$kind" = current ]; then export PATH="$top/tools/bin:$PATH" DOCKER_CONFIG="$dir/config"; fi

podman_settings() {
    cat >"$dir/containers.conf" <<END
[network]
network_backend = "netavark"
default_subnet = "198.19.255.0/24"
network_config_dir = "$dir/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
tmp_dir = "$dir/run/libpod"
network_cmd_options = ["cidr=198.19.254.0/24"]
END
    export CONTAINERS_CONF="$dir/containers.conf"
}

# What a desktop has, in this mount namespace alone: subordinate ids, and two devices that udev opens to all users.
as_user() {
    echo "nobody:200000:65536" >"$dir/ids"
    mount --bind "$dir/ids" /etc/subuid
    mount --bind "$dir/ids" /etc/subgid
    mkdir -p "$dir/dev"
    mount -t tmpfs devices "$dir/dev"
    mknod -m 666 "$dir/dev/fuse" c 10 229
    mknod -m 666 "$dir/dev/tun" c 10 200
    mount --bind "$dir/dev/fuse" /dev/fuse
    mount --bind "$dir/dev/tun" /dev/net/tun
    chown nobody:nogroup "$dir" "$dir/run"
    exec setpriv --reuid nobody --regid nogroup --clear-groups env -i HOME="$dir" USER=nobody \
        XDG_RUNTIME_DIR="$dir/run" PATH=/usr/sbin:/usr/bin CONTAINERS_CONF="${CONTAINERS_CONF:-}" "$@"
}

first_process() {  # of the stand-in's PID namespace, while it runs
    cat "/proc/$(cat "$dir/pid")/task/$(cat "$dir/pid")/children" 2>/dev/null || true
}

case $action in
start)
    mkdir -p "$dir/run"
    if [ "$kind" = current ]; then
        mkdir -p "$dir/config" && ln -sfn "$top/tools/plugins" "$dir/config/cli-plugins"
    fi
    # Not `ip netns exec`: it mounts a new /sys without the control groups.
    setsid unshare --net --mount --pid --fork --mount-proc --kill-child \
        catatonit -- sh "$(realpath "$0")" inside "$kind" "$top" >"$dir/log" 2>&1 </dev/null &
    echo $! >"$dir/pid"
    for _ in $(seq 120); do docker -H "unix://$socket" version >/dev/null 2>&1 && break; sleep 0.5; done
    docker -H "unix://$socket" version >/dev/null || { tail -n 20 "$dir/log"; exit 1; }
    chown nobody "$socket"
    for image in $images; do
        env -u DOCKER_CONFIG PATH="${PATH#"$top/tools/bin:"}" docker save "$image" | docker -H "unix://$socket" load -q
    done
    ;;
inside)
    cd "$dir"
    ip link set lo up
    mount -t tmpfs run /run  # engines keep state there, whatever their options say
    mount -t tmpfs shm /dev/shm
    case $kind in
    vm)
        exec dockerd -H "unix://$socket" --data-root "$dir/data" --cgroup-parent /stand-in $ranges ;;
    current)
        echo '{"features": {"containerd-snapshotter": true}}' >daemon.json
        exec dockerd -H "unix://$socket" --config-file daemon.json --data-root "$dir/data" --dns 127.0.0.1 \
            --cgroup-parent /stand-in $ranges ;;
    podman)
        podman_settings
        mkdir -p /var/lib/containers && mount -t tmpfs cache /var/lib/containers
        exec podman --root "$dir/data" --runroot "$dir/run/storage" system service --time 0 "unix://$socket" ;;
    rootless-podman)
        podman_settings
        as_user podman --storage-driver overlay system service --time 0 "unix://$socket" ;;
    rootless-docker)
        as_user DOCKERD_ROOTLESS_ROOTLESSKIT_FLAGS=--cidr=198.19.254.0/24 \
            /usr/share/docker.io/contrib/dockerd-rootless.sh -H "unix://$socket" $ranges ;;
    esac
    ;;
run)
    DOCKER_HOST="unix://$socket" exec unshare --net sh -c 'ip link set lo up && exec "$@"' run "$@"
    ;;
enter)
    DOCKER_HOST="unix://$socket" exec nsenter --net --target "$(cat "$dir/pid")" "$@"
    ;;
stop)
    [ -e "$dir/pid" ] || exit 0
    docker -H "unix://$socket" ps -aq | xargs -r docker -H "unix://$socket" rm -f >/dev/null || true
    first=$(first_process)
    [ -z "$first" ] || kill $first  # with the first process of its PID namespace end all others, mounts and links
    for _ in $(seq 60); do [ -n "$(first_process)" ] || break; sleep 0.5; done
    [ -z "$(first_process)" ] || { echo "$kind still runs" >&2; exit 1; }
    rm -rf "$dir"
    find /sys/fs/cgroup/stand-in /sys/fs/cgroup/*/stand-in /sys/fs/cgroup/libpod_parent /sys/fs/cgroup/*/libpod_parent \
        -depth -type d -delete 2>/dev/null || true  # only empty control groups can be deleted
    ;;
*)
    echo "$0: unknown action '$action'; use start, run, enter or stop" >&2
    exit 2
    ;;
esac
