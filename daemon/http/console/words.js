// Formats numbers, owners and commands for display.

const TIME_UNITS = [["d", 86400e3], ["h", 3600e3], ["m", 60e3], ["s", 1e3]];
// Control and format characters, which include the bidirectional ones, and all spaces but U+0020.
const INVISIBLE = /(?! )[\p{Cc}\p{Cf}\p{Z}]/gu;

/** Spells one character in lockctl's notation: \x0a, \u202e, \U000e0041. */
export function escaped(letter) {
  const code = letter.codePointAt(0);
  const hex = (digits) => code.toString(16).padStart(digits, "0");
  if (code < 0x80) return `\\x${hex(2)}`;
  return code <= 0xffff ? `\\u${hex(4)}` : `\\U${hex(8)}`;
}

export const visible = (words) => words.replace(INVISIBLE, escaped);

export const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

/** Formats a duration with at most two units: 350ms, 12s, 1h30m. */
export function duration(ms) {
  const first = TIME_UNITS.findIndex(([, size]) => ms >= size);
  if (first < 0) return `${Math.max(0, Math.round(ms))}ms`;
  const [[unit, size], [smaller, smallerSize] = []] = TIME_UNITS.slice(first);
  const rest = smaller ? Math.floor((ms % size) / smallerSize) : 0;
  return `${Math.floor(ms / size)}${unit}${rest > 0 ? rest + smaller : ""}`;
}

export function bytes(count) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(count, 1)) / 10));
  const value = count / 1024 ** power;
  const unit = ["B", "KiB", "MiB", "GiB", "TiB"][power];
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${unit}`;
}

/** Formats a time in the browser's time zone: 2026-12-26 19:27:49. */
export function time(unixMs) {
  const at = new Date(Number(unixMs));
  const local = new Date(at.getTime() - at.getTimezoneOffset() * 60e3);
  return local.toISOString().slice(0, 19).replace("T", " ");
}

export function who({ owner, lease }) {
  const place = owner.host && owner.pid ? `${owner.host}:${owner.pid}` : owner.host;
  const user = owner.name || owner.user;
  return (user && place ? `${user}@${place}` : user || place) || (lease ? `lease ${lease}` : "");
}

export const isElection = (lock) => lock.kind === "election";

/** The value that an election's leader has published, cut after `most` characters. */
export function electionValue({ value, valueBase64 }, most) {
  const letters = [...(valueBase64 ? `base64: ${valueBase64}` : value ?? "")];
  return letters.length > most ? `${letters.slice(0, most).join("")}…` : letters.join("");
}

/** Spells a character for the shell in ASCII. This uses printf, because dash lacks $'...'. */
function printed(letter) {
  const octal = (byte) => `\\${byte.toString(8).padStart(3, "0")}`;
  return `"$(printf '${Array.from(new TextEncoder().encode(letter), octal).join("")}')"`;
}

function quoted(word) {
  if (/^[\w@%+:,./-]+$/.test(word)) return word;
  return `'${word.replace(/'/g, "'\\''").replace(INVISIBLE, (letter) => `'${printed(letter)}'`)}'`;
}

/** Builds a command line for a POSIX shell. A name that begins with "-" goes after "--". */
export function lockctl(verb, name = "", ...options) {
  const named = name === "" ? [] : [name];
  const words = name.startsWith("-") ? [...options, "--", name] : [...named, ...options];
  return ["lockctl", verb, ...words.map(quoted)].join(" ");
}
