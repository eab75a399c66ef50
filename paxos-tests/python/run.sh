#!/usr/bin/env bash
# run.sh [--stubs] [PYTEST ARGUMENT...]: tests the Python package. It installs the tools into target/python.
# With --stubs, or without arguments, it also compares the package's stubs with the extension module.
# --sequences N sets the length of the stateful test, --pairs N how many pairs of releases are deployed,
# --faults N how many faults the locks and queues suffer, --models N how many random models are posted,
# --writers N how many services with random commands test the analysis of writes, and PYTHON names another interpreter.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
# shellcheck source-path=SCRIPTDIR source=../lib/run.sh
. "$here/../lib/run.sh"
root=$(dirname "$suite")
python=${PYTHON:-python3}
stub_tools=()
if [[ ${1---stubs} == --stubs ]]; then
    stub_tools=('mypy>=1.19,<3')
    set -- "${@:2}"
fi
tools=$root/target/python/$("$python" -c 'import platform; print(platform.python_version())')
if [[ -z ${PAXOS_TESTS_OUTSIDE-} ]]; then # where pip has a network
    # Steps that run beside each other share these tools, so they take turns and keep a package that is current.
    exec 7<"$here/run.sh"
    flock 7
    "$tools/bin/pip" --version &>/dev/null || "$python" -m venv --clear "$tools" || die "$python cannot make a virtual environment; on Debian, install python3-venv"
    "$tools/bin/pip" install --quiet --no-compile --disable-pip-version-check 'pytest>=8,<10' 'hypothesis>=6,<7' 'cloudpickle>=3,<4' 'pydantic[email]>=2.11,<3' 'nest_asyncio>=1.6,<2' "${stub_tools[@]}"
    need_programs
    packages=$("$tools/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')
    "$here/assemble.sh" "$tools/staged"
    diff -rq -x __pycache__ "$tools/staged/paxos" "$packages/paxos" &>/dev/null || "$here/assemble.sh" "$packages"
    exec 7<&-
fi
# Only those faults change the firewall.
if [[ " $*" == *" --faults"* ]]; then required=1 enter_private_net; fi
export PYTHONPATH=$suite/lib PYTHONPYCACHEPREFIX=$tools/bytecode
cd "$tools"
((${#stub_tools[@]} == 0)) || bin/python -m mypy.stubtest paxos._native
run_in_memory bin/python -m pytest -q -p no:cacheprovider --rootdir "$here" -o faulthandler_timeout=0 "$here" "$@"
