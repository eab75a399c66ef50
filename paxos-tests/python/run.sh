#!/usr/bin/env bash
# run.sh [PYTEST ARGUMENT...]: tests the Python package, and compares its stubs with the extension module. It installs the tools
# into target/python. --sequences N sets the length of the stateful test, --pairs N how many pairs of releases are deployed,
# --faults N how many faults the locks and queues suffer, and PYTHON names another interpreter.
# ci: plain
# long: plain -k test_sequences --sequences 1000x
# long: plain -k test_a_pair_of_releases --pairs 20x
# long: plain -k test_leases_and_events_outlast --faults 9x
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
root=$(dirname "$suite")
python=${PYTHON:-python3}
tools=$root/target/python/$("$python" -c 'import platform; print(platform.python_version())')
if [[ -z ${PAXOS_TESTS_OUTSIDE-} ]]; then # where pip has a network
    "$tools/bin/pip" --version &>/dev/null || "$python" -m venv --clear "$tools" || skip "$python has no venv"
    "$tools/bin/pip" install --quiet --no-compile --disable-pip-version-check 'pytest>=8,<10' 'hypothesis>=6,<7' 'mypy>=1.19,<3' 'cloudpickle>=3,<4' 'pydantic>=2.11,<3'
    need_programs
    "$here/assemble.sh" "$("$tools/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')"
fi
required=1 enter_private_net
# Snapshots are synced, which would be most of the time on a disk.
if mount -t tmpfs -o size=4g tmpfs /dev/shm; then export TMPDIR=/dev/shm; fi
export PYTHONPYCACHEPREFIX=$tools/bytecode
cd "$tools"
(($#)) || bin/python -m mypy.stubtest paxos._native
# The PID namespace ends every process that a failed test leaves behind.
exec unshare --pid --fork --kill-child --mount-proc \
    bin/python -m pytest -q -p no:cacheprovider --rootdir "$here" -o faulthandler_timeout=0 "$here" "$@"
