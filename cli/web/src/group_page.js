// Adds a search and buttons that copy. The page is complete without them.
"use strict";

const search = /** @type {HTMLInputElement} */ (document.getElementById("search"));
search.parentElement?.removeAttribute("hidden");
search.addEventListener("input", () => {
  const words = search.value.toLowerCase().split(/\s+/);
  for (const row of document.querySelectorAll("#list tbody tr")) {
    const text = (row.textContent ?? "").toLowerCase();
    row.toggleAttribute("hidden", !words.every((word) => text.includes(word)));
  }
});

for (const command of document.querySelectorAll("pre.command")) {
  const button = document.createElement("button");
  button.textContent = "Copy";
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(command.textContent ?? "");
      button.textContent = "Copied";
    } catch {
      // A page from plain HTTP has no clipboard.
      getSelection()?.selectAllChildren(command);
      button.textContent = "Selected";
    }
  });
  command.after(button);
}
