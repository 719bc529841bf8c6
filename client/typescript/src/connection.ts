// Makes calls, and repeats them on new connections until they succeed or their time is over.

import { setTimeout as sleep } from 'node:timers/promises';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import type { DescMessage, DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import { Client } from '@grpc/grpc-js';
import { fromStatus, hasCode, isRetriable, OutcomeUnknown, WaymarkError } from './errors.js';
import { AppService, type TicketRequest } from './generated/waymark/v1/apps_pb.js';
import { channelCredentials, metadata, type Settings } from './settings.js';

export const ATTEMPT_MS = 30_000;
export const FIRST_PAUSE_MS = 50;
const LONGEST_PAUSE_MS = 1000;
const CHANNEL_OPTIONS = {
  'grpc.max_receive_message_length': 33 << 20,
  // Otherwise a new channel shares the old one's connection, and a balancer cannot choose another node.
  'grpc.use_local_subchannel_pool': 1,
  // As the commands do, ignore the variables that name a proxy for the web.
  'grpc.enable_http_proxy': 0,
};

export type Method<In extends DescMessage, Out extends DescMessage> = DescMethod & { input: In; output: Out };

/** Returns a method's path, encoder and decoder, as gRPC takes them. */
export function wireOf<In extends DescMessage, Out extends DescMessage>({ name, input, output }: Method<In, Out>) {
  return [
    `/${AppService.typeName}/${name}`,
    (request: MessageInitShape<In>) => Buffer.from(toBinary<In>(input, create<In>(input, request))),
    (answer: Buffer) => fromBinary<Out>(output, answer),
  ] as const;
}

export class Connection {
  readonly #settings: Settings;
  #dials: number;
  #shared?: { client: Client; calls: number };

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#dials = Math.floor(Math.random() * settings.addresses.length);
  }

  /** Returns a client with a connection of its own, to the next address. */
  dial(): Client {
    const { addresses } = this.#settings;
    const address = addresses[this.#dials++ % addresses.length]!;
    return new Client(address, channelCredentials(this.#settings), CHANNEL_OPTIONS);
  }

  metadata() {
    return metadata(this.#settings);
  }

  deadline(): number {
    return performance.now() + this.#settings.retryMs;
  }

  async retry<Result>(attempt: () => Promise<Result>, deadline: number): Promise<Result> {
    for (let pause = FIRST_PAUSE_MS; ; pause = Math.min(2 * pause, LONGEST_PAUSE_MS)) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof WaymarkError && isRetriable(error))) throw error;
        if (performance.now() + pause >= deadline) {
          const advice = 'check the address, TLS and `waymark cluster health`';
          const details = `${error.details} (gave up on ${this.#settings.addresses.join()}: ${advice})`;
          throw new WaymarkError(error.code, details);
        }
      }
      await sleep(pause * (1 - Math.random() / 2));
    }
  }

  async attempt<In extends DescMessage, Out extends DescMessage>(
    method: Method<In, Out>,
    request: MessageInitShape<In>,
    waitMs = 0,
  ): Promise<MessageShape<Out>> {
    const headers = await this.metadata();
    const used = (this.#shared ??= { client: this.dial(), calls: 0 });
    used.calls++;
    try {
      return await new Promise((resolve, reject) => {
        const options = { deadline: Date.now() + ATTEMPT_MS + waitMs };
        used.client.makeUnaryRequest(...wireOf(method), request, headers, options, (error, answer) =>
          error ? reject(fromStatus(error)) : resolve(answer!),
        );
      });
    } catch (error) {
      // A new connection also presents a renewed certificate.
      if ((isRetriable(error) || hasCode(error, 'UNAUTHENTICATED')) && this.#shared === used) this.#shared = undefined;
      throw error;
    } finally {
      if (--used.calls === 0 && this.#shared !== used) used.client.close();
    }
  }

  async ticket(purpose: TicketRequest['purpose'], deadline: number): Promise<string> {
    return (await this.retry(() => this.attempt(AppService.method.getTicket, { purpose }), deadline)).ticket;
  }

  /** Retries a write, and tells `attempt` whether it is a repeat. A later refusal says nothing about the first. */
  async write<Result>(attempt: (isRepeat: boolean) => Promise<Result>, deadline: number): Promise<Result> {
    let isInDoubt = false;
    const noteDoubt = (error: unknown) => {
      isInDoubt ||= isRetriable(error);
      throw error;
    };
    try {
      return await this.retry(() => attempt(isInDoubt).catch(noteDoubt), deadline);
    } catch (error) {
      // ABORTED holds for all attempts.
      if (!isInDoubt || hasCode(error, 'ABORTED')) throw error;
      const { code, details } = error instanceof WaymarkError ? error : new WaymarkError('UNKNOWN', String(error));
      throw new OutcomeUnknown(code, `the records may be stored, so a new write may repeat them: ${details}`);
    }
  }

  close(): void {
    if (this.#shared?.calls === 0) this.#shared.client.close();
    this.#shared = undefined;
  }
}
