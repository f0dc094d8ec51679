#!/bin/sh
# Initializes the node on the container's first start, then serves.
#
#   FLOTILLA_JOIN_TOKEN_FILE=FILE    joins with this token; waits up to FLOTILLA_JOIN_WAIT seconds (300) for it
#   FLOTILLA_FIRST=1                 creates the cluster, unless there is a token or one of the next two shows a cluster
#   FLOTILLA_SHARED=FOLDER           the volume that all nodes mount; the image sets /srv/flotilla
#   FLOTILLA_OTHER_NODES=HOST:PORT…  the other nodes' health addresses, separated by spaces
#
# With join.contacts, the first node also needs every storage to have no marker. With join.secret_file too, a node joins
# by that secret. Both may come from the file or from the environment.
# The variables are FLOTILLA_JOIN__SECRET_FILE, FLOTILLA_JOIN__NAMES_FILE and FLOTILLA_JOIN__CONTACTS. The contacts are
# a list such as ["node1:8082", "node2:8082"]. The node tries to join for FLOTILLA_JOIN_WAIT seconds.
#
# `serve` is the default; anything else is run as `flotilla …`. FLOTILLA_PROGRAM is for tests outside a container.
set -eu
flotilla=${FLOTILLA_PROGRAM:-/usr/bin/flotilla}
config=${FLOTILLA_CONFIG:-/etc/flotilla/flotilla.toml}
data=${FLOTILLA_NODE__DATA:-/var/lib/flotilla}
token=${FLOTILLA_JOIN_TOKEN_FILE:-}
shared=${FLOTILLA_SHARED:-}

# A container's first process inherits the background jobs of hooks, and the node reaps only its own children.
# The init starts here and not in the Dockerfile, because the chart's command replaces ENTRYPOINT.
exec_flotilla() {
	if [ $$ = 1 ] && command -v tini >/dev/null; then
		exec tini -- "$flotilla" "$@"
	fi
	exec "$flotilla" "$@"
}

if [ "${1:-serve}" != serve ]; then
	exec_flotilla "$@"
fi

# A container's first process ignores every signal for which it has no handler.
trap 'exit 143' TERM

fail() {
	echo "$1" >&2
	exit 1
}

# Bash tries each address of the host $0. A container that waits for its token does not listen yet.
# An accepted connection alone proves nothing, because the proxy of a service mesh accepts all.
# shellcheck disable=SC2016
is_alive='exec 3<>"/dev/tcp/$0/$1" && printf "GET /livez HTTP/1.1\r\nHost: $0\r\n\r\n" >&3 && read -r _ code _ <&3 && [ "$code" = 200 ]'

# Succeeds if nothing shows that a cluster exists. Doubt ends the container, so that its next start looks again.
is_first() {
	[ "${FLOTILLA_FIRST:-}" = 1 ] && [ ! -s "$token" ] || return 1
	if [ -n "$shared" ]; then
		used=$(find "$shared/" -maxdepth 1 -name .flotilla) || fail "not creating a cluster: $shared cannot be read"
		if [ -n "$used" ]; then
			echo "not creating a cluster: $used shows that one exists" >&2
			return 1
		fi
	fi
	for other in ${FLOTILLA_OTHER_NODES:-}; do
		status=0
		timeout 30 bash -c "$is_alive" "${other%:*}" "${other##*:}" 2>/dev/null || status=$?
		case $status in
		0)
			echo "not creating a cluster: a node answers at $other" >&2
			return 1
			;;
		1) ;;
		*) fail "not creating a cluster: cannot tell whether a node runs at $other" ;;
		esac
	done
}

join() {
	[ -n "$token" ] || fail "needed at the first start: FLOTILLA_JOIN_TOKEN_FILE, or FLOTILLA_FIRST=1 on one node of a new cluster, or a join secret with its contacts"
	[ -s "$token" ] || echo "waiting for a join token in $token" >&2
	left=${FLOTILLA_JOIN_WAIT:-300}
	while [ ! -s "$token" ]; do
		left=$((left - 1))
		[ "$left" -gt 0 ] || fail "no join token in $token"
		sleep 1
	done
	"$flotilla" join --config "$config" --join-token-file "$token"
}

# The shell handles SIGTERM only between commands and in `wait`, and an attempt can take half a minute.
attempt() {
	"$flotilla" "$@" --config "$config" &
	wait $!
}

# Succeeds if the effective configuration has this text. The commands below name its faults, and write a missing file.
has_setting() {
	case $("$flotilla" config show --config "$config" 2>/dev/null) in
	*"$1"*) ;;
	*) return 1 ;;
	esac
}

# Tries each way in turn, because a storage may begin to answer, and a token may be a used one.
create_or_join() {
	end=$(($(date +%s) + ${FLOTILLA_JOIN_WAIT:-300}))
	while true; do
		if is_first && attempt init --if-new; then return; fi
		if [ -s "$token" ] && attempt join --join-token-file "$token"; then return; fi

		if [ -z "${FLOTILLA_JOIN__SECRET_FILE:-}" ] && ! has_setting 'join.secret_file = "'; then
			echo "waiting for a join token in $token" >&2
		elif attempt join --with-secret; then
			return
		fi

		[ "$(date +%s)" -lt "$end" ] || fail "this node has not joined in time"
		sleep 5 &
		wait $!
	done
}

# `init` and `join` rename this folder into place only when it is complete.
if [ ! -d "$data/identity" ]; then
	if [ -n "${FLOTILLA_JOIN__CONTACTS:-}" ] || has_setting 'join.contacts = ["'; then
		create_or_join
	elif is_first; then
		"$flotilla" init --config "$config"
	else
		join
	fi
fi
# A node makes this folder only in its storages, and they may all be elsewhere. It can serve without the folder.
# shellcheck disable=SC2174 # Only the last folder is private.
[ -z "$shared" ] || mkdir -p -m 0700 "$shared/.flotilla" || true
exec_flotilla serve --config "$config"
