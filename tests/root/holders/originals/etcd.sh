#!/bin/sh
# Runs etcd with its defaults. The arguments are a verb, a host, a port, and the ports of all members.
set -e
verb=$1 clients=http://$2:$3 peers=http://$2:$(($3 + 1)) members=
for port in $4; do members=$members,$port=http://$2:$((port + 1)); done
set -- --name "$3" --data-dir data --initial-advertise-peer-urls "$peers" --initial-cluster "${members#,}"
ask() { ETCDCTL_API=3 etcdctl --endpoints "$clients" "$@"; }
case $verb in
start) exec etcd "$@" --listen-client-urls "$clients" --advertise-client-urls "$clients" --listen-peer-urls "$peers" ;;
leads) ask endpoint status | cut -d, -f5 | grep -q true ;;
force-release) ask del "$(ask get "${key:?}" --prefix --keys-only --sort-by CREATE --order ASCEND --limit 1)" | grep -qx 1 ;;
backup) ask snapshot save backup ;;
restore) rm -r data && ask snapshot restore backup "$@" ;;
*) exit 2 ;;
esac
