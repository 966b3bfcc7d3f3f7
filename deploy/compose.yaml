# Three servers and two nodes as containers on one machine, to try Trireme. Each server runs nats-server, store and
# control plane; see deploy/images/README.md.
#
#   cd deploy
#   docker compose up -d --wait server1
#   token() { docker compose exec -T server1 tri cluster token create --role $1; }     # each token admits one machine
#   export SERVER2_TOKEN=$(token server) SERVER3_TOKEN=$(token server) NODE1_TOKEN=$(token node) NODE2_TOKEN=$(token node)
#   docker compose up -d --wait
#
# Afterwards `docker compose up -d` needs no tokens: machines use them only to join.

x-machine: &machine
  restart: unless-stopped
  # Docker kills the container after this time, which loses no acknowledged write.
  stop_grace_period: 10s

x-server: &server
  <<: *machine
  image: ${TRIREME_SERVER_IMAGE:-trireme.local/control-plane:1}
  # The store raises its scheduling priority.
  cap_add: [SYS_NICE]

x-node: &node
  <<: *machine
  image: ${TRIREME_NODE_IMAGE:-trireme.local/node:1}
  # A node runs containers inside its container: it mounts file systems and writes cgroups and firewall rules.
  cap_add: [ALL]
  # SYS_RESOURCE is not needed, and nested Docker engines may not have it.
  cap_drop: [SYS_RESOURCE]
  security_opt: [seccomp=unconfined, apparmor=unconfined]
  # Use a private cgroup namespace, even with cgroup v1.
  cgroup: private
  tmpfs: ["/run:rw,exec"]

services:
  server1:
    <<: *server
    hostname: server1
    environment:
      TRIREME_NAME: server1
      TRIREME_ADDRESS: 172.30.200.11
    volumes: ["server1:/var/lib/trireme"]
    networks: { fabric: { ipv4_address: 172.30.200.11 } }
  server2:
    <<: *server
    hostname: server2
    environment:
      TRIREME_NAME: server2
      TRIREME_ADDRESS: 172.30.200.12
      TRIREME_JOIN: https://172.30.200.11:6443
      TRIREME_TOKEN: ${SERVER2_TOKEN:-}
    volumes: ["server2:/var/lib/trireme"]
    networks: { fabric: { ipv4_address: 172.30.200.12 } }
    # No depends_on: after a stop, server1 is not healthy until a second server runs.
  server3:
    <<: *server
    hostname: server3
    environment:
      TRIREME_NAME: server3
      TRIREME_ADDRESS: 172.30.200.13
      TRIREME_JOIN: https://172.30.200.11:6443
      TRIREME_TOKEN: ${SERVER3_TOKEN:-}
    volumes: ["server3:/var/lib/trireme"]
    networks: { fabric: { ipv4_address: 172.30.200.13 } }
    # Members join one at a time.
    depends_on: { server2: { condition: service_healthy } }
  node1:
    <<: *node
    hostname: node1
    environment:
      TRIREME_NAME: node1
      TRIREME_ADDRESS: 172.30.200.21
      TRIREME_JOIN: https://172.30.200.11:6443
      TRIREME_TOKEN: ${NODE1_TOKEN:-}
    volumes: ["node1:/var/lib/trireme"]
    networks: { fabric: { ipv4_address: 172.30.200.21 } }
    depends_on: { server3: { condition: service_healthy } }
  node2:
    <<: *node
    hostname: node2
    environment:
      TRIREME_NAME: node2
      TRIREME_ADDRESS: 172.30.200.22
      TRIREME_JOIN: https://172.30.200.11:6443
      TRIREME_TOKEN: ${NODE2_TOKEN:-}
    volumes: ["node2:/var/lib/trireme"]
    networks: { fabric: { ipv4_address: 172.30.200.22 } }
    depends_on: { server3: { condition: service_healthy } }

networks:
  fabric:
    # Fixed addresses: members of the store identify each other by them.
    ipam: { config: [{ subnet: 172.30.200.0/24 }] }

volumes: { server1: {}, server2: {}, server3: {}, node1: {}, node2: {} }
