"use strict";
(() => {
  const find = (id, where = document) => where.getElementById(id);
  const form = find("find"), list = find("list"), every = 1000 * document.body.dataset.every;
  const url = new URL(document.baseURI);
  if (url.username || url.password) {
    // The browser has the token by now. In the address it would get into every copied link.
    url.username = url.password = "";
    location.replace(url);
    return;
  }
  let state = url.searchParams.get("state") || "", timer = 0, failures = 0, answeredAt = Date.now(), running = false, again = false;
  document.documentElement.classList.add("js");

  // --- search and filter: all rows are here, so no request is needed --------------------------
  const words = () => (form ? form.elements.q.value : "").toLowerCase().split(/\s+/).filter(Boolean);
  function filter() {
    if (!form) return;
    const asked = words();
    let any = false;
    for (const section of list.children) {
      let shown = false;
      const wanted = !state || section.id === "in-" + state;
      for (const row of section.lastElementChild.children) {
        row.hidden = !(wanted && asked.every((word) => row.dataset.t.includes(word)));
        shown = shown || !row.hidden;
      }
      section.hidden = !shown;
      any = any || shown;
    }
    find("none").hidden = any;
    markChip(find("chips"));
  }
  function markChip(parent) {
    for (const chip of parent.querySelectorAll("[data-state]")) {
      if (chip.dataset.state === state) chip.setAttribute("aria-current", "true");
      else chip.removeAttribute("aria-current");
    }
  }
  function openRows() {
    const opened = list ? [...list.querySelectorAll("details[open]")].slice(0, 50) : [];
    return opened.map((details) => ["open", details.parentElement.id.slice("row-".length)]);
  }
  function remember() {
    const opened = openRows(), asked = new URLSearchParams(opened);
    if (form.elements.q.value.trim()) asked.set("q", form.elements.q.value.trim());
    if (state) asked.set("state", state);
    const fragment = opened.length ? "#row-" + opened[0][1] : "";
    history.replaceState(null, "", asked.size ? "?" + asked + fragment : location.pathname);
  }
  function search(text, by) {
    form.elements.q.value = text;
    state = by;
    filter();
    remember();
  }

  // --- changes are made in place, so that a selection and the focus stay -----------------------
  const READERS_OWN = ["open", "hidden", "aria-current"];
  function patch(old, fresh, rows = new Map()) {
    if (old.isEqualNode(fresh)) return;
    if (old.nodeType !== Node.ELEMENT_NODE) { old.data = fresh.data; return; }
    for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
      const value = fresh.getAttribute(name);
      if (READERS_OWN.includes(name) || value === old.getAttribute(name)) continue;
      if (value === null) old.removeAttribute(name);
      else old.setAttribute(name, value);
    }
    let next = old.firstChild;
    for (const child of [...fresh.childNodes]) {
      const match = rows.get(child.id) || counterpart(child, next);
      if (match) patch(match, child, rows);
      if (match?.parentNode === old) next = removeUpTo(next, match).nextSibling;
      else old.insertBefore(match || child, next);
    }
    removeUpTo(next, null);
  }
  function counterpart(fresh, old) {
    if (fresh.nodeType !== Node.ELEMENT_NODE) return old?.nodeType === fresh.nodeType ? old : null;
    const kind = (node) => `${node.nodeName} ${node.id || node.getAttribute?.("class")}`;
    while (old && kind(old) !== kind(fresh)) old = old.nextSibling;
    return old;
  }
  function removeUpTo(node, end) {
    while (node !== end) {
      const next = node.nextSibling;
      node.remove();
      node = next;
    }
    return end;
  }
  // A row that moves leaves the document for a moment, and so loses the focus and the selection.
  function keepingFocus(change) {
    const active = document.activeElement, selection = getSelection(), text = selection.toString();
    const {anchorNode, anchorOffset, focusNode, focusOffset} = selection;
    change();
    if (document.activeElement !== active) active.focus({preventScroll: true});
    if (selection.toString() === text || !(anchorNode?.isConnected && focusNode.isConnected)) return;
    const within = (node, offset) => [node, Math.min(offset, node.length ?? node.childNodes.length)];
    selection.setBaseAndExtent(...within(anchorNode, anchorOffset), ...within(focusNode, focusOffset));
    if (selection.toString() !== text) selection.removeAllRanges(); // nobody copies what they did not select
  }

  // --- the state is known only while a bridge that knows it has just answered ------------------
  const iconOf = (page) => page.querySelector("link[rel=icon]");
  const versionOf = (page) => page.querySelector("meta[name=generator]")?.content;
  function showTab(title, icon, isKnown) {
    document.title = title;
    if (iconOf(document).getAttribute("href") !== icon) iconOf(document).setAttribute("href", icon);
    document.body.classList.toggle("not-known", !isKnown);
  }
  function showUnknown(cause) {
    const template = find("unknown"), answer = template.content.firstElementChild.cloneNode(true);
    answer.querySelector("p").textContent = cause;
    patch(find("answer"), answer);
    find("facts").replaceChildren();
    showTab(template.dataset.title, template.dataset.icon, false);
  }
  function show(fresh) {
    const isKnown = !fresh.body.classList.contains("not-known"), hasRows = Boolean(find("find", fresh));
    // A standby has no rows. The last known ones then stay, as they do through a change of leader.
    const hasOtherFrame = hasRows ? !form : form && isKnown;
    if (hasOtherFrame || versionOf(fresh) !== versionOf(document)) { location.reload(); return; }
    showTab(fresh.title, iconOf(fresh).getAttribute("href"), isKnown);
    for (const id of ["facts", "answer", "banners", "footer"]) patch(find(id), find(id, fresh));
    if (!hasRows) return;
    form.toggleAttribute("data-lazy", find("find", fresh).hasAttribute("data-lazy"));
    const rows = new Map([...list.querySelectorAll("li[id]")].map((row) => [row.id, row]));
    for (const id of ["chips", "as-of", "list"]) patch(find(id), find(id, fresh), rows);
    filter();
  }
  // Returns the bridge's page, or else a sentence on why there is none.
  async function ask() {
    const asked = new URLSearchParams(openRows());
    try {
      const answer = await fetch(location.pathname + (asked.size ? "?" + asked : ""), {
        cache: "no-store", headers: {"x-requested-with": "fetch"}, signal: AbortSignal.timeout(10000),
      });
      if (answer.status === 401) return "The token is no longer accepted. Reload the page, and enter the new one.";
      // A proxy's error page is not parsed: its styles would violate this page's policy.
      const fresh = new DOMParser().parseFromString(answer.ok ? await answer.text() : "", "text/html");
      return versionOf(fresh) && find("answer", fresh) ? fresh : `No page came from the bridge (HTTP ${answer.status}).`;
    } catch {
      return "The bridge does not answer.";
    }
  }
  const slowest = 6 * every, pause = () => (document.visibilityState === "visible" ? every : slowest);
  const showAsleep = () => showUnknown("This page was asleep, and asks the bridge again.");
  async function refresh() {
    if (!failures && Date.now() - answeredAt > 3 * pause()) showAsleep();
    if (running) { again = true; return; }
    running = true;
    clearTimeout(timer);
    const fresh = await ask();
    running = false;
    failures = typeof fresh === "string" ? failures + 1 : 0;
    timer = setTimeout(refresh, again ? 0 : Math.min(slowest, pause() * (1 + failures / 2)));
    again = false;
    if (failures) { showUnknown(fresh); return; }
    keepingFocus(() => show(fresh));
    answeredAt = Date.now();
  }
  document.addEventListener("visibilitychange", refresh);
  document.addEventListener("freeze", showAsleep);

  if (form) {
    form.addEventListener("submit", (event) => { event.preventDefault(); remember(); });
    form.elements.q.addEventListener("input", () => { filter(); remember(); });
    document.addEventListener("click", (event) => {
      const link = event.target.closest("[data-state], [data-q], #none a");
      if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
      event.preventDefault();
      if (link.dataset.q !== undefined) search(link.dataset.q, "");
      else if (link.dataset.state !== undefined) search(form.elements.q.value, link.dataset.state);
      else search("", "");
    });
    document.addEventListener("keydown", (event) => {
      if (event.key === "/" && !event.ctrlKey && !event.metaKey && document.activeElement !== form.elements.q) {
        event.preventDefault();
        form.elements.q.focus();
      } else if (event.key === "Escape" && document.activeElement === form.elements.q) search("", state);
    });
    list.addEventListener("toggle", (event) => {
      remember();
      if (event.target.open && event.target.querySelector(".later")) refresh();
    }, true);
  }
  // A page that was asked for with a query has some rows only: the others come at once.
  if (url.search) refresh();
  else timer = setTimeout(refresh, pause());
})();
