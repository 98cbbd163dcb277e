"""Checks what macOS checks before it starts a program: `macho.py PROGRAM`."""

import hashlib
import struct
import sys
from pathlib import Path

from macholib import mach_o
from macholib.MachO import MachO

SYSTEM_LIBRARIES = ("/usr/lib/", "/System/Library/Frameworks/")
# From osfmk/kern/cs_blobs.h of Apple's kernel, as are the layouts below.
CODE_DIRECTORY, SHA_256 = 0xFADE0C02, 2


def check_signature(code: bytes, signature: bytes) -> None:
    """On Apple silicon the kernel kills a program unless the signature has the hash of each of its pages."""
    (first_blob,) = struct.unpack_from(">16xI", signature)
    directory = signature[first_blob:]
    magic, hashes_at, limit, hash_type, page_bits = struct.unpack_from(">I12xI12xIxBxB", directory)
    assert (magic, hash_type, limit) == (CODE_DIRECTORY, SHA_256, len(code))
    page = 1 << page_bits
    hashes = b"".join(hashlib.sha256(code[start : start + page]).digest() for start in range(0, limit, page))
    assert directory[hashes_at:].startswith(hashes), "the program has changed since it was signed"


def main(program: Path) -> None:
    [image] = MachO(str(program)).headers
    commands = {header.cmd: command for header, command, _ in image.commands}
    assert (mach_o.CPU_TYPE_NAMES[image.header.cputype], image.filetype) == ("ARM64", "execute")
    assert commands[mach_o.LC_BUILD_VERSION].minos == 13 << 16, "the wheel's tag and the pages say macOS 13"
    libraries = [path for _, _, path in image.walkRelocatables()]
    assert all(path.startswith(SYSTEM_LIBRARIES) for path in libraries), libraries
    assert len(set(libraries)) == len(libraries), f"dyld refuses a library that is named twice: {libraries}"
    content, signed = program.read_bytes(), commands[mach_o.LC_CODE_SIGNATURE].dataoff
    check_signature(content[:signed], content[signed:])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
