// Says early why calls keep failing, because their retries would otherwise look like an application that hangs.

import { WaymarkError } from './errors.js';

export const WARNING_INTERVAL_MS = 30_000;
export const NO_RESPONSE = 'it does not respond, so it may be frozen or behind a firewall';
// An election is over by then.
const FIRST_WARNING_MS = 3000;
// The first pattern that occurs in gRPC's message gives the cause.
const CAUSES: [RegExp, string][] = [
  [/ECONNREFUSED/, 'nothing listens there, so check that a node is running and that this is its client port'],
  [/name resolution failed/i, 'the host name is unknown'],
  [/altnames/i, "the node's certificate does not list this host"],
  [/alert certificate revoked/i, "this client's certificate is revoked, so issue a new one"],
  [/alert certificate expired/i, "this client's certificate has expired, so renew it"],
  [/alert unknown ca/i, "the node does not trust the CA of this client's certificate"],
  [/certificate has expired/i, "the node's certificate has expired"],
  [/unable to (verify|get)|self.signed|signature failure/i, "the node's certificate is not trusted, so check caFile"],
  [/deadline exceeded|received nothing|ETIMEDOUT/i, NO_RESPONSE],
];
const REFUSED_HANDSHAKE = /no connection established/i;

export function warn(message: string, detail?: string): void {
  // A node's message may quote a name that a user has chosen.
  const printable = message.replace(/[\p{Cc}\p{Cf}]/gu, (letter) => `\\u{${letter.codePointAt(0)!.toString(16)}}`);
  process.emitWarning(printable, { type: 'WaymarkWarning', detail });
}

function likelyCause({ details }: WaymarkError, usesTls: boolean): string {
  const known = CAUSES.find(([pattern]) => pattern.test(details));
  if (known) return known[1];
  if (!REFUSED_HANDSHAKE.test(details)) return 'check `waymark cluster health`';
  const mismatch = usesTls ? 'does not use TLS' : 'requires TLS (set tls or caFile)';
  return `the node probably ${mismatch}, or this is not its client port`;
}

/** The current series of failed attempts of one application. */
export class Trouble {
  /** The last failure, with its address and likely cause. */
  latest?: WaymarkError;
  #warnAt = 0;

  constructor(private readonly usesTls: boolean) {}

  noteSuccess(): void {
    this.latest = undefined;
  }

  noteFailure(error: WaymarkError, address: string, began: number): void {
    if (!this.latest) this.#warnAt = Math.max(this.#warnAt, began + FIRST_WARNING_MS);
    this.latest = new WaymarkError(error.code, `${address}: ${likelyCause(error, this.usesTls)} (${error.details})`);
    if (performance.now() < this.#warnAt) return;
    this.#warnAt = performance.now() + WARNING_INTERVAL_MS;
    warn(`cannot use the cluster at ${this.latest.details.replace(/\s+/g, ' ')}; still trying`);
  }
}
