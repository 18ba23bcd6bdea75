# Spreads keys over two independent clusters with twemproxy. Replace the addresses, then run
# `nutcracker -c nutcracker.yml -o nutcracker.log -a 127.0.0.1`.
#
# twemproxy knows one address for each shard. Each is that of an HAProxy (see haproxy.cfg), so a
# shard survives the loss of a server.
#
# twemproxy closes the connection on a command that it does not know, also one that a client sends
# when it connects. So set these options:
#   redis-py     protocol=2, lib_name=None, lib_version=None
#   ioredis      protocol: 2, enableReadyCheck: false, disableClientInfo: true
#   node-redis   RESP: 2, disableClientInfo: true
#
# With twemproxy 0.5.0:
# - MSET, MGET, DEL and UNLINK are atomic only if all keys have the same hash tag.
# - EXISTS of several keys and COPY are SILENTLY WRONG unless the keys have the same hash tag.
# - A lost connection or a timeout is reported as ERR, although the write may have been executed.
# - SCRIPT LOAD is unavailable, so redis-py's Lock cannot be released. EVAL works.
# - RENAME, SCAN, KEYS, FLUSHALL, INFO, users and this server's own commands are unavailable.
# - Each cluster has its own backups, which are taken at different moments.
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
