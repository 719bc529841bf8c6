// What a program calls: `connect`, and the methods of its result.

import { Connection } from './connection.js';
import { AppService } from './generated/waymark/v1/apps_pb.js';
import { Publisher } from './publisher.js';
import { Queue, type WorkOptions } from './queue.js';
import { decode, encode, type Page, type Placement, type Writable } from './records.js';
import { type ConnectOptions, resolveSettings } from './settings.js';
import { type SubscribeOptions, Subscription } from './subscription.js';

export interface ReadOptions {
  /** Of an earlier page. Without one, reading begins at the topic's start. */
  cursor?: string;
  /** Without a cursor: begin at the topic's end. */
  fromLatest?: boolean;
  maxRecords?: number;
  /** How long to wait for a first record. */
  waitMs?: number;
}

/** Without an address, reads WAYMARK_BOOTSTRAP and WAYMARK_PROFILE. The first call makes the connection. */
export function connect(address?: string, options: ConnectOptions = {}): App {
  return new App(new Connection(resolveSettings(address, options)));
}

/** A cluster, as one program uses it. */
export class App implements AsyncDisposable {
  readonly #connection: Connection;
  readonly #publishers = new Map<string, Publisher>();

  /** @internal */
  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Stores one record or a list, and resolves when a quorum has them on disk. */
  publish(topic: string, record: Writable): Promise<Placement>;
  publish(topic: string, records: readonly Writable[]): Promise<Placement[]>;
  async publish(topic: string, given: Writable | readonly Writable[]): Promise<Placement | Placement[]> {
    const isList = Array.isArray(given);
    const records = ((isList ? given : [given]) as Writable[]).map(encode);
    const publisher = this.#publishers.get(topic) ?? new Publisher(this.#connection, topic);
    this.#publishers.set(topic, publisher);
    const placements = records.length > 0 ? await publisher.publish(records) : [];
    return isList ? placements : placements[0]!;
  }

  /** Joins a consumer group. The end of the loop over the result leaves it. */
  subscribe(topics: string | readonly string[], options: SubscribeOptions): Promise<Subscription> {
    return new Subscription(this.#connection, [topics].flat(), options).join();
  }

  /** Joins a share group. The end of the loop over the result leaves it. */
  work(topics: string | readonly string[], options: WorkOptions): Promise<Queue> {
    return new Queue(this.#connection, [topics].flat(), options).join();
  }

  /** Reads all partitions without a group. */
  async read(topic: string, options: ReadOptions = {}): Promise<Page> {
    const waitMs = Math.max(options.waitMs ?? 0, 0);
    const attempt = () => this.#connection.attempt(AppService.method.read, { ...options, topic }, waitMs);
    const { records, cursor } = await this.#connection.retry(attempt, this.#connection.deadline() + waitMs);
    return { records: records.map(decode), cursor };
  }

  /** Waits for the publishes, and closes their connection. Each subscription and queue closes its own. */
  async close(): Promise<void> {
    await Promise.all([...this.#publishers.values()].map((publisher) => publisher.flush()));
    this.#connection.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
