"""Prints the licences and notices of the libraries in the program, from their published sources.

It fails if it finds no licence text for a library.
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
INTRODUCTION = """\
Licences of the libraries in Flotilla

The source of each library is the Rust crate of that name and version. `cargo info NAME@VERSION` downloads it.
The libraries are unchanged, except for russh. Its changes are in node/russh/changes of Flotilla's source.
The program also contains Rust's standard library, under Apache-2.0 or MIT, and SQLite, which is in the public domain.
The portal's page contains the npm package hash-wasm, under MIT.
"""
HASH_WASM_LICENCE = REPOSITORY / "node/portal/assets/hash-wasm/LICENSE"

Package = dict[str, Any]


def cargo(arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments.split(), "--locked"], cwd=REPOSITORY, text=True)


def libraries() -> list[Package]:
    tree = cargo("tree --package flotilla --edges normal,no-proc-macro --prefix none --color never")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = json.loads(cargo("metadata --format-version 1 --all-features --filter-platform host-tuple"))

    found = []
    for package in metadata["packages"]:
        # A build script copies the source of russh, so the tree does not show it.
        is_in_program = (package["name"], "v" + package["version"]) in linked or package["name"] == "russh"
        if is_in_program and package["source"]:
            found.append(package)
    return found


def own_files(package: Package) -> list[Path]:
    """Returns a crate's licence files, with those of the C code and the data that it bundles."""
    files = Path(package["manifest_path"]).parent.rglob("*")
    return sorted(file for file in files if file.is_file() and file.suffix != ".rs" and LICENCE_FILE.match(file.name))


def licence_files(package: Package, others: list[Package]) -> list[Path]:
    if files := own_files(package):
        return files

    # Some projects pack their licence only with their main crate.
    for other in others:
        is_same_project = package["repository"] and other["repository"] == package["repository"]
        if is_same_project and other["license"] == package["license"] and own_files(other):
            return own_files(other)

    # The Apache licence names no author, so one text serves every crate that offers it.
    if "Apache-2.0" in re.split(" OR |/", package["license"] or ""):
        return [REPOSITORY / "LICENSE"]
    sys.exit(f"{package['name']} {package['version']} has no licence file")


def main() -> None:
    packages = libraries()
    lines = [INTRODUCTION]
    names_by_text: dict[str, set[str]] = defaultdict(set)
    for package in packages:
        name = f"{package['name']} {package['version']}"
        lines.append(f"{name}: {package['license']}")
        for file in licence_files(package, packages):
            names_by_text[file.read_text(encoding="utf-8", errors="replace").strip("\n")].add(name)

    names_by_text[HASH_WASM_LICENCE.read_text(encoding="utf-8").strip("\n")].add("hash-wasm")

    for text, names in names_by_text.items():
        lines += ["", "=" * 80, *sorted(names), "-" * 80, text]
    sys.stdout.buffer.write("\n".join([*lines, ""]).encode())


if __name__ == "__main__":
    main()
