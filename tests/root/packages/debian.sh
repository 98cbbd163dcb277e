# Tests the deb under a real systemd: installed, started, hung, upgraded, removed and purged. boot.sh runs this.
source "$REPO/tests/root/packages/common.sh"
trap '(($? == 0)) || journalctl --no-pager --lines 80' EXIT
unit() { systemctl show --value --property "$1" kunci; }
has_changed() { [[ $(unit "$1") != "$2" ]]; }
journal_has() { journalctl --sync && journalctl --unit "$1" | grep "$2"; }
cd "$SANDBOX"
ln -s "$PACKAGES"/*_amd64.deb .

echo "installing starts nothing"
dpkg --install ./*.deb
is "$(unit ActiveState) $(unit UnitFileState)" "inactive disabled"
dpkg --purge kunci
[[ ! -e /etc/kunci ]]

page "Debian and Ubuntu"
is "$(stat -c '%U:%G %a' /etc/kunci/kunci.toml /var/lib/kunci | xargs)" "root:kunci 640 kunci:kunci 700"
[[ -s /usr/share/man/man1/kunci-cluster-form.1.gz ]]
bash -c 'source /usr/share/bash-completion/completions/kunci && complete -p kunci'

echo "the units are valid, and the node is confined"
is "$(systemd-analyze verify --man=no kunci.service kunci-{backup,job@report}.{service,timer} 2>&1)" ""
systemd-analyze security --offline=true --threshold=19 /lib/systemd/system/kunci.service | tail -1
pid=$(unit MainPID) pinged=$(unit WatchdogTimestampMonotonic)
is "$(awk '/^(Uid|CapBnd|NoNewPrivs|Seccomp):/ { print $2 }' "/proc/$pid/status" | xargs)" "$(id -u kunci) 0000000000000000 1 2"
nsenter --target "$pid" --mount test ! -w /etc
eventually has_changed StatusText ""

echo "a reload keeps the process"
echo 'log_level = "info,kunci_server=debug"' >>/etc/kunci/kunci.toml
systemctl reload kunci
eventually journal_has kunci log_level

page "A job that runs once in a fleet"
eventually journal_has kunci-job@report "report under token"
echo "a second start finds the job done"
systemctl start kunci-job@report.service
is "$(journal_has kunci-job@report "report under token" | wc -l)" 1

echo "the service declares the schedule of its timer"
ln -s /bin/true /etc/kunci/jobs/own
ln -sf /usr/share/zoneinfo/Europe/Berlin /etc/localtime
echo TZ=Asia/Tokyo >/etc/kunci/jobs/own.env
mkdir /etc/systemd/system/kunci-job@own.timer.d
# start_with LINE…: starts the service as a new job, with these lines in its timer.
start_with() {
    printf '%s\n' '[Timer]' "$@" >/etc/systemd/system/kunci-job@own.timer.d/override.conf
    kunci jobs remove jobs/own >/dev/null 2>&1 || true
    systemctl daemon-reload
    systemctl reset-failed
    systemctl start kunci-job@own.service 2>/dev/null
}
own() { kunci jobs show jobs/own --json | grep -oP "\"$1\":\"?\K[^\"]+?(?=\"|,\")"; }
while IFS='|' read -r calendar expected; do
    start_with OnCalendar= "OnCalendar=$calendar"
    is "$(own cron) in $(own tz)" "$expected"
done <<'END'
Sun 04:00 UTC|0 4 * * Sun in UTC
minutely|* * * * * in Europe/Berlin
Mon..Fri,Sun 08..18:0/20:30 America/New_York|30 0/20 8-18 * * Mon-Fri,Sun in America/New_York
quarterly|0 0 1 1,4,7,10 * in Europe/Berlin
Mon *-*-1..7 10:05|5 10 1-7 * +Mon in Europe/Berlin
*-*~1 23:00|0 23 L * * in Europe/Berlin
END

echo "a timer that has no such schedule fails, unless the job has a period"
start_with "OnCalendar=Sun 04:00" && fail "a timer with two schedules has started a job"
journal_has kunci-job@own "several schedules"
start_with OnCalendar= "OnCalendar=*-*~3" && fail "a calendar that cron can't express has started a job"
start_with OnCalendar= OnUnitActiveSec=1h && fail "an interval timer has started a job without a period"
echo EVERY=1h >/etc/kunci/jobs/own.env
start_with OnUnitActiveSec=1h
is "$(own everyMs)" 3600000
rm -r /etc/systemd/system/kunci-job@own.timer.d /etc/kunci/jobs/own{,.env}

echo "a job that fails is a unit that fails"
ln -s /bin/false /etc/kunci/jobs/broken
systemctl start kunci-job@broken.service 2>/dev/null && fail "a job failed, and its unit didn't"
is "$(systemctl show --value --property ExecMainStatus kunci-job@broken)" 1

echo "the backup's unit saves a backup"
cp /etc/kunci/{client,backup}.env
systemctl start kunci-backup.service
kunci backup verify /var/lib/kunci-backup/*.backup

echo "the node feeds the watchdog"
eventually has_changed WatchdogTimestampMonotonic "$pinged"
is "$(unit MainPID)" "$pid"

echo "an upgrade restarts the node, and keeps its settings and its locks"
before=$(token)
kunci acquire kept --owner me --ttl 10m
dpkg-deb --raw-extract ./*.deb next
sed -i 's/^Version: .*/&+next/' next/DEBIAN/control
dpkg-deb -Znone --build next next/kunci.deb
apt-get install --yes ./next/kunci.deb
rm -r next
has_changed MainPID "$pid"
is "$(unit ActiveState) $(unit UnitFileState) $(unit NRestarts)" "active enabled 0"
is "$(stat -c '%G %a' /etc/kunci/kunci.toml) $(grep -c ^log_level /etc/kunci/kunci.toml)" "kunci 640 1"
(($(token) > before))
eventually is_held kept

