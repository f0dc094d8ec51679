# Three nodes behind HAProxy on one machine: docker compose -f deploy/docker/compose.yaml up --build
# SFTP on port 2022 of this machine. The first admin token: docker compose exec node1 cat /var/lib/flotilla/admin.token
# The console asks for that token at https://localhost:8443/web/admin

x-node: &node
  image: flotilla:latest
  restart: unless-stopped
  # A drain lets transfers go on for sftp.drain_seconds (30), then the node leaves.
  stop_grace_period: 60s
  read_only: true
  # Backups and their keys pass through /dev/shm. It takes memory only for what it holds.
  shm_size: 1gb
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8081 && printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3 && head -1 <&3 | grep -q ' 200 '"]
    interval: 2s
    timeout: 3s
    retries: 30
    start_period: 60s

x-environment: &environment
  # Only the balancer may name a client's address. This machine has an address in the subnet too.
  FLOTILLA_SFTP__TRUSTED_PROXIES: '["172.29.22.200"]'
  FLOTILLA_ADMIN__TRUSTED_PROXIES: '["172.29.22.200"]'
  FLOTILLA_ADMIN__TLS__NAMES: '["localhost"]'

# The nodes have fixed addresses, because HAProxy looks a name up only when it starts.
services:
  node1:
    <<: *node
    # Only one service builds the image. Simultaneous builds of one tag fail with "already exists".
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    networks:
      sftp: {ipv4_address: 172.29.22.201}
    environment:
      <<: *environment
      FLOTILLA_NODE__NAME: node1
      FLOTILLA_PEERS__ADVERTISE: node1:8082
      FLOTILLA_JOIN_TOKEN_FILE: /join/node1
      # This has no effect once the files volume or another node shows that the cluster exists.
      FLOTILLA_FIRST: "1"
      FLOTILLA_OTHER_NODES: node2:8081 node3:8081
    volumes: [node1:/var/lib/flotilla, files:/srv/flotilla, join:/join]
  node2:
    <<: *node
    pull_policy: never
    networks:
      sftp: {ipv4_address: 172.29.22.202}
    environment:
      <<: *environment
      FLOTILLA_NODE__NAME: node2
      FLOTILLA_PEERS__ADVERTISE: node2:8082
      FLOTILLA_JOIN_TOKEN_FILE: /join/node2
    volumes: [node2:/var/lib/flotilla, files:/srv/flotilla, join:/join]
  node3:
    <<: *node
    pull_policy: never
    networks:
      sftp: {ipv4_address: 172.29.22.203}
    environment:
      <<: *environment
      FLOTILLA_NODE__NAME: node3
      FLOTILLA_PEERS__ADVERTISE: node3:8082
      FLOTILLA_JOIN_TOKEN_FILE: /join/node3
    volumes: [node3:/var/lib/flotilla, files:/srv/flotilla, join:/join]

  # Asks node1 for a join token for each of the others, once.
  tokens:
    image: flotilla:latest
    pull_policy: never
    networks: [sftp]
    restart: on-failure
    read_only: true
    cap_drop: [ALL]
    depends_on:
      node1: {condition: service_healthy}
    environment:
      # The socket needs no admin token. A restored node has no file with one.
      FLOTILLA_ENDPOINT: unix:/node1/admin.sock
    volumes: [node1:/node1:ro, join:/join]
    entrypoint: ["bash", "-euc"]
    command:
      - |
        give_token() {
          flotilla cluster token >/join/$$1.new
          mv /join/$$1.new /join/$$1
        }

        trap 'exit 143' TERM
        [ -s /join/node2 ] || give_token node2
        [ ! -s /join/node3 ] || exit 0

        # Nodes get their numbers in the order in which they join.
        echo "waiting until node2 has joined"
        until flotilla cluster status | grep -w node2; do sleep 0.2; done
        give_token node3

  balancer:
    image: haproxy:2.8-bookworm
    networks:
      sftp: {ipv4_address: 172.29.22.200}
    restart: unless-stopped
    environment:
      FLOTILLA_LB_BIND: ":2022"
      FLOTILLA_LB_SOCKET: /tmp/admin.sock
      FLOTILLA_NODE1: 172.29.22.201:2022
      FLOTILLA_NODE2: 172.29.22.202:2022
      FLOTILLA_NODE3: 172.29.22.203:2022
      FLOTILLA_LB_ADMIN: ":8443"
      FLOTILLA_ADMIN1: 172.29.22.201:8080
      FLOTILLA_ADMIN2: 172.29.22.202:8080
      FLOTILLA_ADMIN3: 172.29.22.203:8080
    volumes: [../haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]
    ports: ["2022:2022", "127.0.0.1:8443:8443"]

networks:
  sftp:
    ipam: {config: [{subnet: 172.29.22.0/24}]}

volumes:
  node1: {}
  node2: {}
  node3: {}
  files: {}
  join: {}
