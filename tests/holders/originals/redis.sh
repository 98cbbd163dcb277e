#!/bin/sh
# Starts Redis at a host and a port, with its defaults.
exec redis-server --bind "$1" --port "$2"
