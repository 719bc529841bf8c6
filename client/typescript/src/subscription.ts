// A member of a consumer group, which acknowledges records or consumes them in atomic writes.

import type { Connection } from './connection.js';
import { hasCode, OutcomeUnknown, WaymarkError } from './errors.js';
import { AppService, type Delivery as WireDelivery, type TicketRequest } from './generated/waymark/v1/apps_pb.js';
import type { LogRecord } from './generated/waymark/v1/records_pb.js';
import { Member, type MemberOptions } from './member.js';
import { type ByName, decode, encode, entriesOf, type Message, type Writable } from './records.js';
import type { Stream } from './stream.js';

// Leaves room for a batch's output in a request of 4 MiB.
const BATCH_BYTES = 1 << 20;

export interface SubscribeOptions extends MemberOptions {
  /** A name of this instance alone. With it, batches are consumed by `transact`. */
  writer?: string;
  /** A group that has no offset in a topic begins at its end. */
  fromLatest?: boolean;
  /** The most unacknowledged records. By default it follows the program's pace. */
  window?: number;
}

export interface Delivery extends Message {
  /** Says that the record is done, in any order. */
  ack(): void;
}

/** The records that had arrived when the program asked. */
export interface Batch extends ReadonlyArray<Delivery> {
  ack(): void;
  /**
   * Stores the records and consumes this batch, all or none.
   * false: nothing has happened, and the batch's records come again, here or at another member.
   */
  transact(topic: string, records: readonly Writable[]): Promise<boolean>;
  transact(recordsByTopic: ByName<readonly Writable[]>): Promise<boolean>;
}

type TopicRecord = { topic: string; record: LogRecord };
type Source = { stream: Stream; consumed: string[] };

export class Subscription extends Member implements AsyncIterable<Delivery> {
  readonly #writer?: string;
  #ticket = '';
  #abortedTicket = '';
  #replacement?: WaymarkError;
  /** The batch that awaits its transaction. */
  #unconsumed?: Source;
  #isCommitting = false;

  /** @internal */
  constructor(connection: Connection, topics: string[], options: SubscribeOptions) {
    const { group, window, fromLatest, writer } = options;
    const request = { group, topics, window, fromLatest, atomic: writer !== undefined };
    super(connection, { method: AppService.method.subscribe, request }, options.idleMs);
    this.#writer = writer;
  }

  [Symbol.asyncIterator](): AsyncIterator<Delivery> {
    return this.loop(0, (stream, [taken]) => {
      this.#refuseWriter();
      return this.#delivery(stream, taken!);
    });
  }

  batches(): AsyncIterable<Batch> {
    return this.loop(BATCH_BYTES, (stream, taken) => {
      const source = { stream, consumed: taken.map(({ ackId }) => ackId) };
      if (this.#writer !== undefined) this.#unconsumed = source;
      const deliveries = taken.map((delivery) => this.#delivery(stream, delivery));
      const ack = () => deliveries.forEach((delivery) => delivery.ack());
      const transact = async (target: string | ByName<readonly Writable[]>, records?: readonly Writable[]) => {
        const outputs = typeof target === 'string' ? [[target, records!] as const] : entriesOf(target);
        // A forgotten output must not consume the batch.
        if (outputs.some(([, output]) => !Array.isArray(output)) || (typeof target !== 'string' && records)) {
          throw new TypeError('transact takes a topic and an array of records, which may be empty, or arrays by topic');
        }
        const encoded = outputs.flatMap(([topic, output]) => output.map((one) => ({ topic, record: encode(one) })));
        return this.#transact(source, encoded);
      };
      return Object.assign(deliveries, { ack, transact });
    });
  }

  protected override afterItem(): void {
    if (this.#replacement) throw this.#replacement;
    if (this.#isCommitting || (this.#unconsumed && !this.#unconsumed.stream.end)) {
      throw new TypeError('the last batch is not consumed: await its transact, with no records if it has none');
    }
  }

  protected override async open(): Promise<void> {
    // A new ticket ends the writer's unfinished transaction, so the stream starts at final offsets.
    if (this.#writer !== undefined && !this.#ticket) {
      this.#ticket = (await this.connection.attempt(AppService.method.getTicket, { purpose: this.#purpose() })).ticket;
    }
    await super.open();
  }

  #purpose(): TicketRequest['purpose'] {
    if (this.#abortedTicket) return { case: 'abortedTicket', value: this.#abortedTicket };
    return { case: 'writer', value: this.#writer! };
  }

  #refuseWriter(): void {
    if (this.#writer === undefined) return;
    throw new TypeError('a subscription with a writer commits only by batch.transact: loop over batches()');
  }

  #delivery(stream: Stream, delivery: WireDelivery): Delivery {
    const ack = () => {
      this.#refuseWriter();
      stream.needsOk = true;
      stream.ack(delivery.ackId);
    };
    return { ...decode(delivery), ack };
  }

  async #transact(source: Source, records: TopicRecord[]): Promise<boolean> {
    if (this.#writer === undefined) throw new TypeError('transact needs a subscription with the option `writer`');
    if (this.#replacement) throw this.#replacement;
    if (source !== this.#unconsumed || this.#isCommitting) {
      throw new TypeError('only the latest batch can transact, and only once: put all its records into one call');
    }
    if (source.stream.end) return false;
    this.#isCommitting = true;
    try {
      await this.#commit(records, source.consumed);
    } catch (error) {
      // A new ticket would in turn replace the writer that has replaced this one.
      if (hasCode(error, 'FAILED_PRECONDITION')) this.#replacement = error;
      // After a plain refusal the program may try other records for this batch. Otherwise the offsets decide.
      const isAborted = hasCode(error, 'ABORTED');
      if (isAborted || error instanceof OutcomeUnknown) source.stream.abandon('a transaction has failed');
      if (isAborted) return false;
      throw error;
    } finally {
      this.#isCommitting = false;
    }
    this.#unconsumed = undefined;
    for (const ackId of source.consumed) source.stream.ack(ackId);
    return true;
  }

  async #commit(records: TopicRecord[], consumed: string[]): Promise<void> {
    const { connection } = this;
    const deadline = connection.deadline();
    const ticket = this.#ticket || (await connection.ticket(this.#purpose(), deadline));
    // After any failure the ticket is exchanged. Asking by name would replace a writer that has replaced this one.
    this.#ticket = '';
    this.#abortedTicket = ticket;
    const attempt = () => connection.attempt(AppService.method.transact, { ticket, records, consumed });
    this.#ticket = (await connection.write(attempt, deadline)).ticket;
  }
}
