// Real servers, and a real browser to point at them.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

const BINARY = process.env.RAFT_CLUSTER_BINARY;
if (!BINARY) throw new Error('set RAFT_CLUSTER_BINARY, or use tests/external/browser/run');

const WEB = fileURLToPath(new URL('../../../src/dashboard/web', import.meta.url));
const TIMEOUT_MS = 30_000;
const PORT_IN_USE = 6;
const LOCAL = ['localhost', '127.0.0.1', '::1'];

/** Runs the binary to its end. Resolves to `{code, stdout, stderr}`. */
export function run(args) {
  return new Promise((resolve) => {
    execFile(BINARY, args, { maxBuffer: 1 << 28 }, (error, stdout, stderr) => {
      resolve({ code: error ? error.code : 0, stdout, stderr });
    });
  });
}

/** A new directory, which the caller removes. */
export function temporaryDirectory() {
  return fs.mkdtemp(path.join(os.tmpdir(), 'raft-browser-'));
}

/** Resolves to the first truthy result of `condition`. */
export async function waitFor(what, condition) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    const result = await condition();
    if (result) return result;
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await sleep(25);
  }
}

/** Starts a cluster as `run_cluster.sh` does, on free ports. */
export async function startCluster({ size = 3, teaching = false, secure = false } = {}) {
  const directory = await temporaryDirectory();
  const flags = [teaching && '--teaching', secure && '--secure'].filter(Boolean);
  const { dev, base, output } = await startDev(directory, [String(size), ...flags]);
  const data = path.join(directory, 'data', String(size));
  const read = (name) => (secure ? fs.readFile(path.join(data, name), 'utf8') : null);
  const [password, ca] = [(await read('password'))?.trim(), await read('tls/ca.pem')];
  const started = output.matchAll(/server (\d+) .*\(process (\d+)\)/g);
  const processes = new Map([...started].map(([, id, pid]) => [Number(id), Number(pid)]));
  const [restarted, silent] = [[], new Set()];

  /** Resolves to the reply, as netcat would show it. */
  const send = (id, line) => exchange(base + id, ca, password, line);

  return {
    output,
    password,
    send,
    clientPort: (id) => base + id,
    url: (id) => `${secure ? 'https' : 'http'}://localhost:${base + 200 + id}/`,

    /** Waits for a leader among `ids`: by default, the servers that were not killed or stopped. */
    leader(ids = [...processes.keys()].filter((id) => !silent.has(id))) {
      const leads = async (id) => /^\+role[ :=]+leader$/m.test(await send(id, 'STATUS'));
      return waitFor('a leader', async () => {
        const answers = await Promise.all(ids.map((id) => leads(id).catch(() => false)));
        const leaders = ids.filter((_, position) => answers[position]);
        return leaders.length === 1 && leaders[0];
      });
    },

    kill(id, signal = 'SIGKILL') {
      process.kill(processes.get(id), signal);
      if (signal === 'SIGCONT') silent.delete(id);
      else silent.add(id);
    },

    async restart(id) {
      const args = ['serve', '--config', path.join(data, 'cluster.toml'), '--id', String(id)];
      const server = spawn(BINARY, args, { stdio: 'ignore' });
      restarted.push(server);
      processes.set(id, server.pid);
      silent.delete(id);
      await waitFor(`n${id}`, async () => (await send(id, 'PING').catch(() => '')) === '+PONG');
    },

    async stop() {
      for (const pid of processes.values()) killIfRunning(pid);
      dev.kill();
      const running = [dev, ...restarted].filter((it) => (it.exitCode ?? it.signalCode) === null);
      await Promise.all(running.map((it) => once(it, 'exit')));
      await fs.rm(directory, { recursive: true, maxRetries: 5 });
    },
  };
}

function killIfRunning(pid) {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}

/** Tries base ports until one is free. They lie below the ports of outgoing connections. */
async function startDev(directory, args) {
  for (let attempt = 1; ; attempt += 1) {
    const base = 20_000 + 10 * Math.floor(Math.random() * 600);
    const options = { cwd: directory, stdio: ['ignore', 'pipe', 'pipe'] };
    const dev = spawn(path.resolve(BINARY), ['dev', ...args, '--base-port', String(base)], options);
    let output = '';
    for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (text) => (output += text));
    await waitFor('the cluster', () => output.includes('Ctrl-C stops') || dev.exitCode !== null);
    if (dev.exitCode === null) {
      if (!output.includes('HTTP ports are not free')) return { dev, base, output };
      dev.kill();
      await once(dev, 'exit');
    } else if (dev.exitCode !== PORT_IN_USE) {
      throw new Error(`the cluster did not start:\n${output}`);
    }
    if (attempt === 10) throw new Error(`no free ports:\n${output}`);
  }
}

async function exchange(port, ca, password, line) {
  const socket = (ca ? tls : net).connect({ host: '127.0.0.1', port, ca, servername: 'localhost' });
  socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error(`no reply to ${line}`)));
  socket.write(`${password ? `AUTH ${password}\n` : ''}${line}\nQUIT\n`);
  let text = '';
  for await (const chunk of socket.setEncoding('utf8')) text += chunk;
  return text.split(/\r?\n/).slice(password ? 1 : 0, -2).join('\n');
}

/**
 * Opens a page in a browser of its own. `errors` collects the console's errors, uncaught
 * exceptions, dialogs, and requests to anything but this machine, which are also blocked.
 */
export async function openPage(url, { width = 1366, height = 768, dark = false } = {}) {
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: [`--host-resolver-rules=MAP * ~NOTFOUND${LOCAL.map((it) => `, EXCLUDE ${it}`).join('')}`],
  });
  const page = await browser.newPage({
    viewport: { width, height },
    colorScheme: dark ? 'dark' : 'light',
    ignoreHTTPSErrors: true, // the cluster has its own CA
  });
  page.setDefaultTimeout(TIMEOUT_MS);
  const errors = [];
  page.on('console', (message) => {
    if (message.type() === 'error') errors.push(`${message.text()} (${message.location().url})`);
  });
  page.on('pageerror', (error) => errors.push(error.stack));
  page.on('dialog', (dialog) => {
    errors.push(`a dialog opened: ${dialog.message()}`);
    return dialog.dismiss();
  });
  page.on('request', (request) => {
    const host = new URL(request.url()).hostname.replace(/[[\]]/g, '');
    if (host && !LOCAL.includes(host)) errors.push(`an outside request: ${request.url()}`);
  });
  if (process.env.RAFT_DASHBOARD_FROM_DISK) await serveFromDisk(page);
  await page.goto(url);
  return { page, errors, close: () => browser.close() };
}

/** For work on the page without a rebuild. The server's header fields still apply. */
async function serveFromDisk(page) {
  // Chromium does not count such a page as local, and would keep it from the other servers.
  await page.context().grantPermissions(['local-network-access']);
  const isFile = ({ protocol, pathname }) =>
    protocol !== 'file:' && (pathname === '/' || pathname.startsWith('/assets/'));
  await page.route(isFile, async (route) => {
    const { pathname } = new URL(route.request().url());
    if (pathname !== '/') return route.fulfill({ path: path.join(WEB, pathname.slice(8)) });
    const policy = (await route.fetch()).headers()['content-security-policy'];
    const headers = policy ? { 'content-security-policy': policy } : {};
    return route.fulfill({ path: path.join(WEB, 'index.html'), headers });
  });
}
