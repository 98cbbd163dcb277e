#!/bin/sh
# Starts ZooKeeper at a host and a port, with the tick of its sample configuration.
printf '%s\n' tickTime=2000 "dataDir=$PWD" "clientPortAddress=$1" "clientPort=$2" admin.enableServer=false >zoo.cfg
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar \
    org.apache.zookeeper.server.ZooKeeperServerMain "$PWD/zoo.cfg"
