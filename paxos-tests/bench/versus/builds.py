"""Builds the programs of a commit or of the working tree, and keeps them in target/versus."""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
SUITE = HERE.parents[1]
ROOT = SUITE.parent
CACHE = ROOT / "target/versus"
MODULE, MEMBER = "libpaxos_python.so", "member-ours"
PEERS, PEER_PROGRAMS = Path("paxos-tests/bench/peers"), ROOT / "target/peers/release"
# The other systems that can be a side. ../peers has a member for each library, and the servers are on PATH.
LIBRARIES = {"omnipaxos": "OmniPaxos", "openraft": "openraft"}
SERVERS = {"etcd": ("etcd", "etcd"), "nats": ("NATS", "nats-server")}


class Failure(Exception):
    """A build or a load has failed, for the reason in the message."""


@dataclass(frozen=True)
class Source:
    """A commit, a directory with finished programs, or the working tree if it is neither."""

    name: str
    commit: str | None = None
    directory: Path | None = None


@dataclass(frozen=True)
class Build:
    name: str
    programs: Path
    tree: Path
    system: str = "ours"


@dataclass(frozen=True)
class Driver:
    """A program whose source comes from the working tree, and whose libraries come from the build."""

    sources: list[Path]
    crates: list[str]


DRIVERS = {
    "bench": Driver([HERE / "bench.rs"], ["paxos_cli"]),
    "hashes": Driver([HERE / "hashes.rs"], ["paxos_engine", "paxos_sim"]),
    "calls": Driver(
        [SUITE / "bench/typed.rs", SUITE / "bench/subscribers.rs"],
        ["paxos", "serde", "serde_json", "tempfile"],
    ),
}


def find(name: str | None) -> Source:
    if name is None:
        return Source("the working tree")
    if (Path(name) / "paxos").is_file():
        return Source(name, directory=Path(name).resolve())
    releases = dict(line.split() for line in (SUITE / "compat/releases.txt").read_text().splitlines())
    revision = f"{releases.get(name, name)}^{{commit}}"
    command = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", revision]
    commit = subprocess.run(command, cwd=ROOT, capture_output=True, text=True).stdout.strip()
    if commit:
        return Source(name if commit.startswith(name) else f"{name} ({commit[:8]})", commit=commit)
    if name in releases:
        raise Failure(f"this checkout lacks the commit {releases[name]} of {name}; fetch the whole history")
    raise Failure(f"'{name}' is not a release, a commit, or a directory with the program paxos")


def build(source: Source, needs: Collection[str]) -> Build:
    """`needs` names the files that the loads want beside `paxos`: drivers, and the Python module."""
    if source.directory:
        for name in needs:
            if not (source.directory / name).exists():
                raise Failure(f"{source.name} lacks '{name}'; name a commit, or choose loads with --only")
        # The Python module fits only the package of its own source.
        trees = (tree for tree in source.directory.parents if (tree / "src/python/paxos").is_dir())
        return Build(source.name, source.directory, next(trees, ROOT))
    print(f"versus.sh: building {source.name}", file=sys.stderr)
    tree = export(source.commit) if source.commit else ROOT
    programs = (tree if source.commit else CACHE / "working-tree") / "programs"
    programs.mkdir(parents=True, exist_ok=True)
    files = run_cargo(tree, MODULE in needs)
    # The loads run copies, so that another build in this checkout does not change them.
    for name in {"paxos", MODULE} & {"paxos", *needs}:
        (programs / name).unlink(missing_ok=True)
        shutil.copy(last_named(name, files), programs / name)
    for name in sorted(DRIVERS.keys() & needs):
        compile_driver(programs / name, tree, files)
    if MEMBER in needs:
        if source.commit:
            shutil.rmtree(tree / PEERS, ignore_errors=True)
            shutil.copytree(ROOT / PEERS, tree / PEERS, ignore=shutil.ignore_patterns("target"))
            for path in (tree / PEERS).rglob("ours/src/*.rs"):
                path.write_text(fit_services(path.read_text(), tree))
        (programs / MEMBER).unlink(missing_ok=True)
        shutil.copy(build_peer(MEMBER, tree), programs)
    return Build(source.name, programs, tree)


def build_system(system: str) -> Build:
    if system in LIBRARIES:
        return Build(LIBRARIES[system], build_peer(f"member-{system}").parent, ROOT, system)
    name, program = SERVERS[system]
    if not shutil.which(program):
        raise Failure(f"{program} is missing; install it, or add its directory to PATH")
    return Build(f"{name} {version_of(program)}", PEER_PROGRAMS, ROOT, system)


def build_peer(program: str, tree: Path = ROOT) -> Path:
    """The lock file names our crates, which differ between commits. So Cargo may adjust it."""
    command = ["cargo", "build", "--release", "--workspace", "--bin", program]
    print(f"versus.sh: {shlex.join(command)}", file=sys.stderr)
    run([*command, "--target-dir", tree / "target/peers"], tree / PEERS)
    return tree / "target/peers/release" / program


def version_of(program: str) -> str:
    return str(re.findall(r"\d+\.\d+\.\d+", subprocess.check_output([program, "--version"], text=True))[0])


