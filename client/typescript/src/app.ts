// What an application calls: `connect`, and the methods of its result.

import { createTopic, type CreateTopicOptions, type Lag, lag } from './admin.js';
import { Connection } from './connection.js';
import { type CallOptions, checkDuration, within } from './deadline.js';
import { OutcomeUnknown, WaymarkError } from './errors.js';
import { checkedConcurrency, Dispatcher, type Handler, MOST_CONCURRENCY } from './handlers.js';
import type { RunOptions, RunSubscriberOptions, Source } from './handlers.js';
import type { Member } from './member.js';
import { Publisher } from './publisher.js';
import { type Job, Queue, type WorkOptions } from './queue.js';
import { read, type ReadOptions } from './reader.js';
import { encode, type Page, type Placement, type Writable } from './records.js';
import { type ConnectOptions, resolveSettings } from './settings.js';
import { type Delivery, type SubscribeOptions, Subscription } from './subscription.js';

type Topics = string | readonly string[];

// This window lets the handlers pass over a busy key.
const RECORDS_PER_HANDLER = 4;
// How long `close` waits for the record in hand of a loop that has not been stopped.
const LOOP_GRACE_MS = 10_000;

/** Without an address, reads WAYMARK_BOOTSTRAP and WAYMARK_PROFILE. The first call makes the connection. */
export function connect(address?: string, options: ConnectOptions = {}): App {
  return new App(new Connection(resolveSettings(address, options)));
}

/** A cluster, as one application uses it. */
export class App implements AsyncDisposable {
  readonly #connection: Connection;
  readonly #publishers = new Map<string, Publisher>();
  readonly #members = new Set<Member>();

  /** @internal */
  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Stores one record or a list, and resolves when a quorum has them on disk. */
  publish(topic: string, record: Writable, options?: CallOptions): Promise<Placement>;
  publish(topic: string, records: readonly Writable[], options?: CallOptions): Promise<Placement[]>;
  async publish(topic: string, given: Writable | readonly Writable[], options?: CallOptions) {
    const isList = Array.isArray(given);
    const deadline = this.#connection.deadline(options);
    const records = ((isList ? given : [given]) as Writable[]).map(encode);
    let publisher = this.#publishers.get(topic);
    if (!publisher) this.#publishers.set(topic, (publisher = new Publisher(this.#connection, topic)));
    const placements = records.length > 0 ? await publisher.publish(records, deadline) : [];
    return isList ? placements : placements[0]!;
  }

  /**
   * Calls the handler for each record of a consumer group, until SIGTERM, the signal or `close()`.
   * A record is acknowledged when the handler returns, and handed back when it throws. Records with the same key are
   * handled one at a time, in order.
   */
  async runSubscriber(topics: Topics, handler: Handler<Delivery>, options: RunSubscriberOptions): Promise<void> {
    const concurrency = checkedConcurrency(handler, options);
    const minWindow = Math.min(RECORDS_PER_HANDLER * concurrency, MOST_CONCURRENCY);
    const settings = { ...options, writer: undefined };
    await this.#run(new Subscription(this.#connection, [topics].flat(), settings, minWindow), handler, options);
  }

  /**
   * Calls the handler for each job of a share group, until SIGTERM, the signal or `close()`.
   * A job is accepted when the handler returns, and released with the error when it throws.
   */
  async runWorker(topics: Topics, handler: Handler<Job>, options: RunOptions): Promise<void> {
    const concurrency = checkedConcurrency(handler, options);
    const settings = { ...options, window: concurrency };
    await this.#run(new Queue(this.#connection, [topics].flat(), settings), handler, options);
  }

  /** Joins a consumer group. The end of the loop over the result leaves it. */
  async subscribe(topics: Topics, options: SubscribeOptions): Promise<Subscription> {
    return this.#keep(new Subscription(this.#connection, [topics].flat(), options)).join();
  }

  /** Joins a share group. The end of the loop over the result leaves it. */
  async work(topics: Topics, options: WorkOptions): Promise<Queue> {
    return this.#keep(new Queue(this.#connection, [topics].flat(), options)).join();
  }

  /** Reads all partitions without a group. */
  read(topic: string, options: ReadOptions = {}): Promise<Page> {
    return read(this.#connection, topic, options);
  }

  /** Resolves to true once the topic can be used, or to false if it existed and `ifNotExists` is set. */
  createTopic(topic: string, options: CreateTopicOptions = {}): Promise<boolean> {
    return createTopic(this.#connection, topic, options);
  }

  /** Says how far the committed offsets of a consumer group or a share group are behind. */
  lag(group: string, options: CallOptions = {}): Promise<Lag> {
    return lag(this.#connection, group, options);
  }

  /** Leaves all groups once their handlers have ended, waits for the publishes, and closes the connection. */
  async close(options: CallOptions = {}): Promise<void> {
    checkDuration('timeoutMs', options.timeoutMs);
    const end = performance.now() + (options.timeoutMs ?? Infinity);
    // Handlers may publish until they end, so the members go first.
    const results = await Promise.allSettled([...this.#members].map((member) => member.leave(options, LOOP_GRACE_MS)));
    const publishers = [...this.#publishers.values()].filter((publisher) => publisher.isSending);
    const flushed = Promise.all(publishers.map((publisher) => publisher.flush())).then(() => true);
    const limit = { end, signal: options.signal };
    const isFlushed = publishers.length === 0 || (await within(flushed, limit, () => false).catch(() => false));
    const code = options.signal?.aborted ? 'CANCELLED' : 'DEADLINE_EXCEEDED';
    if (!isFlushed) for (const one of publishers) one.withdrawAll(new WaymarkError(code, 'the application has closed'));
    this.#connection.close();
    if (!isFlushed) throw new OutcomeUnknown(code, 'some publishes have not ended in time, and may be stored');
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #run<Item>(member: Source<Item>, handler: Handler<Item>, { concurrency = 1 }: RunOptions): Promise<void> {
    return new Dispatcher(this.#keep(member), handler, concurrency).run();
  }

  #keep<Kept extends Member>(member: Kept): Kept {
    this.#members.add(member);
    member.onLeft = () => this.#members.delete(member);
    return member;
  }
}
