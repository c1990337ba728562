// The client's side of a WebSocket (RFC 6455), over TCP, TLS or a unix socket. Node's own class
// can't be given a socket, an address or a client certificate.
"use strict";

const { Buffer } = require("node:buffer");
const { hash, randomBytes, randomFillSync } = require("node:crypto");
const http = require("node:http");
const net = require("node:net");
const { setImmediate, setTimeout } = require("node:timers");
const tls = require("node:tls");
const { BadAnswer } = require("./answer.js");
const { UpgradeError } = require("./refusal.js");

const MAX_ANSWER_BYTES = 8 << 20;
const MAX_REJECTION_LENGTH = 4096;
const ACCEPT_SUFFIX = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const [FINAL_BIT, MASK_BIT] = [0x80, 0x80];
const [CONTINUATION, BINARY, CLOSE, PING, PONG] = [0, 2, 8, 9, 10];
const LONGEST_HEADER_BYTES = 14;
const NORMAL_CLOSURE = Buffer.of(3, 232);
// A pending TCP connect keeps the process alive even after unref(). So the connects that no caller
// waits for are all restarted this often, after a gap in which the process can exit.
const RESTART_CONNECTS_EVERY_MS = 3000;
const GAP_MS = 5;

/**
 * @typedef {import("node:http").IncomingMessage} Response
 *
 * @typedef {object} Listener
 * @property {() => void} onConnected the TCP connection is up, but TLS and the upgrade are not
 * @property {() => void} onBytes something has arrived since the upgrade, if only part of a message
 * @property {(message: string) => void} onMessage
 * @property {(error: Error) => void} onClosed isn't called after close()
 */

const VERIFICATION = {
  rejectUnauthorized: true, // whatever NODE_TLS_REJECT_UNAUTHORIZED says
  // Ignore the common name, because a certificate without alternative names may be a client's.
  checkServerIdentity: (/** @type {string} */ host, /** @type {object} */ certificate) =>
    Object(tls).checkServerIdentity(host, { ...certificate, subject: {} }),
};

const closedByPeer = () =>
  Object.assign(new Error("the connection was closed"), { code: "ECONNRESET" });

const masks = Buffer.alloc(4096);
let nextMask = masks.length;

/**
 * Writes a masked frame, and returns the offset of its end.
 * @param {any} out a Buffer
 * @param {number} at
 * @param {number} opcode
 * @param {string | Uint8Array} payload
 */
function writeFrame(out, at, opcode, payload) {
  const size = Buffer.byteLength(payload);
  out[at++] = FINAL_BIT | opcode;
  out[at++] = MASK_BIT | (size > 0xffff ? 127 : Math.min(size, 126));
  if (size > 0xffff) at = out.writeBigUInt64BE(BigInt(size), at);
  else if (size >= 126) at = out.writeUInt16BE(size, at);
  if (nextMask === masks.length) {
    randomFillSync(masks);
    nextMask = 0;
  }
  const mask = at;
  while (at < mask + 4) out[at++] = masks[nextMask++];
  if (typeof payload === "string") out.write(payload, at);
  else out.set(payload, at);
  for (let i = 0; i < size; i++) out[at + i] ^= out[mask + (i & 3)];
  return at + size;
}

/**
 * Returns the bounds of the payload of the frame at `at`. Its end is beyond the input if the frame
 * or its header is incomplete.
 * @param {any} input a Buffer
 * @param {number} at
 */
function findPayload(input, at) {
  const size = input[at + 1] & ~MASK_BIT;
  const start = at + (size === 127 ? 10 : size === 126 ? 4 : 2);
  if (start > input.length) return { start, end: start };
  if (size === 127) return { start, end: start + Number(input.readBigUInt64BE(at + 2)) };
  return { start, end: start + (size === 126 ? input.readUInt16BE(at + 2) : size) };
}

/** @type {Set<WebSocket>} those that wait for a TCP connection */
const connecting = new Set();
let isRestartScheduled = false;

function scheduleRestart() {
  if (isRestartScheduled) return;
  isRestartScheduled = true;
  setTimeout(() => {
    const unawaited = [...connecting].filter((each) => !each._keepsAlive);
    for (const each of unawaited) each._socket.destroy();
    setTimeout(() => {
      isRestartScheduled = false;
      for (const each of unawaited) if (connecting.has(each)) each._connect();
      if (connecting.size > 0) scheduleRestart();
    }, GAP_MS).unref();
  }, RESTART_CONNECTS_EVERY_MS).unref();
}

class WebSocket {
  /**
   * @param {import("./endpoint.js").Target} target
   * @param {object | undefined} secureContext
   * @param {Listener} listener
   */
  constructor(target, secureContext, listener) {
    this._target = target;
    this._secureContext = secureContext;
    this._listener = listener;
    /** @type {"opening" | "open" | "closed"} */
    this._state = "opening";
    this._keepsAlive = false;
    /** @type {string[]} */
    this._output = [];
    /** @type {Uint8Array[]} the beginning of a frame, which lacks at least `_missingBytes` */
    this._input = [];
    this._missingBytes = 0;
    /** @type {Uint8Array[]} of an unfinished message */
    this._fragments = [];
    this._fragmentBytes = 0;
    /** @type {any} */
    this._socket = undefined;
    this._connect();
  }

