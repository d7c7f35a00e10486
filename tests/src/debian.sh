# Debian as a container: $1 is an empty folder, $2 the name of its control group, $3 the archive with its files. All of it is in
# memory and ends with the process.
set -e
cd "$1"
mkdir root "$2"
echo $$ >"$2/cgroup.procs"
exec unshare --mount --pid --ipc --uts --cgroup --fork --kill-child bash -ec '
    # of the machine outside, whose /proc is still there
    read -r pid _ </proc/self/stat
    mount --make-rprivate /
    mount -t tmpfs -o mode=755 root root
    tar -x -f "$1" -C root --exclude="./usr/lib/modules/*" --exclude="./boot/*" --exclude="./dev/*"
    hostname debian
    mount -t proc proc root/proc
    mount --bind root/proc/sys root/proc/sys
    mount -o remount,bind,ro root/proc/sys
    mount -t sysfs -o ro sys root/sys
    mount -t cgroup2 cgroup root/sys/fs/cgroup
    mount -t tmpfs run root/run
    mount -t tmpfs -o mode=755 dev root/dev
    for node in "null 3" "zero 5" "full 7" "random 8" "urandom 9"; do mknod -m 666 root/dev/${node% *} c 1 ${node#* }; done
    mknod -m 666 root/dev/tty c 5 0
    mkdir root/dev/pts root/dev/shm
    mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 pts root/dev/pts
    ln -s pts/ptmx root/dev/ptmx
    ln -s /proc/self/fd root/dev/fd
    # credentials of units come by mounts that spread
    mount --make-rshared root
    echo "$pid" >pid.new
    mv pid.new pid
    exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
        chroot root /usr/lib/systemd/systemd --log-target=console --unit=multi-user.target
' start "$3"
