# Helpers for lab scripts. The hosts n1, n2 and so on are the nodes, and n9 is OpenSSH's server. The user is demo.
set -Eeuo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
HOME=$PWD
[ -e ssh_config ] || {
  for node in 1 2 3 9; do printf 'Host n%s\nPort %s\n' $node $((PORT + node - 1)); done
  printf '%s\n' 'Host n9' "User $(id -un)" 'Host *' 'HostName 127.0.0.1' 'User demo' "IdentityFile $PWD/demo.key" \
    'IdentitiesOnly yes' 'BatchMode yes' 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR'
} >ssh_config
flotilla() { "$PROGRAM" "$@"; }
ssh() { command ssh -F ssh_config "$@"; }
scp() { command scp -F ssh_config "$@"; }
# sftp HOST COMMAND...
sftp() { printf '@%s\n' "${@:2}" | command sftp -q -F ssh_config -b - "$1"; }
# says PATTERN COMMAND...: the command must succeed and print PATTERN.
says() { local said; said=$("${@:2}" 2>&1) && grep -qE -- "$1" <<<"$said" || { echo "not so: $*: $said" >&2; return 1; }; }
# refused PATTERN COMMAND...: the command must fail and print PATTERN.
refused() { says "$1" fails "${@:2}"; }
fails() { ! "$@" || { echo "broken promise: it succeeds: $*" >&2; return 1; }; }
cmp() { command cmp "$@" || { echo "broken promise P5: cmp $*" >&2; return 1; }; }
# soon COMMAND...: retries the command until it succeeds.
soon() { local end=$((SECONDS + 40)); until "$@" 2>/dev/null; do ((SECONDS < end)) || { "$@"; return; }; sleep 0.1; done; }
# counts BYTES FILES [USER]
counts() { says "\"used_size\": \"?$1\\b" flotilla quota show "${3:-demo}" -o json && says "\"used_files\": \"?$2\\b" flotilla quota show "${3:-demo}" -o json; }
random() { head -c "$1" /dev/urandom >"$2"; }
# staged BYTES: staged uploads hold at least BYTES.
staged() { (($(find "$FILES"/.flotilla/[0-9]* -type f -printf '%s+')0 >= $1)); }
