// The TTLs of a lock's holders, which only their leases have.

const LEASES_PER_POLL = 5;

/** Reads each holder's lease once, so that a page whose holders stay costs no further requests. */
export class HolderTtls {
  constructor() {
    this.byLease = new Map(); // null: the lease has ended, or the caller may not read it
  }

  async poll(read, holders) {
    const leases = new Set(holders.filter(({ kept }) => !kept).map(({ lease }) => lease));
    this.byLease = new Map([...this.byLease].filter(([lease]) => leases.has(lease)));
    const unknown = [...leases].filter((lease) => !this.byLease.has(lease));
    for (const lease of unknown.slice(0, LEASES_PER_POLL)) {
      // The API has no route for one lease, so list the leases from this one on.
      const after = (BigInt(`0x${lease}`) - 1n).toString(16);
      const { items: [found] } = await read("leases", { after, limit: 1 });
      this.byLease.set(lease, found?.lease === lease ? found.ttlMs : null);
    }
  }

  /** In ms, or null if it isn't known. */
  of(holder) {
    return this.byLease.get(holder.lease) ?? null;
  }
}
