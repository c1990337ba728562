// Reads from the HTTP API. URLs are relative, so the page also works behind `lockctl console`.

const PATIENCE_MS = 8000;
const EVENTS_PER_PAGE = 500;
const PAGES_PER_LOOK = 6;

export class Refusal extends Error {
  constructor(error) {
    super(error.message);
    this.detail = error;
  }
}

/** Whether a request got no response, or timed out. */
export const isSilence = (error) => error instanceof TypeError || error instanceof DOMException;

function parsed(json) {
  try {
    return JSON.parse(json);
  } catch {
    return null;
  }
}

export async function get(route, query = {}) {
  const response = await fetch(`v1/${route}?${Object.entries(query)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join("&")}`,
  { signal: AbortSignal.timeout(PATIENCE_MS) });
  const body = parsed(await response.text());
  if (response.ok && body !== null) return body;
  if (body?.error?.code && body.error.message) throw new Refusal(body.error);
  const status = `${response.status} ${response.statusText}`.trim();
  throw new Error(`A proxy or another server responded with HTTP ${status}. Open a node directly.`);
}

/** The newest events of the cell or of one lock. The history can only be read forwards. */
export class RecentEvents {
  constructor(filter, wanted) {
    this.filter = filter;
    this.wanted = wanted;
    this.items = [];
    this.from = null; // all events after this revision have been fetched
    this.upto = null;
    this.oldest = 0n;
    this.stride = 256n;
  }

  /** Fetches a limited number of pages with `read`, a function like get(). Later calls continue. */
  async look(read, revision) {
    const now = BigInt(revision);
    if (this.upto === null) this.from = this.upto = now;
    if (now > this.upto) {
      const page = await this.page(read, this.upto);
      if (page.items.length === EVENTS_PER_PAGE || page.isCompacted) {
        // There are too many new events to catch up, so start again from the current revision.
        Object.assign(this, { items: [], from: now, upto: now, stride: 256n });
      } else {
        this.items.push(...page.items);
        this.upto = BigInt(page.upto);
      }
    }
    for (let pages = 0; pages < PAGES_PER_LOOK && this.wantsOlder(); pages++) {
      await this.goBack(read);
    }
    this.items = this.items.slice(-this.wanted);
  }

  wantsOlder() {
    return this.items.length < this.wanted && this.from > this.oldest;
  }

  async goBack(read) {
    const after = this.from - this.stride > this.oldest ? this.from - this.stride : this.oldest;
    const page = await this.page(read, after);
    if (page.isCompacted) return;
    if (BigInt(page.upto) < this.from) {
      this.stride = this.stride / 4n + 1n; // the page ended before the known events begin
      return;
    }
    this.items.unshift(...page.items.filter((event) => BigInt(event.revision) <= this.from));
    this.from = after;
    this.stride *= 4n;
  }

  async page(read, after) {
    try {
      return await read("events", { ...this.filter, after, limit: EVENTS_PER_PAGE, waitMs: 0 });
    } catch (error) {
      if (!(error instanceof Refusal) || error.detail.code !== "compacted") throw error;
      this.oldest = BigInt(error.detail.oldest) - 1n;
      return { items: [], isCompacted: true };
    }
  }
}
