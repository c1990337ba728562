// The package's interface. README.md has examples.

/// <reference lib="es2018.asynciterable" />

/**
 * Nodes or a load balancer, as HOST:PORT, URLs or unix:PATH. All addresses of a host name are used.
 * An entry cell:ID pins the cell. A client with a certificate ignores sockets, unless it has no
 * other endpoint.
 */
export type Endpoints = string | readonly string[];

/** Receives warnings. For example `console`, or a pino or winston logger. */
export type Logger = { warn(message: string): unknown } | ((message: string) => unknown);

/** Omitted fields default to environment variables. An unknown field causes a warning. */
export interface Config {
  /** The default is HOLDFAST_ENDPOINTS. */
  endpoints?: Endpoints;
  /** Another name for `endpoints`. */
  endpoint?: Endpoints;
  /**
   * The CA certificate, as PEM or a PEM file's path. A changed file is reloaded. The default is
   * HOLDFAST_CACERT. With `ca` or `cert`, HOST:PORT means HTTPS.
   */
  ca?: string | Uint8Array;
  /** Another name for `ca`. */
  cacert?: string | Uint8Array;
  /** The client's certificate, in the same forms as `ca`. The default is HOLDFAST_CERT. */
  cert?: string | Uint8Array;
  /** The client's private key, in the same forms as `ca`. The default is HOLDFAST_KEY. */
  key?: string | Uint8Array;
  /**
   * Receives warnings, for example about overdue renewals and lost locks. The default is `console`.
   */
  logger?: Logger;
}

export interface LockOptions {
  /** How long the lock outlives a crashed holder: 500 ms to 24 h, by default 10 s. */
  ttlMs?: number;
  /** Cancels the wait, which rejects with the signal's reason. It doesn't affect a grant. */
  signal?: AbortSignal;
  /** After this time `tryLock` resolves to null, and `lock` rejects with the code `timeout`. */
  timeoutMs?: number;
  /** Acquires all the locks in shared mode, which admits other shared holders. */
  shared?: boolean;
  /** Additional locks to acquire in the same request: either all are granted, or none. */
  names?: readonly string[];
  /** Makes the first name a semaphore with this capacity. Other names remain locks. */
  capacity?: number;
  /** How many permits of a semaphore to acquire. The default is one. */
  permits?: number;
  /** The reason for holding the lock, which other clients can see. */
  reason?: string;
  /** Keeps the lock held for this long after the grant, even after a release or crash. */
  minHoldMs?: number;
  /** After this time the lock counts as lost, and the client releases it. 0 means no limit. */
  maxHoldMs?: number;
}

/** An election has one name and one leader, so the other options of a lock are rejected. */
export type CampaignOptions =
  Pick<LockOptions, "ttlMs" | "signal" | "timeoutMs" | "reason" | "minHoldMs" | "maxHoldMs">;

export interface ReadOptions {
  /** Cancels the call, which then rejects with the signal's reason. */
  signal?: AbortSignal;
}

/** The process that holds a lock. The cell verifies only `name`. */
export interface Owner {
  readonly host: string;
  readonly pid: number;
  readonly program: string;
  readonly user: string;
  /** The identity authenticated by a certificate or a unix socket, or "". */
  readonly name: string;
}

export interface Holder {
  readonly token: bigint;
  readonly owner: Owner;
  readonly reason: string;
}

export interface LockInfo {
  /** Empty if nobody holds the lock. */
  readonly holders: readonly Holder[];
  /** The number of waiters. */
  readonly waiters: number;
}

/** The leader of an election. */
export interface Leader {
  /** The value that it has published, decoded as UTF-8. Invalid bytes become U+FFFD. */
  readonly value: string;
  /** The exact bytes of the value, since other clients can publish binary values. */
  readonly valueBytes: Uint8Array;
  /** The fencing token of its grant, which is greater in each later term. */
  readonly token: bigint;
  readonly owner: Owner;
}

/**
 * The states of an election: its leader, or null while it has none. It can be iterated once.
 * `await using` stops it.
 */
export interface Observer extends AsyncIterable<Leader | null>, Disposal {
  /** Waits for the next state, and keeps the process alive meanwhile. */
  next(): Promise<IteratorResult<Leader | null, void>>;
  /** Stops observing, as `break` does. A pending `next()` resolves as done. */
  return(): Promise<IteratorResult<Leader | null, void>>;
  [Symbol.asyncIterator](): Observer;
}

/** `AsyncDisposable` in a project whose types declare `Symbol.asyncDispose`, and else nothing. */
type Disposal = SymbolConstructor extends { readonly asyncDispose: infer Key }
  ? { [key in Key & symbol]: () => Promise<void> } : {};

/**
 * A held lock, or several that were acquired together. `await using` releases it, and throws
 * `leaseLost` if the lock was lost, unless the program has already called `release()`.
 */
