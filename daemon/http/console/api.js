// Reads from the HTTP API. URLs are relative, so the page also works behind `lockctl console`.

const PATIENCE_MS = 8000;

export class Refusal extends Error {
  constructor(error) {
    super(error.message);
    this.detail = error;
  }
}

/** Whether a request got no response, or timed out. */
export const isSilence = (error) => error instanceof TypeError || error instanceof DOMException;

export const messageOf = (error) => (isSilence(error) ? "The node didn't respond." : error.message);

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
