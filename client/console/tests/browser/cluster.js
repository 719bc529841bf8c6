// Runs a cluster of real nodes on loopback, each with a console, and the commands against it.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

export const PROGRAM = resolve(process.env.WAYMARK ?? '../../target/cluster/waymark');
export const PATIENCE_MS = Number(process.env.WAYMARK_PATIENCE_MS ?? 60000);

/** @type {Set<number>} */
const given = new Set();

/** Returns a port below those that outgoing connections get. @returns {Promise<number>} */
export async function freePort() {
  const port = 20000 + Math.floor(Math.random() * 12000);
  const server = createServer().listen(port, '127.0.0.1');
  const isFree = await once(server, 'listening').then(() => true, () => false);
  server.close();
  return isFree && given.size < given.add(port).size ? port : freePort();
}

/** Repeats a check until it no longer throws. @template T @param {() => Promise<T>} check @returns {Promise<T>} */
export async function eventually(check) {
  for (const deadline = Date.now() + PATIENCE_MS; ; await sleep(200)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

export class Cluster {
  folder = mkdtempSync(join(tmpdir(), 'waymark-console-'));
  /** @type {{ client: number, peer: number, kafka: number, console: number }[]} */
  ports = [];
  /** @type {import('node:child_process').ChildProcess[]} The nodes come first. */
  children = [];
  /** @type {NodeJS.ProcessEnv} */
  env = { ...process.env, PATH: `${dirname(PROGRAM)}:${process.env.PATH}` };

  /** @param {{ nodes?: number, racks?: string[], secure?: boolean, shards?: number, consoleHost?: string, bucket?: boolean, variables?: Record<string, string> }} [options] `variables` are settings of the nodes. */
  static async start({ nodes = 1, racks = [], secure = false, shards = 1, consoleHost = '127.0.0.1', bucket = false, variables = {} } = {}) {
    const cluster = new Cluster();
    process.on('exit', () => cluster.stop());
    for (let at = 0; at < nodes; at += 1) {
      cluster.ports.push({ client: await freePort(), peer: await freePort(), kafka: await freePort(), console: await freePort() });
    }
    cluster.env.WAYMARK_BOOTSTRAP = cluster.ports.map(({ client }) => `127.0.0.1:${client}`).join(',');
    if (bucket) mkdirSync(join(cluster.folder, 'bucket'));
    const certs = join(cluster.folder, 'certs');
    if (secure) {
      await cluster.run(['cert', 'init', certs]);
      for (let node = 2; node <= nodes; node += 1) await cluster.run(['cert', 'node', certs, String(node), '--host', '127.0.0.1']);
      cluster.env.WAYMARK_PROFILE = join(certs, 'user-admin/profile.properties');
    }
    const listed = cluster.ports.map(({ client, peer, kafka }, at) =>
      `{ id = ${at + 1}, rack = "${racks[at] ?? ''}", client = "127.0.0.1:${client}", peer = "127.0.0.1:${peer}", kafka = "127.0.0.1:${kafka}" }`);
    cluster.ports.forEach((ports, at) => cluster.#boot(at + 1, `
      node = { id = ${at + 1}, data = "${cluster.folder}/node-${at + 1}" }
      listen = { client = "127.0.0.1:${ports.client}", peer = "127.0.0.1:${ports.peer}", kafka = "127.0.0.1:${ports.kafka}" }
      cluster = { nodes = [${listed}], shards_per_node = ${shards}, settle_time = "1 s" }
      store = { min_free_bytes = "64 MiB", critical_free_bytes = "32 MiB" }
      journal.file_bytes = "32 MiB"
      compaction.interval = "200 ms"
      ${bucket ? `bucket.url = "file://${cluster.folder}/bucket"\nbroker.retention_interval = "200 ms"` : ''}
      metrics.address = "off"
      console.address = "${consoleHost}:${ports.console}"
      ${secure ? `tls.dir = "${certs}/node-${at + 1}"\nauth = { mode = "enforce", super_users = ["User:admin"] }` : ''}`, variables));
    await cluster.run('cluster health --wait 60s');
    return cluster;
  }

  /** @param {number} node @param {string} settings @param {Record<string, string>} variables */
  #boot(node, settings, variables) {
    const [config, log] = ['toml', 'log'].map((ending) => join(this.folder, `node-${node}.${ending}`));
    writeFileSync(config, settings);
    // The node ends with this process. It wants a pipe for that, and Node.js gives a socket.
    const child = spawn('bash', ['-c', 'exec "$@" < <(cat)', '-', PROGRAM, 'node', '--until-stdin-closes', '--config', config], { env: { ...process.env, ...variables }, stdio: ['pipe', 'ignore', openSync(log, 'a')] });
    child.on('exit', (code) => {
      if (code) throw new Error(`node ${node} ended with ${code}: ${readFileSync(log, 'utf8').slice(-2000)}`);
    });
    this.children.push(child);
  }

  /** Returns the address of a node's console. */
  url(node = 1) {
    return `http://127.0.0.1:${this.ports[node - 1].console}/`;
  }

  /** Runs a line in a shell, as somebody who has pasted it. @param {string} line */
  shell(line) {
    return this.#execute('bash', ['-c', line], '');
  }

  /** Runs a command that must succeed, and returns its output. @param {string | string[]} words @param {string | Buffer} [input] */
  run(words, input = '') {
    return this.#execute(PROGRAM, Array.isArray(words) ? words : words.split(' '), input);
  }

  /** @param {string} words */
  async json(words) {
    return JSON.parse(await this.run(`${words} --output json`));
  }

  /** @param {string} program @param {string[]} words @param {string | Buffer} input @returns {Promise<string>} */
  #execute(program, words, input) {
    return new Promise((done, fail) => {
      const options = { env: this.env, cwd: this.folder, maxBuffer: 1 << 28 };
      execFile(program, words, options, (error, output) => (error ? fail(error) : done(output))).stdin?.on('error', () => {}).end(input);
    });
  }

  /** Starts a command that runs until the cluster stops. @param {string} words */
  spawn(words) {
    const child = spawn(PROGRAM, words.split(' '), { env: this.env, stdio: ['pipe', 'pipe', 'ignore'] });
    child.stdin.on('error', () => {});
    this.children.push(child);
    return child;
  }

  /** Starts `waymark console`, and returns the address that it prints. @returns {Promise<string>} */
  async console(options = '') {
    const child = this.spawn(`console --listen 127.0.0.1:0 --output json ${options}`.trim());
    const [line] = await once(createInterface(child.stdout), 'line');
    return JSON.parse(line).console;
  }

  /** @param {number} node */
  kill(node) {
    this.children[node - 1].kill('SIGKILL');
  }

  stop() {
    this.children.forEach((child) => child.kill('SIGKILL'));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
