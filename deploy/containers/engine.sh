#!/usr/bin/env bash
# engine.sh PROGRAM BASE WORK COMMAND...: starts a private Podman with stand-ins for the base images, and runs COMMAND.
set -euo pipefail
program=$1
base=$2
work=$3

if [ $$ != 1 ]; then
  echo "this script needs the namespaces that run.sh makes" >&2
  exit 1
fi

configure() {
  ip link set lo up

  # Podman writes to these folders whatever its configuration says.
  local folder
  for folder in /run /dev/shm /var/lib/containers; do
    mount --mkdir -t tmpfs tmpfs "$folder"
  done

  export TMPDIR=$work
  export CONTAINERS_STORAGE_CONF=$work/storage.conf
  cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "$work/storage"
runroot = "/run/storage"
END

  export CONTAINERS_CONF=$work/containers.conf
  cat >"$CONTAINERS_CONF" <<END
[containers]
# Podman's defaults exceed the hard limits of some hosts.
default_ulimits = ["nofile=16384:16384", "nproc=16384:16384"]
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
END
}

# Prints the tag under which the shipped files use the image $1, with the prefix that Docker gives to short names.
full_name() {
  local prefix name
  prefix=$(sed -n 's|^ *"debian" = "\(.*\)/debian"|\1|p' /etc/containers/registries.conf.d/shortnames.conf)
  name=$(grep -ohP "(FROM|image:) \K$1:\S+" ../docker/Dockerfile ../docker/compose.yaml)
  echo "$prefix/$name"
}

make_stand_ins() {
  tar -C "$base" -c . | podman import --quiet - "$(full_name debian)"

  # The program is copied through several layers, and its symbols are most of its size.
  mkdir "$work/context"
  strip -o "$work/context/flotilla" "$program"
  cp "$work/THIRD-PARTY.txt" "$work/context"

  local image
  for image in rust haproxy; do
    podman build --quiet --pull-never --network none --format docker --layers=false --file stand-ins.Dockerfile \
      --build-arg "BASE=$(full_name debian)" --target "$image" --tag "$(full_name "$image")" "$work/context"
  done
}

# Podman leaves the schedule of health checks to systemd, which does not run in these namespaces.
run_health_checks() {
  while sleep 1; do
    podman ps --quiet --filter health=starting --filter health=unhealthy | xargs -r -n 1 podman healthcheck run || true
  done
}

configure
make_stand_ins >/dev/null

export DOCKER_HOST=unix:///run/podman.sock
export DOCKER_BUILDKIT=0
# The service logs an error for each health check that it cannot give to systemd.
podman --log-level error system service --time 0 "$DOCKER_HOST" 2>&1 | grep --line-buffered -vE "systemd|syslog" &
timeout 60 sh -c 'until [ -S /run/podman.sock ]; do sleep 0.1; done'
run_health_checks >/dev/null 2>&1 &

"${@:4}"
