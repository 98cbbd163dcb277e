# shellcheck shell=bash source-path=SCRIPTDIR
# Runs docs/secure-cluster.md, and restores its cluster. Each server has a systemd and a network of its own, and nsenter takes the place of ssh.
# shellcheck disable=SC2029
# shellcheck source=common.sh
source "$REPO/tests/root/packages/common.sh"
manual=docs/secure-cluster.md
declare -A pid_of

ssh() {
    nsenter --target "${pid_of[$1]}" --all env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin \
        bash -c "cd /mnt/sandbox; sudo() { if [[ \$1 == -u ]]; then runuser -u \"\$2\" -- \"\${@:3}\"; else \"\$@\"; fi; }; ${*:2}"
}
scp() { ssh "${2%:}" "cat >$1" <"$1"; }

# boot.sh removes a server's control group once its systemd has ended.
shut_down() {
    local status=$? host
    for host in "${!pid_of[@]}"; do
        ((status == 0)) || ssh "$host" journalctl --no-pager --unit kunci --lines 20 || true
        kill -KILL "${pid_of[$host]}"
    done
    wait
}
trap shut_down EXIT

# Each server's systemd runs a `sleep` with a time of its own, by which it is found.
sleeper_of() { pgrep --full --exact "/bin/sleep $1d"; }
has_booted() { sleeper_of "$1" || grep '^warning: ' "$SANDBOX/db$1.log"; }
# boot NUMBER
boot() {
    local host=db$1
    local log=$SANDBOX/$host.log
    mkdir "$SANDBOX/$host"
    SANDBOX=$SANDBOX/$host SCENARIO="/bin/sleep $1d" bash "$REPO/tests/root/packages/boot.sh" &>>"$log" &
    eventually has_booted "$1"
    if grep '^warning: ' "$log"; then exit 0; fi
    pid_of[$host]=$(ps --pid "$(sleeper_of "$1")" --format ppid= | xargs)
    ip link add "$host" master servers up type veth peer name eth0 netns "${pid_of[$host]}"
    ssh "$host" "ip address add 10.6.0.$1/24 dev eth0 && ip link set eth0 up && cat >/etc/hosts" </etc/hosts
    ssh "$host" "install -D -m 644 /dev/stdin /run/systemd/system/kunci.service.d/machine.conf" <"$SANDBOX/machine.conf"
}

# A busy machine must not cause elections.
printf '[Service]\nEnvironment=KUNCI_ELECTION_TIMEOUT_MS=2000\n' >"$SANDBOX/machine.conf"
files=$(sed -n 's/^LimitNOFILE=//p' "$REPO/deploy/systemd/kunci.service")
if ! (ulimit -n "$files") 2>/dev/null; then
    echo "warning: nothing here may open $files files, so the nodes got lower limits on connections, as doctor advises"
    share=$(($(ulimit -Hn) / 4))
    echo "Environment=KUNCI_HTTP_CONNECTIONS_MAX=$share KUNCI_NATIVE_CONNECTIONS_MAX=$share" >>"$SANDBOX/machine.conf"
fi

ip link set lo up
ip link add servers address 02:00:00:00:00:01 up type bridge
ip address add 10.6.0.100/24 dev servers
for number in 1 2 3 4 5; do echo "10.6.0.$number db$number"; done >"$SANDBOX/hosts"
mount --bind "$SANDBOX/hosts" /etc/hosts
for number in 1 2 3 4 5; do boot "$number"; done

mkdir "$SANDBOX/own"
cd "$SANDBOX/own" || exit
ln -s "$PACKAGES"/*_amd64.deb .
dpkg-deb --extract ./*.deb ../installed
export PATH=$SANDBOX/installed/usr/bin:$PATH XDG_CONFIG_HOME=$SANDBOX/config
# The unit's limit covers the default connections of all protocols, and the 256 files that doctor wants beside them.
(($(kunci config show | awk '/_connections_max / { sum += $2 } END { print sum }') + 256 <= files))

# The service must be able to read its files whatever the operator's umask.
umask 077
page "Set it up" "$manual"
# The nodes hear of each other with a delay.
eventually kunci doctor --endpoints db1:7400 --ca ca.pem --access-token-file admin.token
page "Check it" "$manual"
is "$(ssh db1 "stat -c '%U:%G %a' /etc/kunci{,/node.key,/node.token} /var/lib/kunci" | xargs)" \
    "root:root 755 root:kunci 640 root:kunci 640 kunci:kunci 700"
is "$(for host in db{1,2,3}; do ssh "$host" 'systemctl is-enabled kunci; ls /etc/kunci/*.{key,token} 2>/dev/null | wc -l'; done | xargs)" \
    "enabled 2 enabled 1 enabled 1"
kunci acquire kept --owner me --ttl 30m

shows_its_file() { openssl s_client -connect "$1:7400" </dev/null 2>/dev/null | openssl x509 | cmp - "$1/node.pem"; }
# A reload takes the place of the page's wait for the nodes' timers.
sleep() {
    [[ $1 == 15 ]] || { command sleep "$1" && return; }
    for host in db{1,2,3}; do ssh "$host" systemctl reload kunci && eventually shows_its_file "$host"; done
}
page "Renew the certificates" "$manual"
page "Change the authority" "$manual"
eventually kunci doctor

# The page shows the first server's commands.
for host in db2 db3; do
    ssh "$host" "set -e; $(sed -n 's/^db1\$ //p' "$REPO/$manual")"
    eventually kunci ready --endpoints "$host:7400"
done
page "Turn on client certificates" "$manual"

ssh db3 systemctl stop kunci
for host in db4 db5; do scp ./*.deb "$host:" && ssh "$host" apt-get install --yes ./*.deb; done
eventually kunci ls
page "Replace a node" "$manual"
kunci cluster status | grep '^4 .* three .* db4:7400'
is_held kept

before=$(token)
ssh db1 systemctl stop kunci
ssh db4 'systemctl stop kunci && rm -r /var/lib/kunci'
rm -r db4
page "Restore a secured cluster" docs/lost-quorum.md
page "Add the other members" docs/lost-quorum.md
export KUNCI_ENDPOINTS=db5:7400
eventually kunci open --all
(($(token) > before))
