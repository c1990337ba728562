// The user's search and sort order. The URL keeps both, for reloads and links.

const query = new URLSearchParams(location.search);

// `sort` is the key of a column, preceded by "-" for descending order. `extraRows` is the number of
// rows that the user has added to the table.
export const choices = { filter: query.get("filter") ?? "", sort: query.get("sort") ?? "name",
  extraRows: 0 };

export const searchText = () => choices.filter.trim();
/** Whether the first locks by name, which a page polls, are not enough for the user's choices. */
export const needsAllLocks = () => searchText() !== "" || choices.sort !== "name";

/** The address of the list of all locks, in the current order. */
export const allLocksAddress = (filter = choices.filter) =>
  `?${new URLSearchParams({ prefix: "", filter, sort: choices.sort })}`;

/** Calls `onChange` when the user searches, sorts, or changes the number of rows. */
export function watchChoices(onChange) {
  const choose = (name, value) => {
    choices[name] = value;
    onChange();
    query.set(name, value);
    history.replaceState(null, "", `?${query}`);
  };
  const input = document.querySelector("input[name=filter]");
  input.value = choices.filter;
  input.addEventListener("input", () => choose("filter", input.value));
  input.form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (query.has("lock")) return location.assign(allLocksAddress());
    // A list already shows the results. Opening another page would load all locks a second time.
    document.querySelector('[data-key="Held locks"]')?.scrollIntoView({ block: "nearest" });
    return onChange();
  });
  // The listener is on the container, because update() doesn't copy listeners.
  document.querySelector("main").addEventListener("click", ({ target: { dataset } }) => {
    if (dataset.sort) choose("sort", dataset.sort);
    if (dataset.toggle) {
      choices.extraRows = Number(dataset.toggle);
      onChange();
    }
  });
}
