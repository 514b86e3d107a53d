# Three nodes on one host, to try Lockstep out: docs/guides/install.md, section Docker and Docker Compose.
# There is no password, so the ports are published on 127.0.0.1 only.
name: lockstep

x-node: &node
  build:
    context: ..
    dockerfile: deploy/image/Dockerfile
  mem_limit: 1g # a node derives its maxmemory from this limit
  restart: unless-stopped

x-options: &options
  LOCKSTEPD_STANDALONE: "yes"
  LOCKSTEPD_WAIT_FOR_INIT: "yes"
  LOCKSTEPD_MEMBER: |
    1 node1:7379
    2 node2:7379
    3 node3:7379

services:
  node1:
    <<: *node
    environment: {<<: *options, LOCKSTEPD_ID: "1"}
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:8379:8379"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment: {<<: *options, LOCKSTEPD_ID: "2"}
    ports: ["127.0.0.1:7380:7379", "127.0.0.1:8380:8379"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment: {<<: *options, LOCKSTEPD_ID: "3"}
    ports: ["127.0.0.1:7381:7379", "127.0.0.1:8381:8379"]
    volumes: ["node3:/data"]
  init: # founds the cluster if all three volumes are empty, and ends
    <<: *node
    restart: "no"
    depends_on: [node1, node2, node3]
    healthcheck: {disable: true}
    command: [lockstep, init, --if-new, --wait, "60", --addr, "node1:7379"]

volumes:
  node1:
  node2:
  node3:
