# Boots systemd as the first process of namespaces of its own, on an overlay of this machine's files, and lets it run debian.sh,
# or the command in SCENARIO.
# Whatever is written there is in memory, and gone with the namespaces.
source "$REPO/tests/root/packages/common.sh"

# Outside: systemd needs a control group that is its own, below ours.
if [[ ${1:-} != inside ]]; then
    hierarchy=$(findmnt --types cgroup2 --noheadings --first-only --output TARGET || true)
    group=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/kunci-packages-$SRANDOM
    if [[ -z $hierarchy ]] || ! mkdir "$group"; then
        [[ -z ${FOR_RELEASE:-} ]] || fail "no control group of version 2 can be made, so systemd can't be booted"
        echo "warning: no control group of version 2 can be made here, so the deb was NOT installed and its units did NOT run"
        exit 0
    fi
    trap 'eventually find "$group" -depth -type d -delete' EXIT
    (
        echo "$BASHPID" >"$group/cgroup.procs"
        exec timeout --signal=KILL 30m unshare --cgroup --pid --net --mount --uts --ipc --fork --kill-child bash "$0" inside
    )
    exit
fi

mount -t tmpfs -o mode=755 sandbox "$SANDBOX"
root=$SANDBOX/machine
mkdir "$SANDBOX"/{machine,upper,scratch}
mount -t overlay overlay -o "lowerdir=/,upperdir=$SANDBOX/upper,workdir=$SANDBOX/scratch" "$root"
cd "$root"

# The kernel's settings and the devices are the host's, and stay out of reach.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for directory in dev run tmp var/tmp var/log mnt; do mount -t tmpfs -o mode=755 tmpfs "$directory"; done
chmod 1777 tmp var/tmp
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/{pts,shm}
mount -t devpts -o newinstance devpts dev/pts
ln -s pts/ptmx dev/ptmx
mkdir mnt/{repo,packages,sandbox}
mount --bind -o ro "$REPO" mnt/repo
mount --bind -o ro "$PACKAGES" mnt/packages

# None of this machine's services starts, and nothing that an image has done to dpkg applies.
rm -rf etc/systemd/system/* {,usr/}lib/systemd/{system/*.wants,system-generators} etc/kunci var/lib/kunci
rm -f usr/sbin/policy-rc.d etc/dpkg/dpkg.cfg.d/* usr/local/bin/kunci
: >etc/machine-id
# A database of dpkg and apt that has only what the package depends on. The machine's own may change while this runs.
for directory in var/lib/{dpkg,apt} var/cache/apt etc/apt; do mount -t tmpfs -o mode=755 tmpfs "$directory"; done
mkdir -p var/lib/dpkg/{info,updates} var/lib/apt/lists etc/apt/{apt.conf,preferences,sources.list}.d
printf 'Package: adduser\nStatus: install ok installed\nVersion: 1\nArchitecture: all\nMaintainer: -\nDescription: -\n\n' >var/lib/dpkg/status
printf '%s\n' /etc /lib /lib/systemd{,/system} /usr{,/bin,/share{,/doc,/man{,/man1}}} >var/lib/dpkg/info/adduser.list

cat >etc/systemd/system/scenario.service <<END
[Unit]
Wants=systemd-journald.service
After=systemd-journald.service
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
Environment=REPO=/mnt/repo PACKAGES=/mnt/packages SANDBOX=/mnt/sandbox LC_ALL=C.UTF-8
ExecStart=${SCENARIO:-/bin/bash /mnt/repo/tests/root/packages/debian.sh}
StandardOutput=append:/mnt/log
END
touch mnt/log
mount --bind "$SANDBOX.log" mnt/log

mkdir mnt/host
pivot_root . mnt/host
umount --lazy /mnt/host
exec env -i container=kunci-packages /usr/bin/setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-syslog \
    /lib/systemd/systemd --unit=scenario.service
