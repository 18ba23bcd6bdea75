# Raft Server with Docker Compose. Save this as compose.yml, and run: docker compose up -d
#
# Clients on this host connect to 127.0.0.1:7001, 127.0.0.1:7002 and so on. Containers in this
# network connect to raft1:7001, raft2:7001 and so on, or in Sentinel mode to port 7301. Sentinel
# mode does not work outside the network, because it returns names that only the containers know.
# `raft-server generate dockerfile` describes the image.
#
${notes}
x-server: &server
  image: ${image}
  environment:
    # The server reads the password variables only if this is set, whichever Dockerfile was used.
    RAFT_SINGLE_CONFIG: /etc/raft-server-single.toml
${no_password}    CLUSTER_TOML: |
${config}
  entrypoint:
    - sh
    - -ec
    - |
      printf %s "$$CLUSTER_TOML" > "$$RAFT_SERVER_CONFIG"
      exec "$$0" "$$@"
    - raft-server
  command: ["serve", "--bootstrap"]
  tmpfs: ["/etc/raft-server:uid=10001,mode=700"]
  healthcheck:
    test: ["CMD", "raft-server", "container-health", "--ready"]
    start_period: 5m
  # Keys and values may use a third of this, and half from 2 GiB.
  mem_limit: ${memory}
  memswap_limit: ${memory}
  restart: unless-stopped
  stop_grace_period: 15s
  cap_drop: ["ALL"]
${dependency}
services:
${services}
volumes:
${volumes}