// A member of a group, which outlives its streams: it opens the next one when one ends.

import { hostname } from 'node:os';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Connection, FIRST_PAUSE_MS, type Limit, LONGEST_PAUSE_MS } from './connection.js';
import { type CallOptions, Changes, checkDuration, checkSignal, onAbort, onTime } from './deadline.js';
import { hasCode, isRetriable, OutcomeUnknown } from './errors.js';
import type { Hold } from './holds.js';
import { KEEPALIVE_MS, type Opening, Stream } from './stream.js';
import { warn, WARNING_INTERVAL_MS } from './trouble.js';

export interface MemberOptions {
  group: string;
  /** The member stops when no record has come for this long. */
  idleMs?: number;
  /** How long the application may work on one record before it is redelivered. The default is one hour. */
  maxProcessingMs?: number;
  /** Whether to wait until a missing topic is created. By default, a subscriber does and a worker does not. */
  waitForTopics?: boolean;
  /** The time limit for joining the group. The default is `retryMs`. */
  timeoutMs?: number;
  /** Ends the attempt to join. Once the member has joined, it has the effect of `stop()`. */
  signal?: AbortSignal;
}

const MAX_PROCESSING_MS = 3_600_000;
const TOPIC_CHECK_MS = 500;
// After a stop, leaving waits so long for a record that the loop has passed on, or may have forgotten.
const DRAIN_MS = 20_000;
// The node keeps 48 characters of a member's name.
const HOST_CHARACTERS = 40;
// Handlers that never wait give way to the event loop this often, so that acknowledgements go and recalls come.
const TURN_MS = 1;

export abstract class Member implements AsyncDisposable {
  /** @internal */
  readonly changes = new Changes();
  /**
   * There is none only if the member was stopped before it could open one.
   * @internal
   */
  stream?: Stream;
  /** @internal */
  isStopped = false;
  /**
   * Says whether handlers are running or about to.
   * @internal
   */
  hasHandlers = () => false;
  /** @internal */
  onLeft?: () => void;
  readonly #options: MemberOptions;
  readonly #stopping = new AbortController();
  #stopListening?: () => void;
  #hasLoop = false;
  /** The application has asked for a clean stop, so leaving waits for all that it holds. */
  #isDraining = false;
  #isInHurry = false;
  #leaving?: Promise<void>;
  #awaitsTopics: boolean;
  #topicWarningAt = 0;
  #replaces = '';
  #turnAt = 0;

  /** @internal */
  constructor(
    /** @internal */
    protected readonly connection: Connection,
    private readonly opening: Opening & { request: { topics: string[]; fromLatest?: boolean } },
    options: MemberOptions,
  ) {
    checkDuration('maxProcessingMs', options.maxProcessingMs);
    if (options.idleMs !== 0) checkDuration('idleMs', options.idleMs);
    this.#options = { ...options };
    this.#awaitsTopics = options.waitForTopics ?? opening.method.name !== 'Work';
  }

  /** @internal */
  get maxProcessingMs(): number {
    return this.#options.maxProcessingMs ?? MAX_PROCESSING_MS;
  }

  /**
   * Takes no further records, as a handler of SIGTERM should. The loop ends, and the member leaves its group, once the
   * application has finished the records that it holds.
   */
  stop(): void {
    this.#isDraining = true;
    this.#endIntake();
  }

