// The package's interface. README.md has examples.

/// <reference lib="es2018.asynciterable" />

/**
 * HOST:PORT, URLs or unix:PATH, of nodes or of a load balancer. A name with several addresses means
 * all of them. With the item cell:ID, no other cell is used.
 */
export type Endpoints = string | readonly string[];

/** Such as `console`, or a logger of pino or winston. */
export type Logger = { warn(message: string): unknown } | ((message: string) => unknown);

/** The environment fills the fields that are left out. An unknown field gets a warning. */
export interface Config {
  /** The default is HOLDFAST_ENDPOINTS. */
  endpoints?: Endpoints;
  /** Another name for `endpoints`. */
  endpoint?: Endpoints;
  /**
   * PEM, or the path of a PEM file, which is read again when it is renewed. The default is
   * HOLDFAST_CACERT. With `ca` or `cert`, HOST:PORT means HTTPS.
   */
  ca?: string | Uint8Array;
  /** Another name for `ca`. */
  cacert?: string | Uint8Array;
  /** As `ca`. The default is HOLDFAST_CERT. */
  cert?: string | Uint8Array;
  /** As `ca`. The default is HOLDFAST_KEY. */
  key?: string | Uint8Array;
  /** Gets overdue renewals, losses and warnings. The default is `console`. */
  logger?: Logger;
}

export interface LockOptions {
  /** How long the lock outlives a holder that dies: 500 ms to a day, by default 10 s. */
  ttlMs?: number;
  /** Ends the wait at once, with the signal's reason. The grant doesn't depend on it. */
  signal?: AbortSignal;
  /** After so long `tryLock` gives null, and `lock` rejects with the code `timeout`. */
  timeoutMs?: number;
  /** Holds every name together with other shared holders. */
  shared?: boolean;
  /** Further locks for the same request: it gets all of them, or none. */
  names?: readonly string[];
  /** Makes the first name a semaphore with so many permits. Further names stay locks. */
  capacity?: number;
  /** How many permits to take, by default one. */
  permits?: number;
  /** Tells those who wait what the lock is held for. */
  reason?: string;
  /** The lock stays taken for so long after its grant, even after a release or a crash. */
  minHoldMs?: number;
  /** So long after its grant the lock is lost, and the client releases it. 0 is no limit. */
  maxHoldMs?: number;
}

/** An election has one name and one leader, so the other options of a lock are rejected. */
export type CampaignOptions =
  Pick<LockOptions, "ttlMs" | "signal" | "timeoutMs" | "reason" | "minHoldMs" | "maxHoldMs">;

export interface ReadOptions {
  /** Cancels the call, which then rejects with the signal's reason. */
  signal?: AbortSignal;
}

