"""The real clients against a cluster with TLS, client certificates and a password.

`run` starts the cluster in CLIENTS_SECURE, with the certificates of openssl_certs.sh.
"""

import os
import ssl
import subprocess
import time
from pathlib import Path

import redis

from report import Report, addresses, same

DIRECTORY = Path(os.environ["CLIENTS_SECURE"])
CA, CERT, KEY = (str(DIRECTORY / "tls" / name) for name in ("ca.pem", "client.pem", "client.key"))
PASSWORD = (DIRECTORY / "password").read_text().strip()
HOST, PORT = addresses()[0]
WITH_CERTIFICATE = ["--tls", "--cacert", CA, "--cert", CERT, "--key", KEY]


def run(*command, sent="", **environment):
    """Both output streams of a command."""
    done = subprocess.run(
        command,
        input=sent,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=60,
        env={**os.environ, **environment},
        check=False,
    )
    return done.stdout, done.stderr


def cli(*arguments, port=PORT, sent="", password=PASSWORD):
    environment = {"REDISCLI_AUTH": password} if password else {}
    return "".join(
        run("redis-cli", "-h", HOST, "-p", str(port), *arguments, sent=sent, **environment)
    )


def logged(text):
    """Waits until the first server has logged this."""
    deadline = time.monotonic() + 10
    while text not in (log := (DIRECTORY / "1.log").read_text()):
        assert time.monotonic() < deadline, f"no {text!r} in {log[-400:]!r}"
        time.sleep(0.02)


def cli_on_every_server():
    for number, (_, port) in enumerate(addresses(), 1):
        same(cli(*WITH_CERTIFICATE, "INCR", "cli", port=port), f"{number}\n")


def cli_mass_insertion():
    sent = "".join(f"SET mass:{number} {number}\r\n" for number in range(2000))
    said = cli(*WITH_CERTIFICATE, "--pipe", sent=sent)
    assert "errors: 0, replies: 2000" in said, said


def cli_is_refused():
    said = cli(*WITH_CERTIFICATE, "GET", "cli", password=None)
    assert said.startswith("NOAUTH"), said
    said = cli("GET", "cli", password=None)
    assert "this port requires TLS" in said, said
    logged("plain text to a TLS port")
    said = cli("--tls", "--cacert", CA, "GET", "cli")
    assert "Error: " in said, said
    logged("no certificate was presented")
    said = cli("--tls", "--cacert", CERT, "GET", "cli")
    assert "certificate verify failed" in said, said
    logged("refused our certificate")


def s_client(version):
    """Without -quiet, s_client would take QUIT for a command of its own."""
    for host, port in addresses():
        said, errors = run(
            *("openssl", "s_client", version, "-quiet", "-verify_return_error", "-verify_ip", host),
            *("-connect", f"{host}:{port}", "-CAfile", CA),
            *("-cert", CERT, "-cert_chain", CERT, "-key", KEY),
            sent=f"AUTH {PASSWORD}\nSET color blue\nGET color\nQUIT\n",
        )
        same(said, "+OK\n+OK\n+blue\n+OK\n", errors)
        assert "unexpected eof" not in errors, errors


def redis_py(protocol):
    value = bytes(range(256)) * 4096
    for host, port in addresses():
        with redis.Redis(
            host,
            port,
            password=PASSWORD,
            protocol=protocol,
            ssl=True,
            ssl_ca_certs=CA,
            ssl_certfile=CERT,
            ssl_keyfile=KEY,
            ssl_check_hostname=True,
            ssl_include_verify_flags=[ssl.VERIFY_X509_STRICT],
        ) as client:
            client.set("big", value)
            assert client.get("big") == value
            pipeline = client.pipeline(transaction=False).delete("n")
            for _ in range(1000):
                pipeline.incr("n")
            same(pipeline.execute()[1:], list(range(1, 1001)))


def main():
    report = Report("secure")
    report.check("redis-cli, with every key format", cli_on_every_server)
    report.check("redis-cli --pipe", cli_mass_insertion)
    report.check("redis-cli without password, TLS, certificate or trust", cli_is_refused)
    report.check("openssl s_client, TLS 1.3", s_client, "-tls1_3")
    report.check("openssl s_client, TLS 1.2", s_client, "-tls1_2")
    report.check("redis-py, RESP2", redis_py, 2)
    report.check("redis-py, RESP3", redis_py, 3)
    report.end()


if __name__ == "__main__":
    main()
