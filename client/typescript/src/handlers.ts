// Calls one function for the records of a member, several at a time, and one at a time for each key.

import { inspect } from 'node:util';
import { WaymarkError } from './errors.js';
import type { Hold } from './holds.js';
import type { Member, MemberOptions } from './member.js';
import type { Stream } from './stream.js';
import { warn } from './trouble.js';

/** The record is done when the handler returns or its promise resolves, and has failed when it throws or rejects. */
export type Handler<Item> = (item: Item) => unknown;

export interface RunOptions extends MemberOptions {
  /** How many calls of the handler may run at a time, up to 1,000. The default is one. */
  concurrency?: number;
}

export interface RunSubscriberOptions extends RunOptions {
  /** A group that has no offset in a topic begins at its end. */
  fromLatest?: boolean;
}

/** @internal */
export interface Source<Item> extends Member {
  item(stream: Stream, hold: Hold): Item;
  /** Gives the record its outcome, unless the handler has given it one. */
  conclude(stream: Stream, hold: Hold, failure?: { error: unknown }): void;
}

// The most that the window of a stream can be.
export const MOST_CONCURRENCY = 1000;
const HANG_CHECK_MS = 1000;
const running = new Set<Member>();

/** Checks the arguments of `runSubscriber` or `runWorker`, and returns how many handlers may run at a time. */
export function checkedConcurrency(handler: unknown, options: RunOptions | undefined): number {
  if (typeof handler !== 'function') throw new TypeError('the second argument must be the handler, a function');
  if (!options) throw new TypeError("the third argument must be the options, such as { group: 'billing' }");
  const { concurrency = 1 } = options;
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > MOST_CONCURRENCY) {
    throw new TypeError(`concurrency must be a whole number from 1 to ${MOST_CONCURRENCY}, not ${concurrency}`);
  }
  return concurrency;
}

function stopAll(): void {
  for (const member of running) member.stop();
}

/** @internal */
export class Dispatcher<Item> {
  readonly #busyLanes = new Map<string, Hold>();

  constructor(
    private readonly member: Source<Item>,
    private readonly handler: Handler<Item>,
    private readonly concurrency: number,
  ) {
    member.hasHandlers = () => !this.#hung() && (this.#busyLanes.size > 0 || this.#canStart());
  }

  /** Joins, and resolves once the member has stopped, its handlers have ended, and it has left its group. */
  async run(): Promise<void> {
    const { member } = this;
    if (running.add(member).size === 1) process.on('SIGTERM', stopAll);
    try {
      try {
        await member.join(false);
        await this.#serve();
      } catch (error) {
        // This error matters more than one of leaving.
        await this.#drain().catch(() => {});
        throw error;
      }
      await this.#drain();
    } finally {
      running.delete(member);
      if (running.size === 0) process.off('SIGTERM', stopAll);
    }
  }

  async #serve(): Promise<void> {
    const { member } = this;
    while (!member.isStopped && !this.#hung()) {
      await this.#startAll();
      // Time in which handlers run does not count as idle.
      const isIdle = this.#busyLanes.size === 0;
      const hasNews = () => this.#canStart() || (!isIdle && this.#busyLanes.size === 0) || this.#hung();
      if (!(await member.awaitRecords(hasNews, isIdle))) return;
    }
  }

  async #drain(): Promise<void> {
    const { member } = this;
    member.stop();
    while (member.hasHandlers()) {
      await this.#startAll();
      const checkAt = performance.now() + HANG_CHECK_MS;
      await member.changes.until(() => this.#canStart() || this.#busyLanes.size === 0, checkAt);
    }
    const hung = this.#hung();
    if (!hung) return member.close();
    // To join again would take the record away from members that can still handle it.
    await member.close().catch(() => {});
    const why = `the handler of ${hung.name} has run for longer than maxProcessingMs`;
    throw new WaymarkError('DEADLINE_EXCEEDED', `${why}, so this member has left its group`);
  }

  #hung(): Hold | undefined {
    const before = performance.now() - this.member.maxProcessingMs;
    for (const hold of this.#busyLanes.values()) if (hold.since < before) return hold;
    return undefined;
  }

  /** After a stop, only those records are started that the group would otherwise have to repeat. */
  readonly #isFree = (hold: Hold): boolean => {
    const { isStopped, stream } = this.member;
    return (!isStopped || stream!.holds.isOvertaken(hold)) && !this.#busyLanes.has(hold.lane);
  };

  #canStart(): boolean {
    return this.#busyLanes.size < this.concurrency && !!this.member.stream?.holds.has(this.#isFree);
  }

  async #startAll(): Promise<void> {
    while (this.#busyLanes.size < this.concurrency) {
      const now = performance.now();
      const turn = this.member.dueTurn(now);
      if (turn) await turn;
      const { stream } = this.member;
      const hold = stream?.holds.takeFirst(this.#isFree, now);
      if (!stream || !hold) return;
      void this.#handle(stream, hold);
    }
  }

  async #handle(stream: Stream, hold: Hold): Promise<void> {
    const { member, handler } = this;
    let failure: { error: unknown } | undefined;
    this.#busyLanes.set(hold.lane, hold);
    try {
      await handler(member.item(stream, hold));
    } catch (error) {
      failure = { error };
      warn(`the handler has failed on ${hold.name}, which is handed back`, inspect(error));
    }
    member.conclude(stream, hold, failure);
    this.#busyLanes.delete(hold.lane);
    member.changes.notify();
  }
}
