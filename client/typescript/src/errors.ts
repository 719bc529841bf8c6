// The package's errors, and which of them are worth another attempt.

import { status } from '@grpc/grpc-js';

export type Code = keyof typeof status;

/** A failure. `code` is the name of its gRPC status, such as "NOT_FOUND". */
export class WaymarkError extends Error {
  constructor(
    readonly code: Code,
    readonly details: string,
  ) {
    super(`${code}: ${details}`);
    this.name = new.target.name;
  }
}

/** A write or a commit may have taken effect. `code` is that of the last attempt. */
export class OutcomeUnknown extends WaymarkError {}

export function fromStatus({ code, details }: { code: status; details: string }): WaymarkError {
  return new WaymarkError(status[code] as Code, details);
}

export function hasCode(error: unknown, ...codes: Code[]): error is WaymarkError {
  return error instanceof WaymarkError && codes.includes(error.code);
}

export function isRetriable(error: unknown): boolean {
  // A proxy that loses its node resets the call, which gRPC reports with one of the last three codes.
  const isReset = hasCode(error, 'INTERNAL') && error.details.includes('RST_STREAM');
  return hasCode(error, 'UNAVAILABLE', 'DEADLINE_EXCEEDED', 'CANCELLED', 'UNKNOWN') || isReset;
}
