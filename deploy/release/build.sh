#!/usr/bin/env bash
# build.sh PROGRAM FOLDER: writes a release into a new folder: the package, the tar file, the program's symbols, the book
# and their checksums. The folder appears only once `check.sh` has passed. PACKING=none compresses less, to be quick.
set -euo pipefail
umask 022
here=$(realpath "$(dirname "$0")")
[ $# = 2 ] || { echo "usage: build.sh PROGRAM FOLDER" >&2; exit 2; }
[ ! -e "$2" ] || { echo "$2 exists: name a new folder" >&2; exit 1; }
program=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# The commit's time makes two builds of the same program give the same archives.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$here" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
level=9
if [ "${PACKING:-}" = none ]; then
  level=1
fi

pack() { # NAME: packs that folder of the work folder.
  tar --create --directory "$work" --sort name --owner 0 --group 0 --numeric-owner --mtime "@$SOURCE_DATE_EPOCH" "$1" |
    gzip -n "-$level" >"$work/out/$1.tar.gz"
}

"$here/../debian/build.sh" "$program" "$work/out" >/dev/null
version=$(dpkg-deb --field "$work"/out/*.deb Version)

# The tar file has the package's files, for /usr/local instead of /usr.
name=flotilla-$version-$(uname -m)-linux
doc=$work/$name/share/doc/flotilla
dpkg-deb --extract "$work"/out/*.deb "$work/package"
mv "$work/package/usr" "$work/$name"
rm "$doc"/{copyright,changelog.gz}
cp "$here/../../LICENSE" "$doc"
sed -i -E 's#/usr/(bin|share/doc)/flotilla#/usr/local/\1/flotilla#g' "$work/$name"/lib/systemd/system/*
pack "$name"

"$here/book.sh" "$program" "$work/flotilla-$version-book"
pack "flotilla-$version-book"

(cd "$work/out" && sha256sum flotilla* >SHA256SUMS)
"$here/check.sh" "$work/out"

mkdir -p "$(dirname "$2")"
mv --no-target-directory "$work/out" "$2"
ls -d "$2"/*
