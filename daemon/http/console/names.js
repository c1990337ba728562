// Names of locks and keys. The cell compares their bytes, so different names must look different.

import { escaped } from "./words.js";

const MOST_NAME_BYTES = 512;
const PLAIN = /^[!-[\]-~]*$/; // printable ASCII, except for spaces and backslashes
const ESCAPE = /\\(?:x([\da-f]{2})|u([\da-f]{4})|U(000[\da-f]{5}|0010[\da-f]{4}))/g;
// A backslash that would pass for an escape, and spaces that HTML collapses or that are at an end.
const AMBIGUOUS_ASCII = new RegExp(`(?=${ESCAPE.source})\\\\|^ +| +$| {2,}`, "y");
// A run of letters with their marks, or any other character.
const TOKEN = /([\p{L}\p{M}\p{Nd}]+)|[^]/uy;
// A letter with the marks, or the Hangul vowels and finals, that are drawn as part of it.
const CLUSTER = /[^][\p{M}\u1160-\u11ff]*/gu;

// Other symbols are escaped, because many of them resemble "-", "/", "." or a space.
const DISTINCT_SYMBOL = /[ -~\p{Emoji_Presentation}、。「」『』【】・]/u;
// Characters without a glyph, and phonetic letters such as the script g.
const ODD_LETTER = /[\p{Default_Ignorable_Code_Point}\u01c0-\u01c3\u0250-\u02ff\u1d00-\u1dbf]/u;
const ALPHABETS = [/\p{sc=Latin}/u, /\p{sc=Cyrillic}/u, /\p{sc=Greek}/u];
// These are commonly written next to Latin letters, without a separator.
const MIXES_FREELY = /[\d\p{M}\p{scx=Han}\p{scx=Hiragana}\p{scx=Katakana}\p{scx=Hangul}]/u;
// Cyrillic, Greek and Armenian letters that have the shape of a Latin letter or a digit.
const LOOKS_LATIN = new RegExp("^[\\dаеорсухіјѕԁһӏԛԝѵүёїАВЕЗКМНОРСТУХІЈЅӀԚԜҮЁЇ"
  + "αικνορυχϲϳΑΒΕΖΗΙΚΜΝΟΡΤΥΧϹգհոսցօՕՍՏ\\p{sc=Cherokee}\\p{sc=Lisu}\\p{sc=Coptic}]+$", "u");

const escapeAll = (characters) => Array.from(characters, escaped).join("");
const escapeNonAscii = (characters) => characters.replace(/[^ -~]/gu, escaped);

/** Whether the word mixes alphabets, or could be read as a Latin word although it isn't one. */
function isDeceptive(word) {
  const alphabets = [...word].filter((letter) => !MIXES_FREELY.test(letter))
    .map((letter) => ALPHABETS.findIndex((alphabet) => alphabet.test(letter)));
  return new Set(alphabets).size > 1 || LOOKS_LATIN.test(word);
}

/** Whether it is a second spelling: a decomposed é, a full-width A, a ligature. */
const isVariant = (cluster) => cluster.normalize("NFC") !== cluster || ODD_LETTER.test(cluster)
  || /^\p{M}|^\w/u.test(cluster.normalize("NFKC"));

function shownWord(word) {
  if (isDeceptive(word)) return escapeNonAscii(word);
  return word.replace(CLUSTER, (one) => (isVariant(one) ? escapeNonAscii(one) : one));
}

/** Escapes what could be overlooked or misread, in lockctl's notation: `job\x20`, `j\u043eb`. */
export function shownName(name) {
  if (PLAIN.test(name)) return name;
  let shown = "";
  for (let at = 0; at < name.length;) {
    AMBIGUOUS_ASCII.lastIndex = TOKEN.lastIndex = at;
    const ambiguous = AMBIGUOUS_ASCII.exec(name);
    const [token, word] = ambiguous ?? TOKEN.exec(name);
    if (ambiguous) shown += escapeAll(token);
    else if (word) shown += shownWord(word);
    else shown += DISTINCT_SYMBOL.test(token) ? token : escaped(token);
    at += token.length;
  }
  return shown;
}

/** The inverse of shownName(). */
export const unescaped = (shown) => shown.replace(ESCAPE,
  (_, x, u, U) => String.fromCodePoint(parseInt(x ?? u ?? U, 16)));

const bytesOf = (name) => new TextEncoder().encode(name);

/** The cell rejects a list of keys under any other prefix. */
export function canBeginName(prefix) {
  const shortest = prefix.endsWith("/") ? `${prefix}x` : prefix;
  return !/^\/|\/\/|[\p{Cc}\p{Cs}]/u.test(shortest) && bytesOf(shortest).length <= MOST_NAME_BYTES;
}

/** Compares as the cell does, by UTF-8. JavaScript's own order is that of UTF-16. */
export function isAfter(name, other) {
  const [a, b] = [name, other].map(bytesOf);
  const at = a.findIndex((byte, i) => byte !== b[i]);
  return at >= 0 && a[at] > (b[at] ?? -1);
}
