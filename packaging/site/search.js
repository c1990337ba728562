// Tunes Sphinx's search, which by itself orders most pages by the alphabet. A page ranks higher
// if one of its headings has the query's words, and the internals come last.
/* global Search */
document.addEventListener("DOMContentLoaded", () => {
  if (!window.Scorer) return;  // only the search page has one
  const query = new URLSearchParams(location.search).get("q") ?? "";
  const stems = (text) => (text.toLowerCase().match(/\w{3,}/g) ?? []).map(
    (word) => new window.Stemmer().stemWord(word));
  const wanted = stems(query);
  window.Scorer.score = ([page, title, anchor, , score]) => {
    if (page.startsWith("internals/")) return score / 10;
    if (anchor) return score;
    const { alltitles, docnames } = Search._index;
    const headings = Object.keys(alltitles).filter(
      (heading) => alltitles[heading].some(([number]) => docnames[number] === page));
    const matches = (text) => wanted.filter((stem) => stems(text).includes(stem)).length;
    return score + 3 * matches(title) + 10 * Math.max(0, ...headings.map(matches));
  };
});
