#!/usr/bin/env bash
# Makes certificates with openssl alone, in every key format that the server must read.
# usage: openssl_certs.sh DIRECTORY CLUSTER
set -euo pipefail
cd -- "$1"
cluster=$2
umask 077

sign() { # sign NAME ISSUER EXTENSION…: makes NAME.pem for NAME.key
    openssl req -new -key "$1.key" -subj "/CN=$1" |
        openssl x509 -req -CA "$2.pem" -CAkey "$2.key" -days 30 -out "$1.pem" \
            -extfile <(printf '%s\n' "${@:3}")
}

sign_server() { # sign_server ID ISSUER
    sign "server-$1" "$2" "extendedKeyUsage = serverAuth, clientAuth" \
        "subjectAltName = DNS:localhost, IP:127.0.0.1, URI:raft://$cluster/server/$1"
}

openssl req -x509 -newkey rsa:2048 -noenc -keyout ca.key -out ca.pem -days 30 -subj "/CN=root CA" \
    -addext "keyUsage = critical, keyCertSign"

openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out intermediate.key
sign intermediate ca "basicConstraints = critical, CA:TRUE" "keyUsage = critical, keyCertSign"

openssl genrsa -traditional -out server-1.key 2048 # RSA in PKCS#1
sign_server 1 ca

openssl ecparam -name prime256v1 -genkey -out server-2.key # EC in SEC1, after its parameters
sign_server 2 intermediate
cat intermediate.pem >>server-2.pem

openssl genpkey -algorithm RSA -out server-3.key # RSA in PKCS#8
sign_server 3 ca

openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out client.key # EC in PKCS#8
sign client intermediate "extendedKeyUsage = clientAuth"
cat intermediate.pem >>client.pem
