// Publish, subscribe, work queues and write atomically, through one address of a Waymark cluster.

export { connect } from './app.js';
export type { App, ReadOptions } from './app.js';
export { OutcomeUnknown, WaymarkError } from './errors.js';
export type { Job, Queue, WorkOptions } from './queue.js';
export type { ByName, Data, Message, NewRecord, Page, Placement, Writable } from './records.js';
export type { ConnectOptions } from './settings.js';
export type { Batch, Delivery, SubscribeOptions, Subscription } from './subscription.js';