  /**
   * Leaves the group. After `stop()`, it first waits for the records that the application holds.
   * Throws OutcomeUnknown unless the node confirms what the last stream has said.
   */
  close(options: CallOptions = {}): Promise<void> {
    return this.leave(options, 0);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Even without `stop()`, it waits `graceMs` for the record that a loop has in hand. That wait must be short, because
   * the caller may be the body of that loop.
   * @internal
   */
  async leave({ timeoutMs, signal }: CallOptions, graceMs: number): Promise<void> {
    checkDuration('timeoutMs', timeoutMs);
    this.#endIntake();
    // Only the first caller gets the error.
    const left = this.#leaving?.catch(() => {}) ?? (this.#leaving = this.#leave(graceMs));
    const hurry = () => {
      this.#isInHurry = true;
      this.changes.notify();
    };
    const giveUp = () => {
      hurry();
      this.stream?.abandon('the time for leaving the group is over');
    };
    const end = performance.now() + (timeoutMs ?? Infinity);
    // The last part of the time is for the commit.
    const hurryAt = end - Math.min(1000, (timeoutMs ?? 0) / 2);
    const cancels = [onTime(hurryAt, hurry), onTime(end, giveUp), onAbort(signal, giveUp)];
    await left.finally(() => cancels.forEach((cancel) => cancel()));
  }

  /** @internal */
  async join(isAbortAnError = true): Promise<this> {
    const { signal, timeoutMs } = this.#options;
    this.#stopListening = onAbort(signal, () => this.stop());
    try {
      await this.#join(timeoutMs);
      // For handlers, an abort is a request to stop, whenever it comes.
      if (isAbortAnError) checkSignal(signal);
      return this;
    } catch (error) {
      await this.close().catch(() => {});
      throw error;
    }
  }

  /**
   * Waits until `isReady`, and opens new streams meanwhile. Returns false if the member is stopped or idle.
   * @internal
   */
  async awaitRecords(isReady: () => unknown, isIdle = true): Promise<boolean> {
    const idleMs = isIdle ? (this.#options.idleMs ?? Infinity) : Infinity;
    let idleAt = performance.now() + idleMs;
    for (;;) {
      const hasNews = await this.changes.until(() => this.isStopped || this.stream!.end || isReady(), idleAt);
      if (this.isStopped || !hasNews) return false;
      const stream = this.stream!;
      const { end } = stream;
      if (!end || isReady()) return true;
      if (this.#isTopicMissing(end)) {
        if (performance.now() >= idleAt) return false;
        await this.#rejoin(TOPIC_CHECK_MS);
        continue;
      }
      if (end.code !== 'OK' && !isRetriable(end)) throw end;
      const { size } = stream.holds.unsettled;
      if (size > 0) warn(`${size} unfinished records will be redelivered: their stream ended: ${end.message}`);
      if (stream.hasFallenSilent) {
        this.#replaces = stream.memberId;
        this.connection.noteFailure(end, stream.link.address, performance.now() - stream.silenceLimitMs);
      }
      // Only a nack at an older node closes a stream here, and it needs a back-off.
      await this.#rejoin(stream.isClosing ? LONGEST_PAUSE_MS : FIRST_PAUSE_MS);
      idleAt = performance.now() + idleMs;
    }
  }

  /**
   * Returns a promise to await if the event loop is due for a turn.
   * @internal
   */
  dueTurn(now: number): Promise<unknown> | undefined {
    return now < this.#turnAt ? undefined : nextTurn().then(() => (this.#turnAt = performance.now() + TURN_MS));
  }

  /** @internal */
  protected async open(limit: Limit): Promise<void> {
    const { connection, opening } = this;
    const began = performance.now();
    const headers = await connection.metadata(limit);
    if (this.isStopped) return;
    const memberName = `${hostname().slice(0, HOST_CHARACTERS)}-${process.pid}`;
    const options = { memberName, keepaliveMs: KEEPALIVE_MS, acceptsRecalls: true, replaces: this.#replaces };
    const first = { ...opening, request: { ...opening.request, options } };
    const { maxProcessingMs } = this;
    const needsOk = this.stream?.lacksConfirmation ?? false;
    const stream = (this.stream = new Stream(connection.dial(), headers, first, this.changes, maxProcessingMs));
    stream.needsOk = needsOk;
    await this.changes.until(() => stream.hasJoined || stream.end || this.isStopped, limit.end);
    if (stream.hasJoined) return connection.trouble.noteSuccess();
    const end = stream.abandon(`the stream has received nothing for ${((limit.end - began) / 1000).toFixed(1)} s`);
    if (this.isStopped) return;
    connection.noteFailure(end, stream.link.address, began);
    throw end;
  }

  /**
   * Yields what `present` makes of the records that have come, and leaves the group when the loop ends.
   * @internal
   */
  protected async *loop<Item>(mostBytes: number, present: (stream: Stream, taken: Hold[]) => Item) {
    if (this.#hasLoop) throw new TypeError('a subscription or a queue serves one loop: open another for the next');
    this.#hasLoop = true;
    let hasFailed = false;
    let inHand: Hold[] = [];
    try {
      for (;;) {
        const now = performance.now();
        for (const hold of inHand) release(hold, now);
        if (inHand.length > 0) inHand = [];
        const turn = this.dueTurn(now);
        if (turn) await turn;
        const { stream } = this;
        if (!this.isStopped && stream?.holds.hasBuffered) {
          inHand = stream.holds.take(mostBytes, now);
          yield present(stream, inHand);
          this.afterItem?.();
        } else if (!(await this.awaitRecords(() => this.stream?.holds.hasBuffered))) {
          return;
        }
      }
    } catch (error) {
      hasFailed = true;
      this.#isInHurry = true;
      throw error;
    } finally {
      for (const hold of inHand) release(hold, performance.now()).isDropped = true;
      await (hasFailed ? this.close().catch(() => {}) : this.close());
    }
  }

  /**
   * Throws if the loop must not continue.
   * @internal
   */
  protected afterItem?(): void;

  #endIntake(): void {
    this.isStopped = true;
    this.#stopping.abort();
    this.changes.notify();
  }

  async #leave(graceMs: number): Promise<void> {
    const { stream, changes } = this;
    const held = () => (stream && !stream.end ? [...stream.holds.unsettled] : []);
    const holdsNone = (isAwaited: (hold: Hold) => boolean) => () =>
      this.#isInHurry || !(this.hasHandlers() || held().some(isAwaited));
    try {
      if (graceMs > 0) await changes.until(holdsNone((hold) => hold.isAttended), performance.now() + graceMs);
      const began = performance.now();
      // The record in a loop's hand gets no more time, because the caller may be the body of that loop.
      const isDue = (hold: Hold) => performance.now() < Math.max(began, hold.since) + DRAIN_MS;
      const isFinished = holdsNone((hold) => this.#isDraining && !hold.isDropped && isDue(hold));
      while (!(await changes.until(isFinished, performance.now() + LONGEST_PAUSE_MS)));
      const end = await stream?.finish();
      if (end && stream?.lacksConfirmation) {
        const why = `the last acknowledgements are not confirmed, so their records may be redelivered: ${end.details}`;
        throw new OutcomeUnknown(end.code, why);
      }
    } finally {
      this.#stopListening?.();
      this.onLeft?.();
    }
  }

  async #rejoin(pauseMs: number): Promise<void> {
    await this.changes.until(() => this.isStopped, performance.now() + pauseMs);
    await this.#join();
  }

  async #join(timeoutMs?: number): Promise<void> {
    const deadline = this.connection.deadline({ timeoutMs, signal: this.#stopping.signal });
    try {
      await this.connection.retry((limit) => this.open(limit), deadline);
      this.#awaitsTopics = false;
      this.#replaces = '';
    } catch (error) {
      if (this.isStopped) return;
      if (!this.#isTopicMissing(error)) throw error;
      const { request } = this.opening;
      // All records of a topic that is created later are new.
      if (request.fromLatest && request.topics.length === 1) request.fromLatest = false;
      if (performance.now() < this.#topicWarningAt) return;
      this.#topicWarningAt = performance.now() + WARNING_INTERVAL_MS;
      warn(`waiting until the topic is created: ${this.stream!.end!.details}`);
    }
  }

  #isTopicMissing(error: unknown): boolean {
    return this.#awaitsTopics && hasCode(error, 'NOT_FOUND') && error === this.stream?.end;
  }
}

function release(hold: Hold, now: number): Hold {
  hold.isAttended = false;
  hold.attendedAt = now;
  return hold;
}
