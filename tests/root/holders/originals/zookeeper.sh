#!/bin/sh
# Runs ZooKeeper with the times of its sample configuration. The arguments are a verb, a host, a port, and the ports of all members.
set -e
case $1 in
start)
    printf '%s\n' tickTime=2000 initLimit=10 syncLimit=5 "dataDir=$PWD" "clientPortAddress=$2" "clientPort=$3" \
        admin.enableServer=false >zoo.cfg
    main=ZooKeeperServerMain
    if [ "$3" != "$4" ]; then
        main=quorum.QuorumPeerMain
        echo $(($3 % 100 + 1)) >myid
        for port in $4; do echo "server.$((port % 100 + 1))=$2:$((port + 1)):$((port + 2))"; done >>zoo.cfg
    fi
    exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar \
        "org.apache.zookeeper.server.$main" "$PWD/zoo.cfg"
    ;;
leads) echo srvr | nc -w 2 "$2" "$3" | grep -Eq 'Mode: (leader|standalone)' ;;
force-release) ENDPOINTS=$2:$3 ZNODE=/${key:?} exec "${sdk:?}/foreign/delete-oldest-znode" ;;
backup) cp -r version-2 backup ;;
restore) rm -r version-2 && mv backup version-2 ;;
*) exit 2 ;;
esac
