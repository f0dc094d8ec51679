#!/usr/bin/env bash
# check.sh FOLDER: unpacks a release, and checks its checksums, its version, its notices and every link of its pages.
set -Eeuo pipefail
tool=$(realpath "$(dirname "$0")/../../.ci/tool")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
trap 'echo "the release fails this check: $BASH_COMMAND" >&2' ERR
cd "$1"

sha256sum flotilla* | diff - SHA256SUMS
version=$(dpkg-deb --field ./*.deb Version)
dpkg-deb --extract ./*.deb "$work"
for archive in ./*.tar.gz; do
  tar --extract --file "$archive" --directory "$work"
done

follow_links() { # PAGE...
  "$tool" lychee 0.23.0 --offline --include-fragments --no-progress "$@" >"$work/links" || {
    cat "$work/links" >&2
    return 1
  }
}

for prefix in "$work/usr" "$work"/*-linux; do
  doc=$prefix/share/doc/flotilla
  [ "$("$prefix/bin/flotilla" --version | cut -d ' ' -f 2)" = "$version" ]
  grep -q "^## $version" "$doc/CHANGELOG.md"
  grep -qF "This is version $version." "$doc/index.md"
  grep -qF "newest release, $version," "$doc/SECURITY.md"
  [ -s "$prefix/lib/systemd/system/flotilla.service" ]
  grep -q '^russh .*: Apache-2.0' "$doc/THIRD-PARTY.txt"
  grep -q 'Mozilla Public License' "$doc/THIRD-PARTY.txt"
  grep -q -e --copy-to "$doc/commands.md"
  follow_links "$doc"/*.md
done

follow_links "$work/flotilla-$version-book"/*.html
grep -q Apache "$work"/*-linux/share/doc/flotilla/LICENSE
grep -q THIRD-PARTY "$work/usr/share/doc/flotilla/copyright"
[[ $(readelf --sections ./*.debug 2>/dev/null) == *.symtab* ]]
