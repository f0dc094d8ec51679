#!/usr/bin/env bash
# build-release.sh COMMIT TARGET: builds the program of an earlier commit once, and prints its path.
# It reuses the libraries that the tests' build has left in the target folder.
set -euo pipefail
commit=${1:?usage: build-release.sh COMMIT TARGET}
target=$(realpath "${2:?usage: build-release.sh COMMIT TARGET}")
folder=$target/tmp/release-$commit

if [ ! -x "$folder/debug/flotilla" ]; then
  mkdir -p "$folder/source"
  git -C "$(dirname "$0")/../.." archive "$commit" | tar -x -C "$folder/source"

  # Cargo keeps the crates of each wrapper apart. Without one, the old crates would take the place of today's.
  printf '#!/bin/sh\nexec "$@"\n' >"$folder/compiler"
  chmod +x "$folder/compiler"

  # In the old source, cargo would join the flags of both config.toml files, and so build every library again.
  cd "$(dirname "$0")/../.."
  RUSTC_WORKSPACE_WRAPPER=$folder/compiler CARGO_BUILD_BUILD_DIR=$target CARGO_TARGET_DIR=$folder \
    cargo build --manifest-path "$folder/source/Cargo.toml" \
    --workspace --locked --profile test --examples --bin flotilla >&2
fi

echo "$folder/debug/flotilla"
