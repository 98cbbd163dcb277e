#!/bin/sh
# Starts etcd at a host and a port, with its defaults.
clients=http://$1:$2 peers=http://$1:$(($2 + 1))
exec etcd --listen-client-urls "$clients" --advertise-client-urls "$clients" --listen-peer-urls "$peers" \
    --initial-advertise-peer-urls "$peers" --initial-cluster "default=$peers"
