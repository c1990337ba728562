// Tunes Sphinx's search, which by itself orders most pages by the alphabet.
document.addEventListener("DOMContentLoaded", () => {
  if (!window.Scorer) return;  // only the search page has one
  const query = new URLSearchParams(location.search).get("q") ?? "";
  const stems = (text) => (text.toLowerCase().match(/\w{3,}/g) ?? []).map(
    (word) => new window.Stemmer().stemWord(word));
  const wanted = stems(query);
  window.Scorer.score = ([page, title, anchor, , score]) => {
    if (page.startsWith("internals/")) return score / 10;
    const inTitle = wanted.filter((stem) => stems(title).includes(stem));
    return anchor ? score : score + 10 * inTitle.length;
  };
});
