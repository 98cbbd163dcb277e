"""Builds and runs each part of a release's tests. The libraries' parts use the tools that `cargo xtask sdk` has installed."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from release import ROOT, TARGET, Release, copy_todays, replace

KUNCI = os.environ["KUNCI_BIN"]
SDK = TARGET / "sdk"
GO_SOURCES = ("sdk/go", ":!sdk/go/*_test.go", ":!sdk/go/examples", ":!sdk/go/integrations", ":!sdk/go/README.md")
GO = {"GOFLAGS": "-modcacherw -buildvcs=false", "GOWORK": "off", "GOTOOLCHAIN": "local"}
# The system tests that run the `console` blocks of the manual.
PAGES = ("readme::", "operations::", "::page::", "secured::", "test_server_page::", "protocols::kinds::", "protocols::nc::")


def call(command: list[str | Path], cwd: Path, **variables: str) -> None:
    subprocess.run(command, cwd=cwd, env={**os.environ, **variables}, stdin=subprocess.DEVNULL, check=True)


def pytest(release: Release, part: str, files: list[Path], *, tests_in: str, programs_in: str) -> None:
    """The tests run in one virtual environment, and the programs that they start in another. Both have today's wheel."""
    if not files:
        return
    project = release.tree / "sdk/python"
    left_out = [f"--deselect={test}" for test in release.left_out(part)]
    call(
        [SDK / "python" / tests_in / "bin/python", "-m", "pytest", "--quiet", "-p", "no:cacheprovider", *left_out, *files],
        project,
        KUNCI_PROJECT_PYTHON=str(SDK / "python" / programs_in / "bin/python"),
        PYTHONPYCACHEPREFIX=str(SDK / "python/cache/bytecode"),
    )


def python(release: Release) -> None:
    pytest(release, "python", release.test_files("sdk/python/tests", "test_*.py"), tests_in="tools", programs_in="project")


def python_adapters(release: Release) -> None:
    files = release.test_files("sdk/python/integrations", "test_*.py")
    pytest(release, "python-adapters", files, tests_in="integrations", programs_in="integrations")


def typescript(release: Release) -> None:
    if not (files := release.test_files("sdk/typescript/test", "*.test.ts")):
        return
    sdk, out, modules = release.tree / "sdk/typescript", release.tree / "target/sdk/typescript", ROOT / "sdk/typescript/node_modules"
    release.take_todays("sdk/typescript/src")
    for test in release.left_out("typescript"):
        # Node 20 has no option that skips tests.
        file, name = test.split("::")
        text, count = re.subn(rf"\b(test|it)\((?=\s*[\"`]{re.escape(name)}[\"`])", r"\1.skip(", (sdk / file).read_text())
        if count == 0:
            raise SystemExit(f"error: {release.name} has no test {test}: correct tests.toml")
        (sdk / file).write_text(text)
    shutil.copytree(SDK / "typescript/project", out / "project", symlinks=True, ignore=shutil.ignore_patterns("readme-*"))
    for directory in (sdk, out):
        (directory / "node_modules").symlink_to(modules)
    call([modules / ".bin/tsc"], sdk)
    (out / "build/package.json").write_text('{ "type": "module" }')
    shutil.copytree(out / "build/examples", out / "project/examples", dirs_exist_ok=True)
    built = [out / "build/test" / file.with_suffix(".js").name for file in files]
    call(["node", "--no-warnings", "--test", "--test-timeout=300000", "--test-concurrency=3", "--test-reporter=spec", *built], sdk)


def go_test(release: Release, part: str, directory: str, packages: list[str], **variables: str) -> None:
    release.take_todays(*GO_SOURCES)
    left_out = "|".join(f"^{test}$" for test in release.left_out(part))
    command: list[str | Path] = ["go", "test", "-vet=off", "-count=1", "-parallel=4", "-timeout=20m", f"-skip={left_out}", *packages]
    call(command, release.tree / directory, **GO, **variables)


def go(release: Release) -> None:
    if release.test_files("sdk/go", "*_test.go", beside_sources=True):
        go_test(release, "go", "sdk/go", [".", "./examples/..."])


def go_adapters(release: Release) -> None:
    """Today's module file names today's version."""
    release.take_todays("sdk/go/integrations/go.mod", "sdk/go/integrations/go.sum")
    modules = str(SDK / "go/dependencies")
    go_test(release, "go-adapters", "sdk/go/integrations", ["./election", "./telemetry"], GOMODCACHE=modules)


