"""Lock clients of Redis for the JVM and Go."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

from room import Room, digest
from servers import Target
from suite import Run, Suite

HERE = Path(__file__).resolve().parent


def java(name: str, about: str, tests: int, classes: list[str], clients: list[str]) -> Suite:
    """A JUnit class, the first of `classes`, on a class path of its own: `clients` as group:artifact:version."""
    pom = HERE / "java/pom.xml"
    sources = [HERE / f"java/{each}.java" for each in [*classes, "LockChecks"]]
    dependency = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
    dependencies = "".join(dependency.format(*client.split(":")) for client in clients)

    def assemble(directory: Path) -> None:
        (directory / "pom.xml").write_text(pom.read_text().replace("<!-- clients -->", dependencies))
        for source in sources:
            shutil.copy(source, directory)

    def run(room: Room, _target: Target) -> Run:
        project = room.once(f"projects/{name}-{digest(pom, *sources, also=dependencies)}", assemble)
        return Run([*room.maven(project), classes[0]], room.directory)

    return Suite(name, about, run, tests, needs=("javac", "mvn"))


def go(name: str, about: str, tests: int, package: str, *arguments: str) -> Suite:
    """Our tests of a Go module, as a program."""

    def run(room: Room, _target: Target) -> Run:
        return Run([str(room.go(HERE / "go", f"./{package}", package)), *arguments], room.directory)

    return Suite(name, f"{about}, own tests", run, tests, needs=("go",))


def redisson(name: str, version: str) -> Suite:
    about = f"Redisson {version}: its locks, semaphores and latch, own tests"
    suite = java(name, about, 53, ["RedissonLocks", "RedissonCounters"], [f"org.redisson:redisson:{version}"])
    # Its tests run side by side, and the watchdog must keep up with them.
    return replace(suite, runs_alone=True)


def spring_integration(name: str, version: str, lettuce: str) -> Suite:
    about = f"Spring Integration {version} RedisLockRegistry on Lettuce {lettuce}, own tests"
    clients = [f"org.springframework.integration:spring-integration-redis:{version}", f"io.lettuce:lettuce-core:{lettuce}.RELEASE"]
    return java(name, about, 13, ["SpringLocks", "Lettuce"], clients)


SHEDLOCK = ["net.javacrumbs.shedlock:shedlock-test-support:6.6.1", "net.javacrumbs.shedlock:shedlock-core:6.6.1"]
SPRING_DATA = ["org.springframework.data:spring-data-redis:3.5.13", "io.lettuce:lettuce-core:6.6.0.RELEASE"]

SUITES = [
    java("shedlock", "ShedLock 6.6.1 with its Jedis provider 5.12.0, its own tests of a provider and one of ours", 16,
         ["ShedLockOnJedis", "ShedLockChecks"], ["net.javacrumbs.shedlock:shedlock-provider-redis-jedis4:5.12.0", *SHEDLOCK]),
    java("shedlock-spring", "the same with its Spring provider 6.6.1 on Lettuce 6.6.0", 16,
         ["ShedLockOnSpring", "ShedLockChecks", "Lettuce"],
         [*SPRING_DATA, "net.javacrumbs.shedlock:shedlock-provider-redis-spring:6.6.1", *SHEDLOCK]),
    redisson("redisson-3.27", "3.27.2"),
    redisson("redisson", "3.52.0"),
    redisson("redisson-4", "4.8.0"),
    spring_integration("spring-integration-6", "6.5.10", "6.6.0"),
    spring_integration("spring-integration", "7.2.0", "7.9.0"),
    java("lock4j", "Lock4j 2.2.7 on RedisTemplate and Lettuce 6.6.0, own tests", 5, ["Lock4jLocks", "Lettuce"],
         [*SPRING_DATA, "com.baomidou:lock4j-redis-template-spring-boot-starter:2.2.7"]),
    go("redsync", "redsync 4.18.1 on go-redis 9.24", 8, "redsync"),
    go("redsync-three", "redsync 4.18.1 on three addresses", 5, "redsync", "three"),
    go("bsm-redislock", "bsm/redislock 0.10.0 on go-redis 9.24", 7, "redislock"),
    go("rueidislock", "rueidislock 1.0.80 with client tracking", 8, "rueidislock", "default"),
    go("rueidislock-noloop", "rueidislock 1.0.80 with NoLoopTracking", 8, "rueidislock", "noloop"),
    go("rueidislock-setpx", "rueidislock 1.0.80 with DisableCache and FallbackSETPX", 8, "rueidislock", "setpx"),
    go("valkeylock", "valkey-go 1.0.80 valkeylock with NoLoopTracking", 8, "rueidislock", "valkey"),
    go("go-zero", "go-zero 1.11.0 RedisLock", 5, "gozero"),
]
