// Addresses and credentials, from arguments or from the variables and profiles that the commands read.

import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { dirname, resolve } from 'node:path';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { type ChannelCredentials, type ChannelOptions, credentials, Metadata } from '@grpc/grpc-js';

export interface ConnectOptions {
  /** A file of settings, as `--profile` takes it. The other options override it. */
  profile?: string;
  /** Any file or credential below turns it on too. */
  tls?: boolean;
  caFile?: string;
  certificateFile?: string;
  keyFile?: string;
  user?: string;
  password?: string;
  /** A function is asked before each attempt. */
  token?: string | (() => string | Promise<string>);
  tokenFile?: string;
  /** The time limit of a call that has no `timeoutMs`, including its retries. The default is two minutes. */
  retryMs?: number;
}

type Given = ConnectOptions & { address?: string };
export type Settings = ConnectOptions & { addresses: string[]; retryMs: number };

// grpc-js always sends a server name, and recent releases of Node.js refuse to send an IP address as one.
const NAME_FOR_IP_ADDRESSES = 'ip-address.invalid';
const HANDSHAKE_MS = 60_000;

const PROFILE_KEYS = new Map<string, Exclude<keyof Given, 'tls' | 'retryMs'>>([
  ['bootstrap.servers', 'address'],
  ['sasl.username', 'user'],
  ['sasl.password', 'password'],
  ['ssl.ca.location', 'caFile'],
  ['ssl.certificate.location', 'certificateFile'],
  ['ssl.key.location', 'keyFile'],
  ['sasl.oauthbearer.token.location', 'tokenFile'],
]);
/** Settings of Kafka's Java client, each with what replaces it here. */
const JAVA_KEYS = new Map([
  ['ssl.truststore.location', 'ssl.ca.location'],
  ['ssl.keystore.location', 'ssl.certificate.location and ssl.key.location'],
  ['sasl.jaas.config', 'sasl.username and sasl.password'],
]);

/** The environment's credential never goes to an address that the program names. */
export function resolveSettings(address: string | undefined, options: ConnectOptions): Settings {
  const environment = address === undefined ? process.env : {};
  const profile = options.profile ?? environment.WAYMARK_PROFILE;
  const own = Object.entries({ ...options, address: address ?? (environment.WAYMARK_BOOTSTRAP || undefined) });
  const given: Given = profile ? readProfile(profile) : {};
  Object.assign(given, Object.fromEntries(own.filter(([, value]) => value !== undefined)));
  const addresses = (given.address ?? '127.0.0.1:7001').split(',').map((one) => one.trim());
  if (!addresses.every((one) => /^[^/]+:\d+$/.test(one))) {
    throw new TypeError(`"${given.address}" is not an address: write HOST:PORT, or several separated by commas`);
  }
  if (count(given.certificateFile, given.keyFile) === 1) {
    throw new TypeError('a client certificate needs both certificateFile and keyFile');
  }
  if (count(given.user, given.password) === 1) throw new TypeError('a login needs both user and password');
  if (count(given.user, given.token, given.tokenFile) > 1) {
    throw new TypeError('user, token and tokenFile are different credentials: give one of them');
  }
  return { retryMs: 120_000, ...given, addresses };
}

export function usesTls({ tls, caFile, certificateFile, user, token, tokenFile }: Settings): boolean {
  return tls || count(caFile, certificateFile, user, token, tokenFile) > 0;
}

/** Reads the files again, because certificates get renewed. */
export function channelCredentials(settings: Settings, address = ''): ChannelCredentials {
  if (!usesTls(settings)) return credentials.createInsecure();
  const files = [settings.caFile, settings.keyFile, settings.certificateFile];
  const [ca, key, certificate] = files.map((file) => (file === undefined ? null : readFileSync(file)));
  const ip = ipOf(address);
  // The certificate must list the IP address, and not the name that was sent in its place.
  const checks = ip ? { checkServerIdentity: (_: string, peer: PeerCertificate) => checkServerIdentity(ip, peer) } : {};
  return limitHandshakes(credentials.createSsl(ca, key, certificate, checks));
}

/** grpc-js never ends a handshake with a frozen node, even on a closed channel, so the process could not exit. */
function limitHandshakes(secure: ChannelCredentials): ChannelCredentials {
  // The method is internal, so a later release may lack it.
  const createConnector = secure._createSecureConnector?.bind(secure);
  if (!createConnector) return secure;
  secure._createSecureConnector = (...given) => {
    const connector = createConnector(...given);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) => {
      // A call keeps the process alive by itself for as long as it waits.
      socket.unref();
      const timer = setTimeout(() => socket.destroy(), HANDSHAKE_MS).unref();
      return connect(socket).finally(() => clearTimeout(timer));
    };
    return connector;
  };
  return secure;
}

/** Returns the options that belong with `channelCredentials`. */
export function tlsOptions(settings: Settings, address: string): ChannelOptions {
  return usesTls(settings) && ipOf(address) ? { 'grpc.ssl_target_name_override': NAME_FOR_IP_ADDRESSES } : {};
}

function ipOf(address: string): string | undefined {
  const host = address.replace(/^\[|\]?:\d+$/g, '');
  return isIP(host) ? host : undefined;
}

export async function metadata({ user, password, token, tokenFile }: Settings): Promise<Metadata> {
  const headers = new Metadata();
  const login = Buffer.from(`${user}:${password}`).toString('base64');
  if (user !== undefined) headers.set('authorization', `Basic ${login}`);
  if (tokenFile !== undefined) token = readFileSync(tokenFile, 'utf8');
  if (typeof token === 'function') token = await token();
  if (token !== undefined) headers.set('authorization', `Bearer ${token.trim()}`);
  return headers;
}

function count(...values: unknown[]): number {
  return values.filter((value) => value !== undefined).length;
}

function readProfile(path: string): Given {
  const found: Given = {};
  for (const [index, line] of readFileSync(path, 'utf8').split(/\r\n?|\n/).entries()) {
    if (/^\s*([#!]|$)/.test(line)) continue;
    const [, key, value] = /^\s*([^=]*?)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    // No error quotes a line, which may hold a password.
    if (key === undefined || value === undefined) {
      throw new TypeError(`${path}: line ${index + 1} is not KEY=VALUE, such as sasl.username=billing`);
    }
    if (key.startsWith('oidc.')) {
      throw new TypeError(`${path}: only commands log in by oidc.*; set sasl.oauthbearer.token.location instead`);
    }
    const replacement = JAVA_KEYS.get(key);
    if (replacement) process.emitWarning(`${path}: this package ignores ${key}; set ${replacement} instead`);
    if (key === 'security.protocol') found.tls = value.toUpperCase() !== 'PLAINTEXT';
    const name = PROFILE_KEYS.get(key);
    if (name) found[name] = key.endsWith('.location') ? resolve(dirname(path), value) : value;
  }
  return found;
}