export interface Grant extends Disposal {
  /** The first lock's fencing token. Send it with every write that the lock guards. */
  readonly token: bigint;
  /** The fencing token of each lock, by name. */
  readonly tokens: ReadonlyMap<string, bigint>;
  /** The numbers of the semaphore permits that this grant holds, from 0. */
  readonly permitNumbers: readonly number[];
  /** True while the lock is certainly held. It sends no request. Once false, it stays false. */
  readonly held: boolean;
  /** Aborts when the lock is lost or released, with the code `leaseLost` or `released`. */
  readonly signal: AbortSignal;
  /**
   * Releases the lock. Rejects with `leaseLost` if it was already lost. If the cell doesn't respond
   * within 10 s, it rejects with `unavailable`, and the client keeps retrying. Later calls report
   * the same result.
   */
  release(): Promise<void>;
}

/**
 * Acquires locks from one cell. Create one and share it. Each grant has its own session, so two
 * tasks exclude each other just as two machines do. `await using` closes it.
 */
export interface Client extends Disposal {
  /** Waits for the lock. Rejects with `unavailable` if it can't open a session for 30 s. */
  lock(name: string, options?: LockOptions): Promise<Grant>;
  /** Resolves to null if the lock is held. With `timeoutMs`, it first waits for that long. */
  tryLock(name: string, options?: LockOptions): Promise<Grant | null>;
  /**
   * Runs `work` under the lock, and keeps the process alive meanwhile. Rejects if the lock was lost
   * before `work` ended.
   */
  withLock<T>(name: string, work: (grant: Grant) => T | PromiseLike<T>): Promise<T>;
  withLock<T>(
    name: string, options: LockOptions, work: (grant: Grant) => T | PromiseLike<T>): Promise<T>;
  /** Reads the holders and waiters. Rejects with `unavailable` after 30 s without a response. */
  describe(name: string, options?: ReadOptions): Promise<LockInfo>;
  /**
   * Waits until elected, as `lock` waits, and publishes `value`. Releasing the grant resigns, and
   * its signal aborts when the leadership is lost. Rejects with `unavailable` if for 30 s only a
   * restored copy of the client's cell responds.
   */
  campaign(name: string, value: string, options?: CampaignOptions): Promise<Grant>;
  /** Reads the leader, or null. Rejects with `unavailable` after 30 s without a response. */
  leader(name: string, options?: ReadOptions): Promise<Leader | null>;
  /**
   * Yields the current state, and then each change of the token or the value. It may skip a
   * short-lived state, but never yields an older term after a newer one. It retries through
   * outages, and throws if the signal aborts, the client is closed or the cell rejects the read.
   * After 30 s without a response, it logs one warning, and throws `unavailable` if other cells
   * have responded instead, as after a restore.
   */
  observe(name: string, options?: ReadOptions): Observer;
  /**
   * First cancels all campaigns, shuts down `lead` and `register`, and waits up to 10 s for them,
   * during which other calls still work. If their work is still running then, as it is if it awaits
   * this call, its lease is left to expire.
   *
   * Then cancels all waits and observers, and releases all other locks. It waits up to 10 s for the
   * cell. Any sessions that are still open then expire.
   */
  close(): Promise<void>;
}

/**
 * Validates the configuration and returns a client. It sends no request. Renewals and other
 * background work run in the AsyncLocalStorage context of this call.
 */
export function connect(config?: Config | Endpoints): Client;

/**
 * Campaigns, runs `work` while this caller leads, and resigns once `work` has settled. After a loss
 * or an outage it campaigns again, so `work` can run more than once. It resolves when `work` has
 * returned without a loss, and after a shutdown. Until then it keeps the process alive.
 *
 * To shut down, abort `options.signal`. A shutdown or a loss aborts the signal that `work`
 * receives. Closing the client shuts `lead` down too, which then rejects with `closed`.
 *
 * If `work` throws and the cell confirms the resignation, `lead` rejects with that error. Without
 * the confirmation, the error is logged and counts as a loss. So does `unavailable`, or the
 * `AbortSignal.timeout()` of one of this package's requests, except during a shutdown. Throwing an
 * AbortError or the reason of the aborted signal is not a failure. `lead` also rejects with any
 * error of `campaign`, but with `unavailable` only if the cell was restored, so that the program
 * can restart.
 *
 * It logs a warning if it ends for any reason other than a shutdown or a closed client, and if
 * `work` hasn't settled one TTL after a loss.
 */
export function lead(
  client: Client, name: string, value: string, options: Omit<CampaignOptions, "timeoutMs">,
  work: (grant: Grant, signal: AbortSignal) => unknown): Promise<void>;
export function lead(
  client: Client, name: string, value: string,
  work: (grant: Grant, signal: AbortSignal) => unknown): Promise<void>;

