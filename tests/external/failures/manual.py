"""Takes the clients' settings and their time limits from the manual.

The manual prints its code for Sentinel mode, and describes the other modes in words. The
adapters make those changes.
"""

import re
from pathlib import Path

from paths import RECIPES, ROOT

PASSWORD = "only-for-this-test"
REDIS_PY_TLS = {"ssl": True, "ssl_ca_certs": "tls/ca.pem", "password": PASSWORD}


def page(name):
    return (ROOT / f"src/docs/use/{name}.md").read_text()


def block(name, words):
    """The page's only code block with these words."""
    [code] = [it for it in page(name).split("```")[1::2] if words in it]
    return code.partition("\n")[2]


def span(name, words):
    """The page's only piece of inline code with these words."""
    [code] = [it for it in "".join(page(name).split("```")[::2]).split("`")[1::2] if words in it]
    return code


def pause_s_max(row, failure):
    """From the table in "Redis clients"."""
    [line] = [it for it in page("clients").splitlines() if it.startswith(f"| {row}")]
    killed, other, outage = map(int, re.findall(r"(\d+) s \|", line))
    if failure == "majority-down":
        return outage
    return killed if failure.endswith("killed") else other


def write_settings(mode):
    """Writes the files that the programs load."""
    servers, ioredis, node_redis = block("clients", "createSentinel").split("\n\n")
    files = {
        "connect.py": block("clients", "redis.Sentinel") + span("coordination", "r = sentinel"),
        "ioredis.js": f"{servers}\n{ioredis}\nreturn ioredis;",
        "node-redis.js": f"{servers}\n{node_redis}\nreturn nodeRedis;",
        "celeryconfig.py": block("applications", "task_acks_late"),
        "bullmq.js": block("applications", "new Worker(") + "return connection;",
        "sidekiq_settings.rb": block("applications", "Sidekiq.configure_server"),
    }
    if mode in ADAPTERS:
        ADAPTERS[mode](files)
    for name, text in files.items():
        Path(name).write_text(text)


def edit(files, name, pattern, replacement):
    files[name], count = re.subn(pattern, replacement, files[name])
    assert count, f"the manual's code for {name} no longer has {pattern}"


def adapt_to_proxy(files):
    files["haproxy.cfg"] = (RECIPES / "haproxy.cfg").read_text()
    edit(files, "haproxy.cfg", r"10\.0\.0\.\d+", "127.0.0.1")
    edit(files, "connect.py", r'sentinel.master_for\("mymaster"', 'redis.Redis("127.0.0.1"')
    files["ioredis.js"] = "return new (require('ioredis'))().on('error', console.error);"
    files["node-redis.js"] = (
        "return require('redis').createClient().on('error', console.error).connect();"
    )
    files["celeryconfig.py"] += 'broker_url = result_backend = "redis://127.0.0.1"\n'
    edit(files, "bullmq.js", "sentinels: .*", "host: '127.0.0.1',")
    edit(files, "sidekiq_settings.rb", "url: .*:master", 'url: "redis://127.0.0.1"')


def adapt_to_tls(files):
    edit(files, "connect.py", r'sentinel_kwargs=\{|"mymaster", ', rf"\g<0>**{REDIS_PY_TLS}, ")
    files["celeryconfig.py"] += block("applications", "broker_use_ssl")
    edit(files, "celeryconfig.py", r"\{it\}:7301", "{it}")
    edit(files, "celeryconfig.py", r'"host(\d)"', r'"127.0.0.1:730\1"')

    ca, password = "ca: require('fs').readFileSync('tls/ca.pem')", f"password: '{PASSWORD}'"
    options = f"tls: {{ {ca} }}, sentinelTLS: {{ {ca} }}, enableTLSForSentinelMode: true, "
    options += f"{password}, sentinelPassword: '{PASSWORD}',"
    for name in ["ioredis.js", "bullmq.js"]:
        edit(files, name, "'mymaster',", rf"\g<0> {options}")
    edit(files, "node-redis.js", "'mymaster',", r"\g<0> nodeClientOptions: { socket: {} },")
    edit(files, "node-redis.js", r"socket: \{", rf"{password}, \g<0> tls: true, {ca},")


def adapt_to_client_ports(files):
    for name in ["connect.py", "ioredis.js", "node-redis.js"]:
        edit(files, name, r"730(\d)", r"700\1")


def adapt_to_cluster(files):
    nodes = '[redis.cluster.ClusterNode("127.0.0.1", it) for it in [7001, 7002, 7003]]'
    files["connect.py"] = f"import redis\nclient = redis.RedisCluster(startup_nodes={nodes})"
    nodes = "[7001, 7002, 7003].map((port) => ({ host: '127.0.0.1', port }))"
    files["ioredis.js"] = f"return new (require('ioredis').Cluster)({nodes});"
    files["node-redis.js"] = f"""return require('redis').createCluster({{
        rootNodes: {nodes}.map((socket) => ({{ socket }})),
        {span("clients", "topologyRefresh")}, {span("clients", "disableOfflineQueue")},
    }}).on('error', console.error).connect();"""


def adapt_to_defaults(files):
    files["ioredis-detector.js"] = files["ioredis.js"]
    addresses = [("127.0.0.1", port) for port in [7301, 7302, 7303]]
    files["connect.py"] = (
        f'import redis\nclient = redis.Sentinel({addresses}).master_for("mymaster")'
    )
    servers = "[7301, 7302, 7303].map((port) => ({ host: '127.0.0.1', port }))"
    files["ioredis.js"] = f"""return new (require('ioredis'))({{
        name: 'mymaster', sentinels: {servers},
    }}).on('error', console.error);"""
    files["node-redis.js"] = f"""const client = require('redis').createSentinel({{
        name: 'mymaster', sentinelRootNodes: {servers},
    }}).on('error', console.error);
    await client.connect();
    return client;"""


ADAPTERS = {
    "planned": adapt_to_defaults,
    "proxy": adapt_to_proxy,
    "tls": adapt_to_tls,
    "client-ports": adapt_to_client_ports,
    "cluster": adapt_to_cluster,
}
