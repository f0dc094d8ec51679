#!/usr/bin/env bash
# Runs the test suites of OpenSSH, paramiko and pkg/sftp against a node, and then those for FTP. `make suites` runs this
# script in a private mount namespace.
# usage: suites.sh FLOTILLA [openssh] [paramiko] [pkg_sftp] [ftp]
set -euo pipefail
flotilla=$(realpath "$1") offset=${PORT_OFFSET:-9400} work=$(mktemp -d)
jepsen=$(realpath "$(dirname "$0")/..")
tools=$(realpath -m "${TOOLS:-$jepsen/../target/tmp}")
shift
cd "$work"
mkdir -p dev/node2/conf.d
echo 'sftp.upload_mode = 0' >dev/node2/conf.d/classic.toml
"$flotilla" dev --nodes 2 --port-offset "$offset" --dir dev --durability none >out &
trap "kill $!; wait; umount -l $work/both || true; rm -rf $work" EXIT
timeout 60 sh -c 'until grep -qx ready out; do sleep 0.1; done'
ssh-keygen -yf dev/demo.key >key.pub
"$flotilla" user add reader --password-file dev/demo.password --home-dir "$work/dev/files/demo" --key-file key.pub --permission /=list,download --endpoint "unix:$(find dev/node1 -name admin.sock)"

# The suites access the server's files directly, so one folder has the same path for both sides.
mkdir -p both "dev/files/demo$work/both"
mount --bind "dev/files/demo$work/both" both
ssh="ssh -F none -p \${NODE_PORT:-$((2022 + offset))} -i $work/dev/demo.key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR"
# Stands in for sftp-server, whose -R means read-only.
cat >server <<END
#!/bin/sh
case "\$*" in *-R*) user=reader ;; *) user=demo ;; esac
exec $ssh -s \$user@127.0.0.1 sftp
END
chmod +x server

# The other tests of SFTP and SCP cover options of sshd and sftp-server, or the client alone.
openssh() {
  apt-get download -qq openssh-tests
  dpkg -x openssh-tests*.deb package
  cp -a package/usr/lib/openssh/regress both/
  cd both/regress
  sed -i "s|exec \$SCP .*|exec $ssh demo@127.0.0.1 \"\$arg\"|" scp-ssh-wrapper.sh
  # sftp-cmds fetches files of /bin.
  mkdir "$work/dev/files/demo/bin"
  cp -L /bin/l* "$work/dev/files/demo/bin"
  for test in sftp-cmds sftp-badcmds sftp-batch sftp-glob scp sftp; do
    TEST_SHELL=sh TEST_SSH_QUIET=yes TEST_SSH_UNSAFE_PERMISSIONS=1 TEST_SSH_SFTPSERVER=$work/server sh test-exec.sh "$PWD" "$PWD/$test.sh"
    echo "ok $test"
  done
}

paramiko() {
  python3 -m venv venv
  venv/bin/pip install --quiet paramiko==5.1.0 pytest pytest-relaxed icecream
  venv/bin/pip download --quiet --no-deps --no-binary paramiko paramiko==5.1.0
  tar xf paramiko-*.tar.gz
  cat >>paramiko-5.1.0/tests/conftest.py <<END
@pytest.fixture
def sftp_server():
    with Transport(("127.0.0.1", $((2022 + offset)))) as transport:
        transport.connect(username="demo", pkey=PKey.from_path("$work/dev/demo.key"))
        yield transport
END
  cd dev/files/demo
  "$work/venv/bin/pytest" -q --tb=short "$work"/paramiko-5.1.0/tests/test_sftp{,_big}.py
}

# This suite checks files before it closes them, so it uses node 2. Tests of the server's real folder, setuid bits and
# /dev/zero are skipped.
pkg_sftp() {
  go mod download github.com/pkg/sftp@v1.13.12
  cp -r "$(go env GOMODCACHE)/github.com/pkg/sftp@v1.13.12" both/go
  cd both/go
  go test -c -vet=off -o "$work/go-tests"
  cd "$work/dev/files/demo"
  NODE_PORT=$((2023 + offset)) TMPDIR=$work/both "$work/go-tests" -test.run '^TestClient' -test.skip 'Getwd|Setuid|WriteToROFile' \
    -test.timeout 10m -test.v -integration -sftp "$work/server"
}

# tnftp, Commons Net and both suites of rclone use a node of their own.
ftp() {
  "$jepsen/pytest.sh" ftp "$flotilla" "$tools" --capture no suites.py
}

for suite in ${@:-openssh paramiko pkg_sftp ftp}; do ("$suite"); done