/** A key at one moment. */
export interface KeyValue {
  readonly key: string;
  /** The value, decoded as UTF-8. Invalid bytes become U+FFFD. */
  readonly value: string;
  /** The exact bytes of the value. In an observer's states, each access returns a new copy. */
  readonly valueBytes: Uint8Array;
  /** The revision of the key's last change. It is never 0, and never reused. */
  readonly revision: bigint;
}

/** Changes that the cell applies together, or not at all. It and its records are plain objects. */
export interface Txn {
  /** The revision that each of these keys must have. 0n means that the key must not exist. */
  if?: Record<string, bigint>;
  put?: Record<string, string | Uint8Array>;
  /** Keys that end with the grant, as those of `publish` do. Only `keys(grant)` accepts any. */
  publish?: Record<string, string | Uint8Array>;
  delete?: readonly string[];
}

/**
 * The states of the keys under a prefix. It can be iterated once. `await using` stops it. Each
 * array is the caller's own, but its elements are frozen, because later states share them.
 */
export interface KeysObserver extends AsyncIterable<KeyValue[]>, Disposal {
  /** Waits for the next state, and keeps the process alive meanwhile. */
  next(): Promise<IteratorResult<KeyValue[], void>>;
  /** Stops observing, as `break` does. A pending `next()` resolves as done. */
  return(): Promise<IteratorResult<KeyValue[], void>>;
  [Symbol.asyncIterator](): KeysObserver;
}

/**
 * Reads and writes the cell's keys. `get` and `list` are linearizable, and reject with
 * `unavailable` after 30 s without a response.
 */
export interface Keys {
  /** Resolves to null if the key doesn't exist. */
  get(key: string, options?: ReadOptions): Promise<KeyValue | null>;
  /**
   * Reads the keys whose names begin with `prefix`, as they were at one moment, sorted by the UTF-8
   * bytes of their names. It omits those that the caller may not read. Rejects if no name can have
   * the prefix, or if the caller may read none under it.
   */
  list(prefix: string, options?: ReadOptions): Promise<KeyValue[]>;
  /**
   * Yields what `list` returns, and again after changes. It may skip states, but never shows part
   * of a transaction, goes back or misses the last state. It retries and throws as
   * `Client.observe` does.
   */
  observe(prefix: string, options?: ReadOptions): KeysObserver;
  /** Sets the key, and resolves to its new revision. It fails as `commit` does. */
  put(key: string, value: string | Uint8Array, options?: ReadOptions): Promise<bigint>;
  /** Deletes the key, if it exists. It fails as `commit` does. */
  delete(key: string, options?: ReadOptions): Promise<void>;
  /**
   * Applies the transaction at most once, and resolves to the new revision of each written key.
   * Rejects with `conflict` if a condition is false, and with `resourceExhausted` beyond a limit.
   * After `unavailable`, `closed`, `leaseLost`, `released` or an abort, a transaction that was
   * already sent may have been applied.
   */
  commit(txn: Txn, options?: ReadOptions): Promise<ReadonlyMap<string, bigint>>;
}

/**
 * Returns the cell's keys. Given a grant, the cell applies each write only while the grant holds
 * all its locks. Such writes run one at a time, retry until the grant ends, and then reject with
 * the reason of `grant.signal`. Throws `invalidArgument` for a program's own implementation of
 * `Client` or `Grant`.
 */
export function keys(source: Client | Grant): Keys;

/**
 * Sets a key that the cell deletes when the grant is released or its lease expires. It is guarded
 * like the writes of `keys(grant)`, whose later puts keep the key attached to the grant until the
 * grant deletes it. With `minHoldMs`, the key remains for as long as the lock does.
 */
export function publish(
  grant: Grant, key: string, value: string | Uint8Array, options?: ReadOptions): Promise<void>;

/**
 * Publishes `value` under a key for as long as `work` runs, and again after a loss. It is `lead`
 * for the election with the key's name, so a second process with the same key waits. Unlike `lead`,
 * it retries a campaign that exceeds a quota. To change the value, put it through the grant. Later
 * terms publish the last value that was sent that way, unless the cell rejected it.
 */
export const register: typeof lead;

export class HoldfastError extends Error {
  constructor(fields: { code: string; message: string; cause?: unknown });
  /** `leaseLost`, `unavailable`, `timeout`, `closed`, `released`, or a code of the HTTP API. */
  readonly code: string;
  readonly cause?: unknown;
}

/** An automatically renewed lease, and the layer below Client. It runs one call at a time. */
export class Session {
  private constructor();
  static open(nodes: readonly string[], ttlMs?: number): Promise<Session>;
  /** Resolves to the token, or to null after `timeoutMs`. */
  acquire(name: string, timeoutMs?: number): Promise<string | null>;
  /** True while the lock is certainly held. Check it before each write, and send the token. */
  holds(token: string): boolean;
  release(name: string, token: string): Promise<void>;
  /** Closes the session. If no node responds within 10 s, the lease is left to expire. */
  close(): Promise<void>;
}

export {}; // without this line, Disposal would be exported too
