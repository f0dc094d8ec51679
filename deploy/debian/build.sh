#!/usr/bin/env bash
# Builds flotilla_VERSION_ARCH.deb from a release binary, and writes its symbols to flotilla_VERSION_ARCH.debug.
#
#   build.sh BINARY [OUTPUT-FOLDER]      PACKING=none: skips compression, for a faster build
set -euo pipefail
umask 022
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
top=$here/../..
binary=${1:?usage: build.sh BINARY [OUTPUT-FOLDER]}
out=${2:-.}
version=$(sed -nE '/^\[workspace\.package\]/,/^\[/s/^version = "(.*)"$/\1/p' "$top/Cargo.toml")
arch=$(dpkg --print-architecture)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
doc=$root/usr/share/doc/flotilla

"$here/../strip.sh" "$binary" "$root/usr/bin/flotilla" "$out/flotilla_${version}_$arch.debug"
install -D -m 644 "$here/../systemd/flotilla.service" "$root/usr/lib/systemd/system/flotilla.service"
install -D -m 644 "$here/../systemd/flotilla-import@.service" "$root/usr/lib/systemd/system/flotilla-import@.service"
install -D -m 644 "$here/../logrotate/flotilla" "$root/etc/logrotate.d/flotilla"
install -D -m 644 "$here/copyright" "$doc/copyright"
install -D -m 644 -t "$doc/proto/proto/flotilla/admin/v1" "$top"/proto/proto/flotilla/admin/v1/*.proto
python3 "$here/../release/pages.py" "$binary" "$doc"
python3 "$here/../release/notices.py" >"$doc/THIRD-PARTY.txt"
date=$(date -R -d "@${SOURCE_DATE_EPOCH:-$(git -C "$top" log -1 --format=%ct 2>/dev/null || date +%s)}")
printf 'flotilla (%s) stable; urgency=medium\n\n  * See /usr/share/doc/flotilla/CHANGELOG.md for what is new.\n\n -- The Flotilla authors <flotilla@flotilla.invalid>  %s\n' \
  "$version" "$date" | gzip -9n >"$doc/changelog.gz"
# Files that the program generates.
if "$binary" man --help >/dev/null 2>&1; then
  install -d "$root/usr/share/man/man1"
  "$binary" man "$root/usr/share/man/man1" >/dev/null
  gzip -9n "$root"/usr/share/man/man1/*.1
fi
if "$binary" completions --help >/dev/null 2>&1; then
  install -d "$root/usr/share/bash-completion/completions" "$root/usr/share/zsh/vendor-completions" "$root/usr/share/fish/vendor_completions.d"
  "$binary" completions bash >"$root/usr/share/bash-completion/completions/flotilla"
  "$binary" completions zsh >"$root/usr/share/zsh/vendor-completions/_flotilla"
  "$binary" completions fish >"$root/usr/share/fish/vendor_completions.d/flotilla.fish"
fi

install -d "$root/DEBIAN"
libc=$(objdump -T "$binary" | grep -oE 'GLIBC_[0-9.]+' | sort -uV | tail -1)
cat >"$root/DEBIAN/control" <<CONTROL
Package: flotilla
Version: $version
Architecture: $arch
Maintainer: The Flotilla authors <flotilla@flotilla.invalid>
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f1)
Recommends: ca-certificates, tzdata
Depends: adduser, libc6 (>= ${libc#GLIBC_}), libgcc-s1 (>= 4.2)
Section: net
Priority: optional
Description: SFTP that survives its servers
 Flotilla serves SFTP from several nodes that replicate users, sessions and
 quota counters through a Raft log, so that any node behind a load balancer
 can take a connection while the cluster enforces the limits.
CONTROL
echo /etc/logrotate.d/flotilla >"$root/DEBIAN/conffiles"
for script in postinst prerm postrm; do install -m 755 "$here/$script" "$root/DEBIAN/$script"; done
(cd "$root" && find usr etc -type f -printf '%P\0' >/dev/null && find usr etc -type f ! -path 'etc/*' -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
find "$root" -type d -exec chmod 755 {} +
dpkg-deb --root-owner-group -Z"${PACKING:-xz}" --build "$root" "$out/flotilla_${version}_$arch.deb"
