# Three servers on one machine, with TLS, a gossip key and ACLs that deny. See docs/operating/containers.md.
name: quorate

x-server: &server
  image: ${QUORATE_IMAGE:-quorate}
  # You build the image. One of the same name in a public registry would be somebody else's.
  pull_policy: never
  command:
    - agent
    - -server
    - -hcl=init { node = "server-1" }
    - -client=0.0.0.0
    # Plain HTTP is published on loopback only.
    - -hcl=addresses { http = "0.0.0.0" }
    - -retry-join=server-1
    - -retry-join=server-2
    - -retry-join=server-3
    - -ui
  environment:
    CONSUL_BIND_INTERFACE: eth0
    QUORATE_INIT_SECRET: ${QUORATE_INIT_SECRET:?pass --env-file with the output of `quorate cluster secrets`}
  healthcheck:
    test: [CMD, curl, --fail, --silent, "http://127.0.0.1:8500/v1/status/raft-health"]
    interval: 5s
    timeout: 3s
    start_period: 1m
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]

# The host name is the node's name, so it must outlive the container.
services:
  server-1:
    <<: *server
    hostname: server-1
    volumes: ["server-1:/consul/data"]
    ports: ["127.0.0.1:8500:8500", "127.0.0.1:8600:8600", "127.0.0.1:8600:8600/udp"]
  server-2:
    <<: *server
    hostname: server-2
    volumes: ["server-2:/consul/data"]
    ports: ["127.0.0.1:8510:8500", "127.0.0.1:8610:8600", "127.0.0.1:8610:8600/udp"]
  server-3:
    <<: *server
    hostname: server-3
    volumes: ["server-3:/consul/data"]
    ports: ["127.0.0.1:8520:8500", "127.0.0.1:8620:8600", "127.0.0.1:8620:8600/udp"]

volumes:
  server-1:
  server-2:
  server-3:
