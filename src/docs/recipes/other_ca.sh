#!/usr/bin/env bash
# Creates a CA and the certificate of server 3 of the cluster `blue`, with OpenSSL 3. Replace the
# names, then run `bash other_ca.sh` in your cluster's `tls/` directory.
set -euo pipefail

umask 077
openssl req -x509 -newkey rsa:2048 -noenc -keyout ca.key -out ca.pem -days 3650 \
    -subj "/CN=blue CA" -addext "keyUsage = critical, keyCertSign"
openssl genpkey -algorithm RSA -out server-3.key
names="DNS:host3, DNS:localhost, IP:127.0.0.1, IP:::1, URI:raft://blue/server/3"
openssl req -new -key server-3.key -subj "/CN=server-3" |
    openssl x509 -req -CA ca.pem -CAkey ca.key -days 730 -out server-3.pem -extfile \
        <(printf '%s\n' "extendedKeyUsage = serverAuth, clientAuth" "subjectAltName = $names")
