#!/bin/sh
# Runs Redis with its defaults. The arguments are a verb, a host and a port.
set -e
case $1 in
# jemalloc reads the clock while libfaketime starts, which hangs. So under libfaketime Redis gets the allocator of the C library.
start) LD_PRELOAD=${LD_PRELOAD:+$LD_PRELOAD:libc.so.6} exec redis-server --bind "$2" --port "$3" ;;
leads) redis-cli -h "$2" -p "$3" ping | grep -q PONG ;;
force-release) redis-cli -h "$2" -p "$3" del "${key:?}" | grep -qx 1 ;;
backup) redis-cli -h "$2" -p "$3" save && mv dump.rdb backup ;;
restore) mv backup dump.rdb ;;
*) exit 2 ;;
esac
