// Renders the blog with the REST API, without a framework. User content is inserted as text only, never as HTML.

const main = document.querySelector("#main");
const served = document.querySelector("#served");

/** How long to retry reads, e.g. while a server is replaced or the database restarts. */
const READ_WITHIN_MS = 10_000;
const RETRY_MS = 500;

const dates = new Intl.DateTimeFormat("en", { dateStyle: "long", timeStyle: "short" });

/** Creates an element with child elements and texts. */
function createElement(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

class ApiError extends Error {
  constructor(status, message, fields = {}) {
    super(message);
    this.status = status;
    this.fields = fields;
  }
}

/** Calls the API. Only GET is retried: a POST may have succeeded although its response was lost. */
async function request(path, options = {}) {
  const deadline = performance.now() + (options.method === undefined ? READ_WITHIN_MS : 0);
  for (;;) {
    try {
      return await requestOnce(path, options);
    } catch (error) {
      const isTemporary = !(error instanceof ApiError) || error.status >= 500;
      if (!isTemporary || performance.now() > deadline) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

async function requestOnce(path, options) {
  const response = await fetch(path, options);
  const result = await response.json().catch(() => ({}));
  if (response.ok) return result;
  throw new ApiError(response.status, result.error ?? `The server returned ${response.status}.`, result.fields);
}

function post(path, values) {
  return request(path, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(values),
  });
}

function byline({ author, createdAt }, ...more) {
  const time = createElement("time", { datetime: createdAt }, dates.format(new Date(createdAt)));
  return createElement("p", { class: "meta" }, author, " · ", time, ...more);
}

const counted = (n, word) => `${n} ${word}${n === 1 ? "" : "s"}`;

// -- views: each returns the title and the content of the page ----------------------------------------------------------

async function listView() {
  const list = createElement("ol", { class: "cards", "aria-label": "Articles" });
  const more = createElement("button", { type: "button" }, "Older articles");
  let last;
  async function load() {
    const page = await request(`/api/articles${last === undefined ? "" : `?before=${last}`}`);
    for (const article of page.articles) list.append(card(article));
    last = page.articles.at(-1)?.id ?? last;
    more.hidden = !page.more;
  }
  more.addEventListener("click", () => void busy(more, load).catch((error) => more.before(alarm(error))));
  await load();
  const head = createElement("h1", {}, "Articles");
  if (last !== undefined) return ["Articles", head, list, more];
  const empty = createElement("div", { class: "state" }, createElement("p", {}, "No articles yet."));
  empty.append(createElement("a", { class: "button", href: "/write" }, "Write the first article"));
  return ["Articles", head, empty];
}

function card(article) {
  const link = createElement("a", { href: `/articles/${article.id}` }, article.title);
  const comments = article.comments === 0 ? [] : [` · ${counted(article.comments, "comment")}`];
  return createElement(
    "li",
    { class: "card" },
    createElement("h2", {}, link),
    byline(article, ...comments),
    createElement("p", {}, article.excerpt.replaceAll(/\/api\/uploads\/\w*/g, "")),
  );
}

/** Replaces the addresses of uploads in a text by their pictures. */
function withPictures(text) {
  const parts = text.split(/(\/api\/uploads\/[\da-f]{64})/);
  return parts.map((part, i) => (i % 2 === 0 ? part : createElement("img", { src: part, alt: "Picture" })));
}

async function articleView(id) {
  const article = await request(`/api/articles/${id}`);
  const heading = createElement("h2", {}, "");
  const list = createElement("ol", { class: "cards", "aria-label": "Comments" });
  const count = () =>
    (heading.textContent = list.children.length === 0 ? "No comments yet" : counted(list.children.length, "comment"));
  const add = (one) =>
    list.append(createElement("li", { class: "card" }, byline(one), createElement("p", { class: "text" }, one.body)));
  for (const one of article.comments) add(one);
  count();
  const form = formOf(
    "Comment",
    [
      { name: "author", label: "Your name", limit: 60, autocomplete: "name" },
      { name: "body", label: "Comment", limit: 2000, rows: 3 },
    ],
    async (values) => {
      add(await post(`/api/articles/${id}/comments`, values));
      count();
      form.reset();
    },
  );
  return [
    article.title,
    createElement(
      "article",
      {},
      createElement("h1", {}, article.title),
      byline(article),
      createElement("div", { class: "text" }, ...withPictures(article.body)),
    ),
    createElement("section", { class: "comments", "aria-label": "Comments" }, heading, list, form),
  ];
}

async function writeView() {
  const picture = createElement("input", { type: "file", accept: "image/png,image/jpeg,image/gif" });
  const form = formOf(
    "Publish",
    [
      { name: "title", label: "Title", limit: 150 },
      { name: "author", label: "Your name", limit: 60, autocomplete: "name" },
      { name: "body", label: "Article", limit: 20000, rows: 12 },
    ],
    async (values) => {
      for (const body of picture.files)
        values.body += `\n${(await request("/api/uploads", { method: "POST", body })).url}`;
      const { id } = await post("/api/articles", values);
      await go(`/articles/${id}`);
    },
  );
  form.lastChild.before(createElement("label", {}, "Picture (optional, up to 1 MB)", picture));
  return [
    "Write",
    createElement("h1", {}, "Write an article"),
    createElement("p", { class: "lead" }, "Subscribers get a mail about it."),
    form,
  ];
}

function missingView() {
  const state = createElement("div", { class: "state" }, createElement("p", {}, "There is nothing at this address."));
  state.append(createElement("a", { class: "button", href: "/" }, "All articles"));
  return ["Not found", createElement("h1", {}, "Not found"), state];
}

function failedView(error) {
  const again = createElement("button", { type: "button" }, "Try again");
  again.addEventListener("click", () => void render());
  const state = createElement("div", { class: "state", role: "alert" }, createElement("p", {}, sentence(error)), again);
  return ["Not available", createElement("h1", {}, "That did not work"), state];
}

// -- forms --------------------------------------------------------------------------------------------------------------

function formOf(verb, fields, send) {
  const form = createElement("form", { novalidate: "" });
  const problems = {};
  for (const { name, label, limit, rows, autocomplete } of fields) {
    const input = createElement(rows === undefined ? "input" : "textarea", {
      name,
      maxlength: limit,
      required: "",
      "aria-describedby": `problem-${name}`,
      ...(rows === undefined ? { autocomplete: autocomplete ?? "off" } : { rows }),
    });
    problems[name] = { input, text: createElement("span", { class: "problem", id: `problem-${name}` }) };
    form.append(createElement("label", {}, label, input, problems[name].text));
  }
  const button = createElement("button", { type: "submit" }, verb);
  form.append(button);
  const showProblems = (messages) => {
    form.querySelector(".alarm")?.remove();
    for (const [name, { input, text }] of Object.entries(problems)) {
      text.textContent = messages[name] ?? "";
      input.setAttribute("aria-invalid", String(messages[name] !== undefined));
    }
    Object.values(problems)
      .find(({ text }) => text.textContent !== "")
      ?.input.focus();
  };
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    showProblems({});
    void busy(button, () => send(Object.fromEntries(new FormData(form)))).catch((error) => {
      showProblems(error.fields ?? {});
      // Invalid fields show their own message; the input is kept.
      if (Object.keys(error.fields ?? {}).length === 0) button.before(alarm(error));
    });
  });
  return form;
}

async function busy(button, work) {
  button.disabled = true;
  try {
    await work();
  } finally {
    button.disabled = false;
  }
}

function alarm(error) {
  return createElement("p", { class: "alarm", role: "alert" }, sentence(error));
}

function sentence(error) {
  return error instanceof ApiError ? error.message : "The blog is not responding. Check your network connection.";
}

// -- navigation ---------------------------------------------------------------------------------------------------------

function viewOf(path) {
  if (path === "/") return listView();
  if (path === "/write") return writeView();
  const id = /^\/articles\/(\d+)$/.exec(path)?.[1];
  return id === undefined ? missingView() : articleView(id);
}

let shown = 0;
/** Delay before a loading message is shown. */
const LOADING_DELAY_MS = 700;

/** Renders the view for the current path. Only the latest call takes effect. */
async function render() {
  const call = ++shown;
  main.setAttribute("aria-busy", "true");
  const waiting = setTimeout(() => {
    if (call === shown) main.replaceChildren(createElement("p", { class: "state", role: "status" }, "One moment …"));
  }, LOADING_DELAY_MS);
  const view = await Promise.resolve()
    .then(() => viewOf(location.pathname))
    .catch((error) => (error.status === 404 ? missingView() : failedView(error)));
  clearTimeout(waiting);
  if (call !== shown) return;
  const [title, ...content] = view;
  document.title = `${title} · The Oar`;
  main.replaceChildren(...content);
  main.removeAttribute("aria-busy");
  void showServer();
}

async function go(path) {
  history.pushState(null, "", path);
  await render();
  scrollTo(0, 0);
  main.focus();
}

async function showServer() {
  const about = await requestOnce("/api/about", {}).catch(() => undefined);
  served.textContent = about === undefined ? "" : `Served by ${about.pod}, version ${about.version}.`;
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='/']");
  const plain = event.button === 0 && !event.metaKey && !event.ctrlKey && !event.shiftKey && !event.altKey;
  // The mailbox is a separate page.
  if (link === null || !plain || link.pathname.startsWith("/mail/")) return;
  event.preventDefault();
  void go(link.pathname);
});
addEventListener("popstate", () => void render());
void render();