echo "a node that is killed comes back, and so does one that hangs"
systemctl kill --kill-whom=main --signal=KILL kunci
eventually has_changed NRestarts 0
token
mkdir /run/systemd/system/kunci.service.d
printf '[Service]\nWatchdogSec=4\nTimeoutAbortSec=1\n' >/run/systemd/system/kunci.service.d/short_timeout.conf
systemctl daemon-reload
systemctl restart kunci
rm -r /run/systemd/system/kunci.service.d
systemctl kill --kill-whom=main --signal=STOP kunci
eventually journal_has kunci "Watchdog timeout"
token
systemctl daemon-reload

echo "removing stops the node and the timers, and keeps the settings"
dpkg --remove kunci
is "$(systemctl is-active kunci kunci-job@report.timer | xargs || true)" "inactive inactive"
[[ -e /etc/kunci/kunci.toml && ! -e /usr/bin/kunci ]]
page "Upgrade and remove"
[[ ! -e /etc/kunci/kunci.toml && -n $(ls /var/lib/kunci) ]]
is "$(find /etc/systemd -name 'kunci*')$(dpkg-statoverride --list || true)" ""

echo "the comments in the package's settings secure a node"
rm -r /var/lib/kunci
dpkg --install ./*.deb
ip address add 10.5.0.1/32 dev lo
kunci cert ca
kunci cert node 1 --host 10.5.0.1
head -c 32 /dev/urandom | base64 >node.token
install -m 644 ca.pem /etc/kunci/ca.pem
install -m 644 node-1.pem /etc/kunci/node.pem
install -m 640 -g kunci node-1.key /etc/kunci/node.key
install -m 640 -g kunci node.token /etc/kunci/node.token
sed -i -E 's/127.0.0.1/10.5.0.1/; s/^#(tls|peer|node)_/\1_/' /etc/kunci/kunci.toml
systemctl enable --now kunci
kunci cluster form --endpoints 10.5.0.1:7400 --ca ca.pem --access-token-file node.token --admin-token-file admin.token

echo "a setting that can't be used stops the node for good"
echo 'no_such_setting = 1' >>/etc/kunci/kunci.toml
systemctl restart kunci 2>/dev/null && fail "a node started with a setting that doesn't exist"
eventually systemctl is-failed kunci
is "$(unit ExecMainStatus)" 2
