#!/bin/sh
# wire.sh COMMAND [ARGUMENT...]: runs `wire`, which reads packet traces; see start.sh, found through any chain of links to this file.
exec "$(dirname "$(readlink -f "$0")")/start.sh" wire "$@"
