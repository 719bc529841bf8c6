// Where addresses and credentials come from.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect } from 'waymark';
import { channelCredentials, metadata, resolveSettings } from '../src/settings.js';

const folder = mkdtempSync(join(tmpdir(), 'waymark-settings-'));
after(() => rmSync(folder, { recursive: true }));

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

test('the environment holds only without an address', async () => {
  const lines = ['\ufeff# ours', 'bootstrap.servers = a:1, b:2', 'ssl.ca.location=ca.crt', 'linger.ms=5', ''];
  process.env.WAYMARK_PROFILE = write('profile', [...lines, 'sasl.username=ann', 'sasl.password=a=b#c'].join('\r\n'));
  process.env.WAYMARK_BOOTSTRAP = '';
  const settings = resolveSettings(undefined, {});
  assert.deepEqual([settings.addresses, settings.caFile], [['a:1', 'b:2'], join(folder, 'ca.crt')]);
  assert.deepEqual((await metadata(settings)).get('authorization'), ['Basic YW5uOmE9YiNj']);
  process.env.WAYMARK_BOOTSTRAP = 'c:3';
  assert.deepEqual(resolveSettings(undefined, {}).addresses, ['c:3']);
  assert.equal(resolveSettings('d:4', {}).password, undefined);
});

test('a token turns TLS on, and is read for each attempt', async () => {
  const settings = resolveSettings('a:1', { tokenFile: join(folder, 'token') });
  for (const token of ['first', 'second']) {
    write('token', `${token}\n`);
    assert.deepEqual((await metadata(settings)).get('authorization'), [`Bearer ${token}`]);
  }
  const asking = resolveSettings('a:1', { token: () => Promise.resolve('third') });
  assert.deepEqual((await metadata(asking)).get('authorization'), ['Bearer third']);
  assert.ok(channelCredentials(settings)._isSecure());
  assert.ok(!channelCredentials(resolveSettings('a:1', {}))._isSecure());
});

test('a slip names its cure, and quotes no profile', () => {
  assert.throws(() => connect('http://a:1'), /HOST:PORT/);
  assert.throws(() => connect('a:1', { user: 'ann' }), /both user and password/);
  assert.throws(() => connect('a:1', { keyFile: 'tls.key' }), /both certificateFile/);
  assert.throws(() => connect('a:1', { user: 'ann', password: 'a', token: 'b' }), /give one/);
  assert.throws(() => connect('a:1', { profile: write('login', 'oidc.issuer=a') }), /token.location/);
  assert.throws(() => connect('a:1', { profile: write('bad', 'sasl.password: hunter2') }), /^(?!.*hunter2).*line 1/);
});