  /** @param {boolean} keepsAlive whether the connection keeps the process alive */
  keepAlive(keepsAlive) {
    this._keepsAlive = keepsAlive;
    if (keepsAlive) this._socket.ref();
    else this._socket.unref();
  }

  /** @param {string} message shares a write with the others of this turn of the event loop */
  send(message) {
    if (this._output.push(message) === 1) setImmediate(() => this.flush());
  }

  flush() {
    if (this._output.length > 0) this._write(BINARY, this._output.splice(0));
  }

  close() {
    this._write(CLOSE, [NORMAL_CLOSURE]);
    this._state = "closed";
    connecting.delete(this);
    this._socket.destroy();
  }

  _connect() {
    const { endpoint, address } = this._target;
    const options =
      { ...endpoint.connectOptions(address), ...VERIFICATION, secureContext: this._secureContext };
    this._socket = (endpoint.hasTls ? tls : net).connect(options).setNoDelay()
      .on("error", (/** @type {Error} */ error) => this._fail(error))
      .once("connect", () => {
        connecting.delete(this);
        this._listener.onConnected();
      })
      .once(endpoint.hasTls ? "secureConnect" : "connect", () => this._upgrade());
    this.keepAlive(this._keepsAlive);
    connecting.add(this);
    scheduleRestart();
  }

  _upgrade() {
    const key = randomBytes(16).toString("base64");
    const { hostHeader, basePath } = this._target.endpoint;
    const headers = {
      Host: hostHeader, Connection: "Upgrade", Upgrade: "websocket", "User-Agent": "holdfast-node",
      "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": key,
    };
    http.request({ path: `${basePath}/v1/stream`, headers, createConnection: () => this._socket })
      .on("error", (/** @type {Error} */ error) => this._fail(error))
      .on("response", (/** @type {Response} */ response) => this._readRejection(response))
      .on("upgrade", (/** @type {Response} */ response, /** @type {unknown} */ _,
        /** @type {Uint8Array} */ head) => {
        const expected = hash("sha1", key + ACCEPT_SUFFIX, "base64");
        if (response.headers["sec-websocket-accept"] === expected) this._open(head);
        else this._fail(new UpgradeError(101, "", "a wrong Sec-WebSocket-Accept"));
      })
      .end();
  }

  /** @param {Response} response */
  _readRejection(response) {
    let text = "";
    const fail = () =>
      this._fail(new UpgradeError(response.statusCode, response.headers["holdfast-cell"], text));
    response.setEncoding("utf8").on("end", fail).on("error", fail);
    response.on("data", (/** @type {string} */ piece) => {
      text += piece;
      if (text.length > MAX_REJECTION_LENGTH) fail();
    });
  }

  /** @param {Uint8Array} head what has arrived after the upgrade's response */
  _open(head) {
    this._state = "open";
    this._socket.on("data", (/** @type {Uint8Array} */ piece) => this._read(piece));
    this._socket.on("end", () => this._fail(closedByPeer()));
    if (head.length > 0) this._read(head);
  }

  /** @param {Uint8Array} piece */
  _read(piece) {
    this._listener.onBytes();
    this._input.push(piece);
    this._missingBytes -= piece.length;
    if (this._missingBytes > 0) return;
    const input = this._input.length === 1 ? piece : Buffer.concat(this._input);
    [this._input, this._missingBytes] = [[], 0];
    for (let at = 0; at < input.length && this._state === "open";) {
      const { start, end } = findPayload(input, at);
      if (input[at + 1] & MASK_BIT || this._fragmentBytes + end - start > MAX_ANSWER_BYTES) {
        return this._fail(new BadAnswer("the stream has a malformed or oversized message"));
      }
      if (end > input.length) {
        [this._input, this._missingBytes] = [[input.subarray(at)], end - input.length];
        return;
      }
      this._onFrame(input[at], input.subarray(start, end));
      at = end;
    }
  }

  /**
   * Only a proxy sends fragments or pings.
   * @param {number} firstByte
   * @param {Uint8Array} payload
   */
  _onFrame(firstByte, payload) {
    const opcode = firstByte & ~FINAL_BIT;
    const continues = this._fragments.length > 0;
    if (opcode === CLOSE) {
      this._fail(closedByPeer());
    } else if (opcode === PING) {
      this._write(PONG, [payload]);
    } else if (opcode !== (continues ? CONTINUATION : BINARY)) {
      if (opcode !== PONG) this._fail(new BadAnswer("the stream has an unexpected frame"));
    } else if (firstByte & FINAL_BIT) {
      const message = continues ? Buffer.concat([...this._fragments.splice(0), payload]) : payload;
      this._fragmentBytes = 0;
      this._listener.onMessage(message.toString());
    } else {
      this._fragments.push(payload);
      this._fragmentBytes += payload.length;
    }
  }

  /**
   * @param {number} opcode
   * @param {(string | Uint8Array)[]} payloads
   */
  _write(opcode, payloads) {
    if (this._state !== "open") return;
    let [size, at] = [0, 0];
    for (const payload of payloads) size += LONGEST_HEADER_BYTES + Buffer.byteLength(payload);
    const out = Buffer.allocUnsafe(size);
    for (const payload of payloads) at = writeFrame(out, at, opcode, payload);
    this._socket.write(out.subarray(0, at));
  }

  /** @param {Error} error */
  _fail(error) {
    if (this._state === "closed") return;
    this.close();
    this._listener.onClosed(error);
  }
}

module.exports = { WebSocket };