def export(commit: str) -> Path:
    tree = CACHE / commit[:12]
    if tree.exists():
        return tree
    draft = tree.with_suffix(".draft")
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(parents=True)
    run(["git", "archive", "--output", draft / "source.tar", commit], ROOT)
    run(["tar", "--no-same-owner", "-xmf", "source.tar"], draft)
    (draft / "source.tar").unlink()
    manifest = draft / "Cargo.toml"
    manifest.write_text(without_link_time_optimization(manifest.read_text()))
    copy_dependencies(draft / "target/release")
    return draft.rename(tree)


def copy_dependencies(destination: Path) -> None:
    """Starts from the latest release build, without our own crates. Cargo rebuilds what does not fit."""
    builds = [*CACHE.glob("*/target/release/build"), *ROOT.glob("target/release/build")]
    if builds:
        latest = max(builds, key=lambda path: path.stat().st_mtime)
        shutil.copytree(latest, destination / "build", ignore=shutil.ignore_patterns("paxos*", "wire"))


def without_link_time_optimization(manifest: str) -> str:
    """Gives such a release Cargo's default profile, because the drivers cannot link its libraries."""
    return re.sub(r'(?m)^(\[profile\.release]\n)lto = "(fat|thin)"\n(codegen-units = .*\n)?', r"\1", manifest)


def run_cargo(tree: Path, with_python: bool) -> list[Path]:
    """Returns the files that Cargo has made. Of two copies of a crate, the optimized one comes last."""
    command = ["cargo", "build", "--release", "--locked", "--target-dir", "target"]
    # Other packages would give the dependencies other features, so the loads choose only the targets.
    command += ["-p", "paxos", "-p", "paxos-python", "--bin", "paxos", *(["--lib"] if with_python else [])]
    print(f"versus.sh: {shlex.join(command)}", file=sys.stderr)
    output = run([*command, "--message-format=json-render-diagnostics"], tree)
    artifacts = [one for one in map(json.loads, output.splitlines()) if one["reason"] == "compiler-artifact"]
    # Macros may have a copy of a crate for themselves, which is not optimized.
    artifacts.sort(key=lambda artifact: artifact["profile"]["opt_level"])
    return [Path(name) for artifact in artifacts for name in artifact["filenames"]]


def last_named(name: str, files: list[Path]) -> Path:
    """Ignores the hash that Cargo adds to a name."""
    return {re.sub(r"-[0-9a-f]{16}\b", "", path.name): path for path in files}[name]


def compile_driver(program: Path, tree: Path, files: list[Path]) -> None:
    """Calls rustc itself. Cargo would need a change to the manifest, or would compile the library again."""
    driver = DRIVERS[program.name]
    libraries = {crate: last_named(f"lib{crate}.rlib", files) for crate in driver.crates}
    command = ["rustc", "--edition=2024", "-Copt-level=3", "-Cstrip=debuginfo", "-o", str(program)]
    command += [f"-Ldependency={directory}" for directory in sorted({path.parent for path in files})]
    texts = [fit_services(path.read_text(), tree) for path in driver.sources]
    folder = program.with_suffix(".sources")
    folder.mkdir(exist_ok=True)
    for path, text in zip(driver.sources, texts, strict=True):
        (folder / path.name).write_text(text)
    command.append(str(folder / driver.sources[0].name))
    command += [f"--extern={crate}={path}" for crate, path in libraries.items()]
    times = [path.stat().st_mtime_ns for path in libraries.values()]
    inputs = hashlib.sha256(repr((command, texts, times)).encode()).hexdigest()
    stamp = program.with_suffix(".inputs")
    if not (program.exists() and stamp.exists() and stamp.read_text() == inputs):
        print(f"versus.sh: compiling {driver.sources[0].relative_to(ROOT)}", file=sys.stderr)
        stamp.unlink(missing_ok=True)
        run(command, tree)
        stamp.write_text(inputs)


def fit_services(source: str, tree: Path) -> str:
    """Before release 0.11, a typed service had no `check`, and its `apply` returned a Result."""
    if any("fn check(" in path.read_text() for path in tree.glob("src/api/embed/typed/service.rs")):
        return source
    apply = r"(?ms)^( *)(fn apply\([^\n]*Context<Self>\)) -> (\w+) (\{$.*?^\1\})"
    return re.sub(apply, r"\1\2 -> Result<\3, paxos::Rejection> { Ok(\4) }", source)


def run(command: Collection[str | Path], directory: Path) -> str:
    words = [str(word) for word in command]
    environment = {name: value for name, value in os.environ.items() if name != "CARGO_BUILD_BUILD_DIR"}
    # Cargo compiles PyO3 again whenever PATH changes, and Python's launchers extend it.
    environment["PATH"] = os.environ.get("CALLER_PATH", os.environ["PATH"])
    result = subprocess.run(words, cwd=directory, env=environment, stdout=subprocess.PIPE, text=True)
    if result.returncode:
        raise Failure(f"{words[0]} exited with status {result.returncode} in {directory}")
    return result.stdout
