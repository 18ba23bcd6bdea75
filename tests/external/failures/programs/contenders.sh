#!/bin/sh
# Two hosts want to run the same endless job. The arguments are the `raft-server lock` command.
# The job ignores SIGTERM, so it runs for as long as `lock` lets it.
for _ in 1 2; do
    while :; do
        "$@" -- sh -c 'trap "" TERM; while :; do echo "ok $RAFT_LOCK_TOKEN"; sleep 0.5; done'
        echo "exit $?"
        sleep 20 # a new `lock` would give up during the outage
    done &
done
wait
