#!/usr/bin/env bash
# go-zookeeper's tests start a server with `zkServer.sh start-foreground CONFIG`.
exec python3 "$(dirname "${BASH_SOURCE[0]}")/relay.py" "$(sed -n 's/^clientPort=//p' "$2")"