def maven_test(release: Release, part: str, project: str, files: list[Path], **variables: str) -> None:
    if not files:
        return
    tests = ",".join([*(file.stem for file in files), *(f"!{test}" for test in release.left_out(part))])
    options = [f"-Dmaven.repo.local={SDK}/java/repository", f"-Dtest={tests}", "-Dsurefire.failIfNoSpecifiedTests=false"]
    quick = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    call(["mvn", "-B", "-ntp", "--fail-at-end", *options, "test"], release.tree / project, MAVEN_OPTS=quick, **variables)


def java(release: Release) -> None:
    modules = [f"sdk/java/{module.name}" for module in sorted((release.tree / "sdk/java").glob("kunci-*"))]
    files = [file for module in modules for file in release.test_files(f"{module}/src/test", "*Test.java")]
    release.take_todays("sdk/java/pom.xml", *(f"{module}/{name}" for module in modules for name in ("pom.xml", "src/main")))
    # It tests private code, and other tests use one of its methods.
    release.take_todays("sdk/java/kunci-client/src/test/java/kunci/client/OptionsTest.java")
    # With --changed, some modules have no test to run.
    replace(release.tree / "sdk/java/pom.xml", "<failIfNoTests>true", "<failIfNoTests>false")
    maven_test(release, "java", "sdk/java", files)


def java_adapters(release: Release) -> None:
    """Today's project file names today's jars."""
    files = release.test_files("sdk/java/integrations/src/test", "*Test.java")
    release.take_todays("sdk/java/integrations/pom.xml")
    path = os.pathsep.join([os.environ["PATH"], *map(str, Path("/usr/lib/postgresql").glob("*/bin"))])
    maven_test(release, "java-adapters", "sdk/java/integrations", files, PATH=path)


def cargo_test(release: Release, part: str, tree: Path, target: str, crates: list[str], names: tuple[str, ...] = ()) -> None:
    """Builds one test target of a tree, and runs it for these crates.

    The build selects all packages, as `cargo test` does, and so reuses that build's third-party crates. The other crates' targets of
    that name are emptied. A wrapper that does nothing gives the tree's own crates other file names, as in xtask/src/upgrade.rs.
    A copy of today's tree has a wrapper of its own, or cargo could take a crate of the release for today's.
    """
    for main in tree.glob("crates/*/tests/main.rs"):
        if main.parents[1].name not in crates:
            main.write_text("")
    wrapper = "/usr/bin/env" if tree == release.tree else "/usr/bin/nice"
    variables = {"CARGO_BUILD_BUILD_DIR": str(TARGET), "CARGO_TARGET_DIR": str(tree / "target"), "RUSTC_WORKSPACE_WRAPPER": wrapper}
    variables |= {"CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_INCREMENTAL": "0"}
    packages = [] if target == "integration" else ["--workspace"]
    left_out = [f"--skip={test}" for test in release.left_out(part)]
    call(["cargo", "test", "--locked", "--no-fail-fast", *packages, "--test", target, "--", *left_out, *names], tree, **variables)


def command_line(release: Release) -> None:
    for file in (release.tree / "crates/cli/tests").rglob("*.rs"):
        replace(file, 'env!("CARGO_BIN_EXE_kunci")', json.dumps(KUNCI))
    cargo_test(release, "command-line", release.tree, "integration", ["cli"])


def pages(release: Release) -> None:
    cargo_test(release, "pages", release.tree, "system", [], PAGES)


def rust(release: Release) -> None:
    """The tests start nodes by private names, in `node.inc`. So they run in today's tree, with today's copy of that file."""
    tree = release.tree.with_name("today")
    shutil.rmtree(tree, ignore_errors=True)
    copy_todays(tree, ".")
    for tests in ("crates/client/tests", "crates/fence/tests"):
        shutil.copytree(release.tree / tests, tree / tests, dirs_exist_ok=True, copy_function=shutil.copy)
    copy_todays(tree, "crates/client/tests/doc")
    # The harness is private, and no longer has this macro.
    macro = """macro_rules! assert_latency {
        ($holds:expr, $message:literal, $value:expr) => { assert!($holds, $message, $value) };
        ($took:expr, $bound:expr, $what:literal) => { assert!($took < $bound, $what) };
    }"""
    replace(tree / "crates/fence/tests/proxy.rs", "use kunci_harness::assert_latency;", macro)
    cargo_test(release, "rust", tree, "integration", ["client", "fence"])


PARTS: dict[str, Callable[[Release], None]] = {
    "python": python,
    "typescript": typescript,
    "go": go,
    "java": java,
    "rust": rust,
    "command-line": command_line,
    "pages": pages,
    "python-adapters": python_adapters,
    "go-adapters": go_adapters,
    "java-adapters": java_adapters,
}
