// `waymark login` at a real provider, which takes each refresh token once and revokes a login whose token comes twice.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, beforeEach, test } from 'node:test';
import { button, open, rowsOf } from './browser.js';
import { Cluster, PROGRAM, eventually } from './cluster.js';
import { MARKUP, RESOURCE, TestProvider, enterAccount } from './provider.js';

const provider = await TestProvider.start(['https://localhost/']);
const cluster = await Cluster.start({ secure: true, variables: provider.variables() });
after(() => {
  provider.stop();
  cluster.stop();
});
beforeEach(() => provider.reset());
provider.groups = new Map([['ann', ['sales']], ['eve', ['sales']], ['many', Array.from({ length: 101 }, (_, number) => `g${number}`)]]);
await cluster.run('topic create sales.orders staff');
await cluster.run('acl allow Role:sales read,write --topic sales.*');
await cluster.run('acl allow Role:sales read --group sales.*');

cluster.env.XDG_STATE_HOME = join(cluster.folder, 'state');
cluster.env.WAYMARK_PROFILE = join(cluster.folder, 'company.properties');
writeFileSync(cluster.env.WAYMARK_PROFILE, [
  'security.protocol=SASL_SSL', 'ssl.ca.location=certs/ca.crt', `oidc.issuer=${provider.issuer}`, 'oidc.client.id=public',
  `oidc.ca.location=${provider.caFile}`, `oidc.parameters=resource=${RESOURCE}`,
].join('\n'));

/** Starts a command, and gathers what it prints. @param {string} words */
function start(words) {
  const child = spawn(PROGRAM, words.split(' '), { env: cluster.env });
  cluster.children.push(child);
  const command = { child, output: '', notes: '', exit: once(child, 'close').then(([code]) => code) };
  child.stdout.on('data', (bytes) => (command.output += bytes));
  child.stderr.on('data', (bytes) => (command.notes += bytes));
  return command;
}

/** Runs `waymark login` to its end. @param {Maybe<string>} account Nobody's refuses. */
async function attempt(account) {
  const command = start('login --output json');
  const url = await eventually(async () => /Open (\S+)/.exec(command.notes)?.[1] ?? assert.fail(command.notes));
  const tab = await open(url, { ignoreHTTPSErrors: true });
  await button(tab, 'Continue').click();
  await (account ? enterAccount(tab, account) : button(tab, 'Refuse').click());
  await command.exit;
  return command;
}

/** Returns the file of the login. @param {string} account @returns {Promise<string>} */
async function logIn(account) {
  const { exit, output, notes } = await attempt(account);
  assert.equal(await exit, 0, notes);
  assert.equal(JSON.parse(output).principal, `User:${account}`);
  return JSON.parse(output).file;
}

/** Lets the token in a file look old, so that no test waits for that. @param {string} file @param {'renew_at_ms' | 'expires_at_ms'} moment */
function pass(file, moment) {
  const stored = JSON.parse(readFileSync(file, 'utf8'));
  writeFileSync(file, JSON.stringify({ ...stored, tokens: { ...stored.tokens, [moment]: 0 } }));
}

test('commands and their console use a login until logout, and only its owner reads the file', async () => {
  await assert.rejects(cluster.run('topic list'), /not logged in; sign in with: waymark login/);
  const file = await logIn('ann');
  assert.equal(statSync(file).mode & 0o777, 0o600);
  assert.deepEqual((await cluster.run('topic list')).match(/sales\.orders|staff/g), ['sales.orders']);
  const tab = await open(await cluster.console());
  await tab.getByRole('link', { name: 'Topics', exact: true }).click();
  assert.deepEqual((await rowsOf(tab, 'Topics')).map((row) => row[0]), ['sales.orders']);
  assert.equal(await cluster.run('logout'), 'logged out\n');
  assert.deepEqual([existsSync(file), provider.counts.revocations], [false, 1]);
  assert.equal(await cluster.run('logout'), 'not logged in\n');
});

test('commands at once renew once, and one that is stopped keeps the rotated token', async () => {
  const file = await logIn('eve');
  provider.behaviour.delayMs = 1500;
  pass(file, 'renew_at_ms');
  await Promise.all([1, 2, 3, 4].map(() => cluster.run('topic list')));
  assert.equal(provider.counts.renewals, 1);

  pass(file, 'renew_at_ms');
  const stopped = start('topic list');
  await eventually(async () => assert.equal(provider.counts.refreshRequests, 2));
  stopped.child.kill('SIGINT');
  await stopped.exit;
  pass(file, 'renew_at_ms');
  await cluster.run('topic list');
  assert.deepEqual([provider.counts.renewals, provider.counts.refusals], [3, 0]);

  provider.behaviour.isDown = true;
  pass(file, 'renew_at_ms');
  await cluster.run('topic list');
  pass(file, 'expires_at_ms');
  await assert.rejects(cluster.run('topic list'), /token has expired, and the provider at .* is unavailable/);
  provider.reset();
  provider.groups.delete('eve');
  await assert.rejects(cluster.run('topic list'), /login has ended, because .*invalid_grant.*waymark login/);
});

test('a producer and a consumer outlast their tokens', async () => {
  provider.behaviour.seconds = 15;
  await logIn('ann');
  const [producer, consumer] = [start('produce sales.orders'), start('consume sales.orders --group sales.readers')];
  /** @param {string} line */
  const arrives = (line) => {
    producer.child.stdin.write(`${line}\n`);
    return eventually(async () => assert.ok(consumer.output.includes(line), producer.notes + consumer.notes));
  };
  await arrives('with the first token');
  await eventually(async () => assert.ok(provider.counts.renewals >= 2));
  await arrives('with a later token');
  producer.child.stdin.end();
  consumer.child.kill('SIGINT');
  assert.deepEqual([await producer.exit, provider.counts.refusals], [0, 0]);
  await consumer.exit;
  await cluster.run('logout');
});

test('a refused login names its cause, and keeps nothing', async () => {
  const [many, refused] = await Promise.all([attempt('many'), attempt(null)]);
  assert.match(many.notes, /its claim groups has 101 roles/);
  assert.ok(refused.notes.includes(`access_denied ("${MARKUP}")`), refused.notes);
  assert.deepEqual([await many.exit, await refused.exit], [1, 1]);
  await assert.rejects(cluster.run('topic list'), /not logged in/);
});
