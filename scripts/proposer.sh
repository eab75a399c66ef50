#!/bin/sh
# proposer.sh ID CONF [OPTION...]; see start.sh, found through any chain of links to this file.
exec "$(dirname "$(readlink -f "$0")")/start.sh" proposer "$@"
