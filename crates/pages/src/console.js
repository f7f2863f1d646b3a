// Pages read without this. It shows them again while they are open, copies ids, keeps ticks, and follows the tail.
"use strict";

// --- pages that show themselves again -------------------------------------------------------------

const REFRESH_MS = 2000;
const RESPONSE_MS = 10000;

function isBusy(main) {
  const active = document.activeElement;
  const types = active && main.contains(active) && active.matches("input:not([type=checkbox]), select, textarea");
  const selects = !document.getSelection().isCollapsed;
  return types || selects || main.querySelector("details[open], input:checked");
}

// What a control does, which stays when its text changes.
function purpose(control) {
  const target = control.getAttribute("href") ?? control.form?.getAttribute("action") ?? control.className;
  return `${control.tagName} ${target}`;
}

function controlsFor(wanted) {
  return [...document.querySelectorAll("a, button, summary, [tabindex]")].filter((it) => purpose(it) === wanted);
}

// Returns a function that gives the focus to the successor of the control that has it now.
function rememberFocus() {
  const before = document.activeElement ?? document.body;
  const { scrollTop } = before;
  const wanted = purpose(before);
  const place = controlsFor(wanted).indexOf(before);
  return () => {
    const after = before.isConnected ? null : controlsFor(wanted)[place];
    if (!after) return;
    after.focus({ preventScroll: true });
    after.scrollTop = scrollTop;
  };
}

// Asks for this page again. Returns it, or what is wrong.
async function fetchAgain() {
  try {
    const options = { headers: { accept: "text/html" }, signal: AbortSignal.timeout(RESPONSE_MS) };
    const response = await fetch(location.href, options);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (response.status === 401) return { problem: "Your login has ended. Reload the page to log in." };
    if (response.ok && page.querySelector("main")) return { page };
    const [title, detail] = [".problem h1", ".problem p"].map((part) => page.querySelector(part)?.textContent);
    if (title) return { problem: [`${title}.`, detail].join(" ") };
  } catch {
    // The same as a response that is not from QueueBox.
  }
  return { problem: "This worker does not answer." };
}

function replaceContent(main, page) {
  const restoreFocus = rememberFocus();
  main.replaceChildren(...page.querySelector("main").childNodes);
  document.querySelector("header.top nav")?.replaceWith(page.querySelector("header.top nav"));
  addCopyButtons();
  restoreFocus();
}

// The page of the tail only needs to know what is wrong.
async function refresh() {
  if (!document.querySelector("main[data-live], #tail")) return;
  if (!document.hidden) {
    const { page, problem } = await fetchAgain();
    const main = document.querySelector("main[data-live]");
    if (page && main && !isBusy(main)) replaceContent(main, page);
    showProblem(problem);
  }
  setTimeout(refresh, REFRESH_MS);
}

function showProblem(problem) {
  let notice = document.getElementById("offline");
  if (!problem) return notice?.remove();
  if (!notice) {
    notice = document.createElement("p");
    notice.id = "offline";
    notice.setAttribute("role", "alert");
    document.getElementById("content").prepend(notice);
  }
  const text = `${problem} This page shows what was last known.`;
  if (notice.textContent !== text) notice.textContent = text;
}

// --- ids to copy ----------------------------------------------------------------------------------

function addCopyButtons() {
  if (!navigator.clipboard) return;
  for (const code of document.querySelectorAll("code[data-copy]")) {
    const button = document.createElement("button");
    button.type = "button";
    button.className = "copy";
    button.textContent = "Copy";
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = "Copied";
      setTimeout(() => (button.textContent = "Copy"), 1500);
    });
    code.removeAttribute("data-copy");
    code.after(" ", button);
  }
}

// --- ticked rows ----------------------------------------------------------------------------------

document.documentElement.classList.add("scripted");

// The entry of this page in the browser's history keeps the ticked ids, so that Back finds the same messages ticked.
const rowBoxes = () => [...document.querySelectorAll("form.ticked tbody input")];
const tickId = (box) => `${box.name} ${box.value}`;

document.addEventListener("change", ({ target }) => {
  if (!target.form?.matches(".ticked")) return;
  if (target.matches("[data-all]")) for (const box of rowBoxes()) box.checked = target.checked;
  history.replaceState({ ticks: rowBoxes().filter((box) => box.checked).map(tickId) }, "");
});

function restoreTicks() {
  const ticks = new Set(history.state?.ticks);
  for (const box of rowBoxes()) if (ticks.has(tickId(box))) box.checked = true;
}

// --- the tail -------------------------------------------------------------------------------------

const ROWS_MAX = 200;
const OUTCOMES = {
  sent: ["good", "Delivered"],
  failed: ["warning", "Failed"],
  dead: ["bad", "Dead letter"],
  expanded: ["quiet", "Routed"],
  expired: ["quiet", "Expired"],
  dropped: ["quiet", "Dropped"],
};

// The characters that invisible.rs marks in pages.
const INVISIBLE = /([\u061c\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff])/;

function invisible(character) {
  const box = document.createElement("span");
  box.className = "invisible";
  box.dataset.name = `U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}`;
  box.textContent = character;
  return box;
}

function element(name, text, className) {
  const made = document.createElement(name);
  if (text) made.append(...text.split(INVISIBLE).map((part, index) => (index % 2 ? invisible(part) : part)));
  if (className) made.className = className;
  return made;
}

function tailRow(outcome) {
  const isExpired = outcome.status === "dead" && outcome.error?.startsWith("expired:");
  const [tone, word] = OUTCOMES[isExpired ? "expired" : outcome.status] ?? ["quiet", outcome.status];
  const row = element("tr");
  const [state, message, key, time] = [0, 1, 2, 3].map(() => row.appendChild(element("td")));
  state.append(element("span", word, `badge ${tone}`));
  const link = element("a", outcome.topic || outcome.messageId, "message");
  link.href = `/console/messages/outbox/${outcome.messageId}`;
  message.append(link);
  if (outcome.destination) message.append(element("span", `to ${outcome.destination}`, "kind"));
  if (outcome.endpoint) {
    const endpoint = message.appendChild(element("a", `endpoint ${outcome.endpoint}`, "kind"));
    endpoint.href = `/console/endpoint?${new URLSearchParams({ destination: outcome.destination, id: outcome.endpoint })}`;
  }
  if (outcome.error) message.append(element("span", outcome.error, "why"));
  key.dataset.label = "Key";
  if (outcome.key) key.append(element("code", outcome.key));
  time.dataset.label = "Time";
  time.textContent = (outcome.at ?? "").slice(11, 19);
  return row;
}

function followTail(table, count = 0) {
  const state = document.getElementById("tail-state");
  const body = table.tBodies[0];
  const events = new EventSource(table.dataset.events);
  events.onopen = () => (state.textContent = "Waiting for messages. New ones appear here.");
  events.onerror = () => {
    // A browser would connect again after the end of a stream, but give up when it is refused.
    events.close();
    state.textContent = "Not connected. Trying again…";
    setTimeout(() => followTail(table, count), REFRESH_MS);
  };
  events.onmessage = (event) => {
    const outcome = JSON.parse(event.data);
    if (outcome.missed) {
      state.textContent = `${outcome.missed} outcomes were too fast for this page.`;
      return;
    }
    count += 1;
    state.textContent = `${count.toLocaleString("en")} since you opened this page`;
    body.prepend(tailRow(outcome));
    while (body.rows.length > ROWS_MAX) body.lastElementChild.remove();
  };
}

addCopyButtons();
restoreTicks();
setTimeout(refresh, REFRESH_MS);
const tail = document.getElementById("tail");
if (tail) followTail(tail);
