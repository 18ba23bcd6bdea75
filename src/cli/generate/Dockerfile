# An image of Raft Server. To build it:
#
${instructions}
#
# Mount a volume at /var/lib/raft-server. By default, the image runs a single server, which needs
# the variable RAFT_PASSWORD, RAFT_PASSWORD_FILE or RAFT_NO_PASSWORD=yes.
#
# For a cluster, mount cluster.toml at /etc/raft-server/cluster.toml. The container's host name, or
# the variable RAFT_SERVER_ID, selects its [[server]]. The password variables apply unless the
# file sets [auth] password_file.
${build}
FROM debian:stable-slim
COPY ${binary} /usr/local/bin/raft-server
# Running it shows at once whether the binary suits the image's architecture and C library.
RUN raft-server --version \
    && install -d -o 10001 -g 10001 -m 700 /var/lib/raft-server
RUN printf '%s\n' '[cluster]' 'id = "${single_cluster}"' \
    '[[server]]' 'id = 1' 'peer = "127.0.0.1:7101"' \
    'client = "127.0.0.1:7001"' 'client_listen = "[::]:7001"' \
    'http = "127.0.0.1:7201"' 'http_listen = "[::]:7201"' \
    > /etc/raft-server-single.toml
USER 10001:10001
ENV RAFT_SERVER_CONFIG=/etc/raft-server/cluster.toml \
    RAFT_SINGLE_CONFIG=/etc/raft-server-single.toml \
    RAFT_SERVER_DATA=/var/lib/raft-server
VOLUME /var/lib/raft-server
# Clients, peers, and HTTP.
EXPOSE 7001 7101 7201 7301
HEALTHCHECK --interval=5s --start-period=1h CMD ["raft-server", "container-health"]
ENTRYPOINT ["raft-server"]
CMD ["serve", "--bootstrap"]
