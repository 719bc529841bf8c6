// Runs a real OIDC provider on loopback, with HTTPS under a CA of its own. Whoever types a name is that user.

import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';
import { button, field } from './browser.js';
import { PROGRAM, freePort } from './cluster.js';

/** @typedef {import('node:http').IncomingMessage} HttpRequest */
/** @typedef {import('node:http').ServerResponse} HttpResponse */

export const RESOURCE = 'urn:example:waymark';
/** HTTP's Basic needs these characters encoded. */
const SECRET = 'the console: 100% + more';
const DEVICE_GRANT = 'urn:ietf:params:oauth:grant-type:device_code';
const LOGIN_PAGE = '<form method="post"><label>Account<input name="account"></label><button>Continue</button><button name="refuse" value="yes">Refuse</button></form>';
export const MARKUP = '<img src=x onerror=alert(1)>';

/** What a test may change, until `reset`. */
const usual = () => ({ seconds: 600, audience: 'waymark', format: /** @type {'jwt' | 'opaque'} */ ('jwt'), isDown: false, delayMs: 0, secondsBehind: 0 });

export class TestProvider {
  folder = mkdtempSync(join(tmpdir(), 'waymark-provider-'));
  caFile = join(this.folder, 'certs/ca.crt');
  secretFile = join(this.folder, 'client-secret');
  issuer = '';
  /** @type {Map<string, string[]>} The accounts, with their groups. */
  groups = new Map();
  behaviour = usual();
  /** What the provider has seen. */
  counts = { renewals: 0, refusals: 0, revocations: 0, refreshRequests: 0 };
  server = createServer();

  /** @param {string[]} redirects The URLs of the confidential client `console`. */
  static async start(redirects) {
    const own = new TestProvider();
    execFileSync(PROGRAM, ['cert', 'init', join(own.folder, 'certs')], { stdio: 'ignore' });
    writeFileSync(own.secretFile, `${SECRET}\n`);
    const port = await freePort();
    own.issuer = `https://127.0.0.1:${port}`;
    const provider = new Provider(own.issuer, own.#configuration(redirects));
    provider.on('grant.success', (context) => context.oidc.params?.grant_type === 'refresh_token' && (own.counts.renewals += 1));
    provider.on('grant.error', (context) => context.oidc.params?.grant_type === 'refresh_token' && (own.counts.refusals += 1));
    provider.on('grant.revoked', () => (own.counts.revocations += 1));
    provider.use(async (context, next) => {
      await next();
      // Its own pages would load a font from the internet.
      if (typeof context.body === 'string') context.body = context.body.replace(/@import url\(.*?\);/g, '');
      if (context.oidc?.params?.grant_type !== 'refresh_token') return;
      own.counts.refreshRequests += 1;
      await new Promise((done) => setTimeout(done, own.behaviour.delayMs));
    });
    const serve = provider.callback();
    own.server = createServer(own.certificate(), (request, response) => {
      if (own.behaviour.isDown) response.writeHead(502).end(MARKUP);
      else if (request.url?.startsWith('/interaction/')) own.#interact(provider, request, response);
      else serve(request, response);
    });
    await once(own.server.listen(port, '127.0.0.1'), 'listening');
    return own;
  }

  /** Returns a certificate for loopback, with its key. */
  certificate() {
    const [cert, key] = ['crt', 'key'].map((ending) => readFileSync(join(this.folder, `certs/node-1/tls.${ending}`)));
    return { cert, key };
  }

  /** Returns the settings with which nodes take its tokens. */
  variables() {
    return {
      WAYMARK_AUTH_OIDC_ISSUER: this.issuer, WAYMARK_AUTH_OIDC_AUDIENCE: 'waymark', WAYMARK_AUTH_OIDC_JWKS_URL: `${this.issuer}/jwks`,
      WAYMARK_AUTH_OIDC_CA_FILE: this.caFile, WAYMARK_AUTH_OIDC_ROLES_CLAIM: 'groups',
    };
  }

  /** @param {string[]} redirects @returns {import('oidc-provider').Configuration} */
  #configuration(redirects) {
    const grants = ['authorization_code', 'refresh_token'];
    const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
    const hour = 3600;
    return {
      clients: [
        { client_id: 'console', client_secret: SECRET, grant_types: grants, redirect_uris: redirects },
        // A native client may use any port of loopback.
        { client_id: 'public', token_endpoint_auth_method: 'none', application_type: 'native', grant_types: [...grants, DEVICE_GRANT], redirect_uris: ['http://127.0.0.1/'] },
      ],
      jwks: { keys: [key] },
      cookies: { keys: ['only for tests'] },
      pkce: { required: () => true },
      rotateRefreshToken: true,
      clientBasedCORS: () => false,
      ttl: { AccessToken: () => this.behaviour.seconds, DeviceCode: hour, Grant: hour, IdToken: hour, Interaction: hour, RefreshToken: hour, Session: hour },
      findAccount: (_, accountId) => (this.groups.has(accountId) ? { accountId, claims: () => ({ sub: accountId }) } : undefined),
      extraTokenClaims: (_, token) => ({ groups: this.groups.get('accountId' in token ? token.accountId : '') }),
      formats: {
        customizers: {
          jwt: (_context, _token, jwt) => {
            for (const claim of ['iat', 'exp']) jwt.payload[claim] = Number(jwt.payload[claim]) - this.behaviour.secondsBehind;
          },
        },
      },
      features: {
        devInteractions: { enabled: false },
        deviceFlow: { enabled: true },
        revocation: { enabled: true },
        resourceIndicators: {
          enabled: true,
          getResourceServerInfo: () => ({ scope: 'waymark', audience: this.behaviour.audience, accessTokenFormat: this.behaviour.format }),
        },
      },
    };
  }

  /** Asks for the account, and takes its consent as given. @param {Provider} provider @param {HttpRequest} request @param {HttpResponse} response */
  async #interact(provider, request, response) {
    if (request.method === 'GET') return response.writeHead(200, { 'content-type': 'text/html' }).end(LOGIN_PAGE);
    const [form, { params }] = [new URLSearchParams(await text(request)), await provider.interactionDetails(request, response)];
    if (form.has('refuse')) return provider.interactionFinished(request, response, { error: 'access_denied', error_description: MARKUP });
    const accountId = form.get('account') ?? '';
    const grant = new provider.Grant({ accountId, clientId: String(params.client_id) });
    grant.addOIDCScope('openid profile offline_access');
    grant.addResourceScope(RESOURCE, 'waymark');
    return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
  }

  reset() {
    this.behaviour = usual();
    this.counts = { renewals: 0, refusals: 0, revocations: 0, refreshRequests: 0 };
  }

  stop() {
    this.server.close().closeAllConnections();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Fills in the provider's login page. @param {import('./browser.js').Tab} tab @param {string} account */
export async function enterAccount(tab, account) {
  await field(tab, 'Account').fill(account);
  await button(tab, 'Continue').click();
}
