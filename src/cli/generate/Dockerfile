# An image of Raft Server. To build it:
#
${instructions}
#
# Mount cluster.toml at /etc/raft-server/cluster.toml, and a volume at /var/lib/raft-server. The
# container's host name, or the variable RAFT_SERVER_ID, selects its [[server]].
${build}
FROM debian:stable-slim
COPY ${binary} /usr/local/bin/raft-server
# Running it shows at once whether the binary suits the image's architecture and C library.
RUN raft-server --version \
    && install -d -o 10001 -g 10001 -m 700 /var/lib/raft-server
USER 10001:10001
ENV RAFT_SERVER_CONFIG=/etc/raft-server/cluster.toml \
    RAFT_SERVER_DATA=/var/lib/raft-server
VOLUME /var/lib/raft-server
# Clients, peers, and HTTP.
EXPOSE 7001 7101 7201 7301
ENTRYPOINT ["raft-server"]
CMD ["serve", "--bootstrap"]