/** A process, as it describes itself. */
export interface Owner {
  readonly host: string;
  readonly pid: number;
  readonly program: string;
  readonly user: string;
  /** The name that a certificate or a unix user has proven, or "". */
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
  /** How many wait for it. */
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
 * One hold of a lock, or of several that were taken together. `await using` releases it, and throws
 * `leaseLost` if the lock was lost, unless the program has already called `release()`.
 */
export interface Grant extends Disposal {
  /** The fencing token of the first name. Give it to what you write to. */
  readonly token: bigint;
  /** The token of each name. */
  readonly tokens: ReadonlyMap<string, bigint>;
  /** Which permits of a semaphore this grant has. They count from 0. */
  readonly permitNumbers: readonly number[];
  /** True while the lock is certainly held. It needs no network, and false is final. */
  readonly held: boolean;
  /** Aborts when the hold ends. Its reason has the code `leaseLost` or `released`. */
  readonly signal: AbortSignal;
  /**
   * Rejects with `leaseLost` if the lock was lost before. Rejects with `unavailable` if the cell
   * doesn't answer within 10 s; the client then goes on trying. Further calls give the same.
   */
  release(): Promise<void>;
}

/**
 * Share one. Each hold has a session to itself, so tasks exclude each other as machines do.
 * `await using` closes it.
 */
export interface Client extends Disposal {
  /** Waits for the lock. Rejects with `unavailable` if the cell opens no session for 30 s. */
  lock(name: string, options?: LockOptions): Promise<Grant>;
  /** Gives null if the lock is taken, or still is after `timeoutMs`. */
  tryLock(name: string, options?: LockOptions): Promise<Grant | null>;
  /** Runs `work` under the lock. Rejects if the lock was lost before `work` ended. */
  withLock<T>(name: string, work: (grant: Grant) => T | PromiseLike<T>): Promise<T>;
  withLock<T>(
    name: string, options: LockOptions, work: (grant: Grant) => T | PromiseLike<T>): Promise<T>;
  /** Tells who holds the lock. Rejects with `unavailable` if the cell is silent for 30 s. */
  describe(name: string, options?: ReadOptions): Promise<LockInfo>;
  /**
   * Waits until elected, as `lock` waits, and publishes `value`. Releasing the grant resigns, and
   * its signal aborts when the leadership is lost.
   */
  campaign(name: string, value: string, options?: CampaignOptions): Promise<Grant>;
  /** Gives null if there is no leader. Rejects with `unavailable` after 30 s without a response. */
  leader(name: string, options?: ReadOptions): Promise<Leader | null>;
  /**
   * Yields the current state, and then each change of the token or the value. It may skip a
   * short-lived state, but never yields an older term after a newer one. It retries through
   * outages, and throws if the signal aborts, the client is closed or the cell rejects the read.
   * It logs one warning after 30 s without a response.
   */
  observe(name: string, options?: ReadOptions): Observer;
  /** Ends all waits and holds. It gives the cell 10 s; what is left then expires by itself. */
  close(): Promise<void>;
}

/**
 * Checks the configuration. It sends nothing: the first lock does. Renewals and other background
 * work run in the AsyncLocalStorage context of this call.
 */
export function connect(config?: Config | Endpoints): Client;

/**
 * Campaigns, runs `work` while this caller leads, and resigns once `work` has settled. After a loss
 * or an outage it campaigns again, so `work` can run more than once. It resolves when `work` has
 * returned without a loss, and after a shutdown. Until then it keeps the process alive.
 *
 * To shut down, abort `options.signal`. A shutdown or a loss aborts the signal that `work`
 * receives. Close the client only after `lead` has settled, because closing resigns immediately.
 *
 * It rejects with an error of `work` if the cell confirms the resignation. Otherwise the error is
 * logged, and counts as a loss. An AbortError or the reason of the aborted signal is not a failure.
 * It also rejects with `closed`, and with any other error of `campaign` except `unavailable`.
 */
export function lead(
  client: Client, name: string, value: string, options: Omit<CampaignOptions, "timeoutMs">,
  work: (grant: Grant, signal: AbortSignal) => unknown): Promise<void>;
export function lead(
  client: Client, name: string, value: string,
  work: (grant: Grant, signal: AbortSignal) => unknown): Promise<void>;

export class HoldfastError extends Error {
  constructor(fields: { code: string; message: string; cause?: unknown });
  /** `leaseLost`, `unavailable`, `timeout`, `closed`, `released`, or a code of the HTTP API. */
  readonly code: string;
  readonly cause?: unknown;
}

/** A lease that renews itself, and the layer below Client. It makes its changes in turn. */
export class Session {
  private constructor();
  static open(nodes: readonly string[], ttlMs?: number): Promise<Session>;
  /** Resolves to the token, or to null after `timeoutMs`. */
  acquire(name: string, timeoutMs?: number): Promise<string | null>;
  /** Ask before each step of the work, and give the token to what you write to. */
  holds(token: string): boolean;
  release(name: string, token: string): Promise<void>;
  /** If no node answers within 10 s, the lease expires by itself. */
  close(): Promise<void>;
}

export {}; // without this line, Disposal would be exported too
