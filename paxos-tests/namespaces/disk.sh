# shellcheck shell=bash
# File systems of their own for acceptors, which can be filled. Sourced after lib/run.sh, never run.
# They are mounted in the mount namespace of the run, so that mounts and loop devices vanish with it, whatever ends it.

declare -A disk_of=() # acceptor -> where its file system is mounted; nothing without loop mounts

# disk ACCEPTOR MIB: gives it a file system of its own, in a sparse file. Fails where there are no loop mounts.
disk() {
    local image=$RESULTS/disks/$1.img
    mkdir -p "$RESULTS/disks/$1"
    truncate -s "$2M" "$image"
    mkfs.ext4 -q -F -m 0 -E lazy_itable_init=1,lazy_journal_init=1 "$image" &&
        mount -o loop,noatime "$image" "$RESULTS/disks/$1" && disk_of[$1]=$RESULTS/disks/$1
}

# fill ACCEPTOR: files that leave no block of its file system free.
fill() {
    local dir=${disk_of[$1]} number=0 left size
    left=$(stat -f -c '%a * %S' "$dir")
    for ((size = left; size >= 4096; )); do
        if fallocate -l "$size" "$dir/ballast$number" 2>/dev/null; then
            left=$(stat -f -c '%a * %S' "$dir")
            size=$((left < size ? left : size))
            number=$((number + 1))
        else
            rm -f "$dir/ballast$number"
            size=$((size / 2))
        fi
    done
}

empty() {
    rm -f -- "${disk_of[$1]}"/ballast*
    sync -f "${disk_of[$1]}"
}

# The disks of a run that failed are evidence; of one that did not, they are many megabytes.
discard_disks() {
    local name
    for name in "${!disk_of[@]}"; do umount "${disk_of[$name]}" && rm -f -- "$RESULTS/disks/$name.img"; done
}

# cut_power NAME: shuts its file system down without a flush (EXT4_IOC_SHUTDOWN), kills it, and mounts the disk again.
cut_power() {
    local dir=${disk_of[$1]}
    python3 -c 'import fcntl, os, struct, sys; fcntl.ioctl(os.open(sys.argv[1], 0), 0x8004587D, struct.pack("I", 2))' "$dir"
    kill_hard "$1" 2>/dev/null
    await umount "$dir" 2>/dev/null
    mount -o loop,noatime "$RESULTS/disks/$1.img" "$dir"
}
