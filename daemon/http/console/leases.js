// The leases of holders and keys. Only a lease has its TTL, and only it names a key's owner.

const LEASES_PER_POLL = 5;

/** Reads each lease once, so that a page whose leases stay costs no further requests. */
export class Leases {
  constructor() {
    this.byId = new Map(); // null: the lease has ended, or the caller may not read it
  }

  async poll(read, ids) {
    const wanted = new Set(ids);
    this.byId = new Map([...this.byId].filter(([id]) => wanted.has(id)));
    const unknown = [...wanted].filter((id) => !this.byId.has(id));
    for (const id of unknown.slice(0, LEASES_PER_POLL)) {
      // The API has no route for one lease, so list the leases from this one on.
      const after = (BigInt(`0x${id}`) - 1n).toString(16);
      const { items: [found] } = await read("leases", { after, limit: 1 });
      this.byId.set(id, found?.lease === id ? found : null);
    }
  }

  /** Returns null if the lease isn't known. */
  get(id) {
    return this.byId.get(id) ?? null;
  }
}
