# Spreads keys over two independent clusters with twemproxy. Replace the addresses, then run
# `nutcracker -c nutcracker.yml -o nutcracker.log -a 127.0.0.1`.
#
# twemproxy knows one address for each shard. Each is that of an HAProxy (see haproxy.cfg), so a
# shard survives the loss of a server.
raft-server:
  listen: 127.0.0.1:22121
  redis: true
  # The default, fnv1a_64, puts short keys that differ only at their end into the same shard.
  hash: murmur
  distribution: ketama
  # Keys with the same text in braces, such as {ann}:name and {ann}:email, are in the same shard.
  hash_tag: "{}"
  # Must stay off. Ejecting a shard sends its keys to the others: they seem to be missing, a lock
  # can be acquired twice, and the writes of that time vanish when the shard returns.
  auto_eject_hosts: false
  # In milliseconds. Longer than limits.request_deadline_ms, so that clients get the server's own
  # error, which says whether the request was executed.
  timeout: 6000
  # With more, the pipelined requests of one client could be reordered.
  server_connections: 1
  # The names decide which shard has a key, so addresses may change. Adding, removing or renaming a
  # shard reassigns keys, and nothing moves their values.
  servers:
    - 10.0.0.10:6379:1 shard-1
    - 10.0.1.10:6379:1 shard-2
