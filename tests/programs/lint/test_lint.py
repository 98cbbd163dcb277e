"""Tests that a new file gets a linter wherever it is, and that the linters find a mistake."""

from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import TestCase

from linters import RUNS
from room import Room
from servers import Failed
from sources import NO_LINTER, linter_of

# A file with a mistake, and a part of the linter's message.
MISTAKES = {
    "a.py": ("import os\n", "F401"),
    "a.sh": ("#!/bin/sh\nrm $1\n", "SC2086"),
    "a.mjs": ("debugger;\n", "noDebugger"),
    "a.c": ("void f(void) { int spare; }\n", "unused-variable"),
    "a.php": ("<?php }\n", "Errors parsing"),
    "a.go": ('package a\n\nimport "fmt"\n\nfunc F() { fmt.Printf("%d", "") }\n', "wrong type"),
}


class NewFiles(TestCase):
    def test_a_mistake_in_a_new_directory_is_found(self) -> None:
        for name, (text, message) in MISTAKES.items():
            with self.subTest(name), TemporaryDirectory() as directory:
                file = Path(directory, name).resolve()
                file.write_text(text)
                file.with_name("go.mod").write_text("module a\n")
                with self.assertRaisesRegex(Failed, message):
                    RUNS[linter_of(f"new/{name}") or ""](Room(), [file])

    def test_a_script_needs_no_ending(self) -> None:
        self.assertEqual(linter_of("packaging/new", b"#!/usr/bin/env bash\n"), "shellcheck")
        self.assertEqual(linter_of("packaging/new", b"#!/usr/bin/perl\n"), NO_LINTER)

    def test_what_no_linter_would_read_is_an_error(self) -> None:
        for name in ("new/a.rb", "crates/core/src/a.lua", "bench/peers/src/new.rs", "examples/new.rs"):
            self.assertEqual(linter_of(name), NO_LINTER, name)

    def test_what_the_check_of_a_library_leaves_out_is_linted_here(self) -> None:
        for name in ("sdk/go/a_windows.go", "sdk/go/kubernetes/a.go", "sdk/go/a.sh", "sdk/java/new/A.java"):
            self.assertIn(linter_of(name), RUNS, name)
