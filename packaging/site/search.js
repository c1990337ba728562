// Tunes Sphinx's search, which by itself orders most pages by the alphabet. A page ranks higher
// if one of its headings has the query's words, and the internals come last. If a heading has all
// of them, the result leads to it.
/* global Search */
document.addEventListener("DOMContentLoaded", () => {
  if (!window.Scorer) return;  // only the search page has one
  const query = new URLSearchParams(location.search).get("q") ?? "";
  const stems = (text) => (text.toLowerCase().match(/\w{3,}/g) ?? []).map(
    (word) => new window.Stemmer().stemWord(word));
  const wanted = stems(query);
  window.Scorer.score = (result) => {
    const [page, title, anchor, , score] = result;
    if (page.startsWith("internals/")) return score / 10;
    const { alltitles, docnames } = Search._index;
    // Sphinx lists a page again for its own title. Equal results are shown once.
    if (alltitles[title]?.some(([, id]) => anchor === `#${id}`)) result[2] = "";
    if (anchor) return score;
    const placeOf = (heading) => alltitles[heading].find(([number]) => docnames[number] === page);
    const headings = Object.keys(alltitles).filter(placeOf);
    const matches = (text) => wanted.filter((stem) => stems(text).includes(stem)).length;
    const answer = [title, ...headings].find((text) => matches(text) === wanted.length);
    if (answer && answer !== title) {
      // As Sphinx words its own hit of that heading, so that it drops one of the two.
      result.splice(1, 2, `${title} > ${answer}`, `#${placeOf(answer)[1]}`);
    }
    const ofTitle = answer === title ? 50 : 3 * matches(title);
    return score + ofTitle + 10 * Math.max(0, ...headings.map(matches));
  };
});
