"""Runs an image's files as a container engine would, for the stand-ins beside this file.

A container has its own processes, address and host name. It sees only the image and its mounts, can write only to its volumes, and runs
as the image's user without any capability. All state is in files below $SANDBOX, and all processes end with the sandbox.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable
from pathlib import Path

SANDBOX = Path(os.environ["SANDBOX"])
QUIET = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
# Only a failure waits this long.
WAIT_SECONDS = 180


def run(*command: object) -> str:
    return subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE, text=True).stdout


def until(what: str, condition: Callable[[], object]):
    give_up_at = time.monotonic() + WAIT_SECONDS
    while not (result := condition()):
        if time.monotonic() > give_up_at:
            sys.exit(f"error: waited in vain until {what}")
        time.sleep(0.1)
    return result


def made(directory: Path) -> Path:
    directory.mkdir(parents=True, exist_ok=True)
    return directory


def write(file: Path, content: bytes, mode: int = 0o644, group: int = 0) -> None:
    """In one step, since somebody may be reading."""
    new = made(file.parent) / f".{file.name}"
    new.write_bytes(content)
    new.chmod(mode)
    os.chown(new, 0, group)
    new.rename(file)


def image_directory(image: str) -> Path:
    return SANDBOX / "images" / image.replace(":", "-")


def image_config(image: str) -> dict:
    return json.loads((image_directory(image) / "config.json").read_text())["config"]


def load(archive: str) -> None:
    with tarfile.open(archive) as outer:
        [manifest] = json.load(outer.extractfile("manifest.json"))
        directory = image_directory(manifest["RepoTags"][0].split("/")[-1])
        write(directory / "config.json", outer.extractfile(manifest["Config"]).read())
        for layer in manifest["Layers"]:
            with tarfile.open(fileobj=outer.extractfile(layer)) as inner:
                inner.extractall(made(directory / "files"), numeric_owner=True, filter="fully_trusted")
    # A build for development needs this machine's C library. The static program of a release gets nothing.
    add_libraries(directory / "files/usr/bin/kunci", directory / "files")


def add_libraries(program: Path, files: Path) -> None:
    for library in re.findall(r"/\S+(?= \()", subprocess.run(["ldd", program], capture_output=True, text=True).stdout):
        shutil.copy(library, made(files / Path(library).parent.relative_to("/")))


def forward(port: int, address: str, target_port: int) -> int:
    """Publishes a port at 127.0.0.1, and returns the process that does it."""
    listen = f"TCP-LISTEN:{port},bind=127.0.0.1,reuseaddr,fork"
    process = subprocess.Popen(["socat", listen, f"TCP:{address}:{target_port}"], **QUIET)
    until(f"port {port} is open", lambda: is_open("127.0.0.1", port))
    return process.pid


def end_forward(pid: int, port: int) -> None:
    os.kill(pid, signal.SIGKILL)
    until(f"port {port} is closed", lambda: not is_open("127.0.0.1", port))


def is_open(address: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(5)
        return probe.connect_ex((address, port)) == 0


class Container:
    def __init__(self, name: str):
        self.name, self.directory = name, SANDBOX / "containers" / name

    def exists(self) -> bool:
        return self.directory.exists()

    @property
    def state(self) -> dict:
        return json.loads((self.directory / "state").read_text())

    @property
    def log(self) -> str:
        return (self.directory / "log").read_text()

    def start(self, *, image, command, environment, user, mounts, names=(), ports=(), search=""):
        """`mounts` has source, target and whether it is writable; `ports` has pairs of the machine's and its own."""
        if self.exists():
            self.remove()
        config = image_config(image)
        environment = dict(entry.split("=", 1) for entry in config["Env"]) | environment
        user = (user or config["User"]).split(":")
        number, address = self._make_network()
        root = self._make_root(image, mounts, search)
        for name in names:
            write(SANDBOX / "names" / name, address.encode())

        confined = ["ip", "netns", "exec", f"n{number}", "unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"']
        confined += [self.name, "setpriv", "--no-new-privs", "env", "-i", *map("=".join, environment.items())]
        confined += [shutil.which("unshare"), "--pid", "--fork", f"--root={root}", "--mount-proc"]
        confined += [f"--setuid={user[0]}", f"--setgid={user[1]}", *command]
        watched = '"$@" >log 2>&1; echo $? >.code; mv .code code'
        process = subprocess.Popen(["sh", "-c", watched, "sh", *confined], cwd=self.directory, **QUIET)
        forwards = [(forward(outer, address, inner), outer) for outer, inner in ports]
        state = {"watcher": process.pid, "address": address, "names": names, "forwards": forwards}
        state |= {"image": image, "environment": environment, "user": user}
        write(self.directory / "state", json.dumps(state).encode())

    def _make_network(self) -> tuple[int, str]:
        """An address that no container has had before."""
        number = 2 + len(list(made(Path("/run/netns")).iterdir()))
        address, space = f"10.77.0.{number}", f"n{number}"
        run("ip", "netns", "add", space)
        run("ip", "link", "add", space, "up", "master", "containers", "type", "veth", "peer", "eth0", "netns", space)
        for words in [f"address add {address}/16 dev eth0", "link set eth0 up", "link set lo up"]:
            run("ip", "-n", space, *words.split())
        return number, address

    def _make_root(self, image: str, mounts: list, search: str) -> Path:
        root, upper, scratch = (made(self.directory / name) for name in ["rootfs", "upper", "scratch"])
        layers = f"lowerdir={image_directory(image) / 'files'},upperdir={upper},workdir={scratch}"
        run("mount", "-t", "overlay", "overlay", "-o", layers, root)
        made(root / "proc")
        write(root / "etc/hosts", b"127.0.0.1 localhost\n")
        write(root / "etc/resolv.conf", f"nameserver 10.77.0.1\noptions timeout:1 attempts:5\n{search}".encode())
        for source, target, is_writable in [("/dev/null", "/dev/null", True), *mounts]:
            place = root / target.lstrip("/")
            made(place) if Path(source).is_dir() else write(place, b"")
            run("mount", "--bind", "-o", "rw" if is_writable else "ro", source, place)
        run("mount", "-o", "remount,bind,ro", root)
        return root

    def _first_process(self) -> int:
        def child(pid):
            return pid and Path(f"/proc/{pid}/task/{pid}/children").read_text().strip()

        def once_it_is_kunci():
            # The programs that set a container up come and go.
            with contextlib.suppress(OSError):
                pid = child(child(self.state["watcher"]))
                return pid and Path(f"/proc/{pid}/comm").read_text() == "kunci\n" and int(pid)
            return None

        return until(f"{self.name} runs", once_it_is_kunci)

    def execute(self, command: list[str]) -> int:
        uid, gid = self.state["user"]
        enter = [shutil.which("nsenter"), f"--target={self._first_process()}", "--net", "--pid", "--root", "--wd"]
        enter += [f"--setuid={uid}", f"--setgid={gid}"]
        return subprocess.run([*enter, *command], env=self.state["environment"]).returncode

    def wait(self) -> int:
        until(f"{self.name} ends", (self.directory / "code").exists)
        return int((self.directory / "code").read_text())

    def stop(self) -> None:
        """A node has to end well at TERM, although it is the first process."""
        if not (self.directory / "code").exists():
            os.kill(self._first_process(), signal.SIGTERM)
            if code := self.wait():
                sys.exit(f"error: {self.name} ended with {code} at TERM:\n{self.log}")

    def remove(self) -> None:
        self.stop()
        for pid, port in self.state["forwards"]:
            end_forward(pid, port)
        for name in self.state["names"]:
            (SANDBOX / "names" / name).unlink()
        run("umount", "--recursive", "--lazy", self.directory / "rootfs")
        shutil.rmtree(self.directory)
