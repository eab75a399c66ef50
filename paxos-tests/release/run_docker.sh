#!/usr/bin/env bash
# run_docker.sh [N [PROFILE]]: the Compose commands of docs/containers/README.md, under Docker. N values (1,000) go through the gateway.
# More follow while a container is killed, a network is disconnected, the nodes restart and a fourth one joins. Then a backup
# is restored. After each step the gateway must return every value once and in order.
# BUILD_IMAGE and BASE_IMAGE name the bases; base_images.sh makes them otherwise. The PROFILE demo builds without optimization.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$(dirname "$(readlink -f "$0")")/../lib/run.sh"
# shellcheck source-path=SCRIPTDIR source=../release/toolchain.sh
. "$suite/release/toolchain.sh"
# shellcheck source-path=SCRIPTDIR source=guide.sh
. "$suite/release/guide.sh"
cd "$suite/.."
n=${1:-1000}
if [[ ${2-} ]]; then export PROFILE=$2; fi

docker info >/dev/null 2>&1 || skip "no Docker engine answers"
if ! docker compose version >/dev/null 2>&1; then
    install_tools "$cross/compose" --no-deps docker-compose
    docker() { if [[ $1 == compose ]]; then "$cross/compose/bin/docker-compose" "${@:2}"; else command docker "$@"; fi; }
fi
docker buildx version >/dev/null 2>&1 || export DOCKER_BUILDKIT=0
fresh_results "${RESULTS:-$suite/results-docker}"
if [[ ! ${BUILD_IMAGE-} ]]; then
    if ((EUID != 0)) || ! command -v mmdebstrap >/dev/null; then skip "only root with mmdebstrap can make the base images"; fi
    bases=$("$suite/release/base_images.sh" 2>"$RESULTS/logs/bases.log") || fail "the base images cannot be made"
    export BUILD_IMAGE=${bases% *} BASE_IMAGE=${bases#* }
fi

# Names and a port of its own keep the test away from a cluster that somebody runs by the same commands.
project=paxos-tests-$$
PAXOS_PORT=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
export PAXOS_PORT PAXOS_IMAGE=paxos-tests
unset COMPOSE_PROJECT_NAME
values=http://127.0.0.1:$PAXOS_PORT/v1/values
# shellcheck disable=SC2317 # called by lib/run.sh
on_exit() {
    docker compose --profile grown logs --no-color >>"$RESULTS/containers.log"
    for name in "$project" "$project-restored"; do docker compose -p "$name" --profile grown down --volumes; done 2>/dev/null
}
arm

# The guide edits the file, so it gets a copy.
sed "s|context: ../..|context: $PWD|; s/^name: .*/name: $project/" docs/containers/compose-nodes.yaml >"$RESULTS/compose.yaml"
guide=docs/containers/README.md
adaptation="s/:7080/:$PAXOS_PORT/; s/name: restored/name: $project-restored/; s|=docs/.*yaml|=\$RESULTS/compose.yaml|; s/\$HOME/\$RESULTS/"

paxos_tool() { docker compose exec -T gateway paxos "$@" </dev/null; }
# without ID STRIKE REPAIR: the leader is struck, and values must be decided before its repair.
# shellcheck disable=SC2317 # called by under_load
without() {
    local container before
    container=$(docker compose ps -q "node-$1")
    paxos_tool member lead /etc/paxos.conf "$1"
    $2 "$container"
    before=$(<"$RESULTS/count") deadline=$((SECONDS + 60)) time_limit=60
    await has_passed $((before + 50))
    $3 "$container"
    paxos_tool ready "$1" /etc/paxos.conf --spare --wait 60s
}
# shellcheck disable=SC2317 # called by await
has_passed() { [[ $(<"$RESULTS/count") -gt $1 ]]; }

documented Compose
[[ $(curl -fsS "http://127.0.0.1:$PAXOS_PORT/") == *"</html>"* ]] || fail "the gateway serves no page"
[[ $(docker compose port gateway 7080) == "127.0.0.1:$PAXOS_PORT" ]] || fail "the gateway is published beyond loopback"
[[ $(curl -s --max-time 10 -o /dev/null -w '%{http_code}' "$values") == 401 ]] || fail "the gateway asks for no token"
write_token=$(token write) count=$n
echo "$count" >"$RESULTS/count"
post 1 "$count"
check "through the gateway"

under_load "a killed container" without 1 "docker kill" "docker start"
under_load "a disconnected network" without 2 "docker network disconnect ${project}_default" \
    "docker network connect --alias node-2 ${project}_default"
under_load "a rolling restart" documented Restart
under_load "a new member" documented "Add a node"
paxos_tool member list /etc/paxos.conf
docker compose exec -T node-4 paxos ready 4 /data/cluster.conf --spare --wait 60s </dev/null

docker compose --profile grown logs --no-color >"$RESULTS/containers.log"
docker compose down
docker compose up --wait
paxos_tool ready 4 /etc/paxos.conf --spare --wait 60s
check "after a plain down and up of four nodes"
documented "Back up and restore"
write_token=$(token write)
check "after a restore"
# shellcheck disable=SC2317 # called by await
has_learned() { docker compose exec -T learner cat /data/values </dev/null | cmp -s - "$RESULTS/expected"; }
deadline=$((SECONDS + 60))
await has_learned
finish
