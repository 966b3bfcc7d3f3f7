// The site contains all Markdown files of the repository, so that links to design documents work and search finds them.
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

const DOCS = join(import.meta.dirname, "..");

const asIndex = (path) => path.replace(/README\.md/, "index.md");

/** Returns one group for each section of the manual's index, with the first link of each item. */
function sidebar() {
  const [, ...sections] = readFileSync(join(DOCS, "README.md"), "utf8").split(/^## /m);
  return sections.map((section) => ({
    text: section.split("\n")[0],
    collapsed: false,
    items: [...section.matchAll(/^- \[(.*?)\]\((.*?)\)/gm)].map(([, text, link]) => ({
      text,
      link: posix.join("/docs", asIndex(link)).replace(/(?:index)?\.md$/, ""),
    })),
  }));
}

/** Adapts Markdown that is written for GitHub. */
function adapt(markdown) {
  markdown.core.ruler.before("block", "comments", (state) => {
    state.src = state.src
      .replaceAll(/<!-- run: (\w+).* -->$/gm, "_Run by the test suite `$1`._")
      .replaceAll(/<!-- not run(.*) -->$/gm, "_Not run by a test$1._")
      .replaceAll(/^ *<!--.*-->$/gm, "");
  });
  markdown.core.ruler.push("links", (state) => {
    let isSource = false;
    for (const token of state.tokens.flatMap(({ children }) => children ?? [])) {
      // Vue would interpolate double braces.
      if (token.type === "code_inline") token.attrSet("v-pre", "");
      if (token.type === "link_open") {
        const href = token.attrGet("href");
        isSource = !/^(?:https?:|#)|\.md(?:#|$)/.test(href);
        token.attrSet("href", asIndex(href));
      }
      // Source files and folders are not pages, so their links become text.
      if (isSource && token.type.startsWith("link_")) Object.assign(token, { type: "text", content: "" });
    }
  });
}

/** Returns the anchor that GitHub gives to a heading. */
const slugify = (heading) =>
  heading
    .toLowerCase()
    .replaceAll(/[^\w -]/g, "")
    .replaceAll(" ", "-");

/** Ranks the manual above design documents. It runs in the browser, so it cannot refer to other declarations. */
const boostDocument = (id) => (id.startsWith("/docs/") ? 3 : 1);

/** Resolves Vue for the pages outside of docs/, which cannot find its node_modules. */
const vueOfManual = {
  name: "vue-of-manual",
  enforce: "pre",
  resolveId(id, _importer, { ssr }) {
    if (!/^vue(?:\/|$)/.test(id)) return null;
    return ssr ? { id, external: true } : this.resolve(id, import.meta.filename);
  },
};

/** Fits code into the column: commands wrap, and diagrams and help texts of 86 columns get a smaller font. */
const STYLE = `
  .vp-doc div.language-sh pre code { white-space: pre-wrap; font-size: 13px }
  .vp-doc div.language-text pre code { font-size: 11px; line-height: 1.4; padding: 0 12px }`;

// oxlint-disable-next-line import/no-default-export -- required by VitePress
export default {
  title: "Trireme",
  description: "A container orchestrator with the Kubernetes API",
  head: [
    ["style", {}, STYLE],
    ["link", { rel: "icon", href: "data:," }],
  ],
  srcDir: "..",
  outDir: "../.build/site",
  cacheDir: "../.build/site-cache",
  rewrites: asIndex,
  markdown: { html: false, attrs: { disable: true }, anchor: { slugify }, config: adapt },
  vite: { plugins: [vueOfManual], build: { chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    search: { provider: "local", options: { detailedView: true, miniSearch: { searchOptions: { boostDocument } } } },
    nav: [
      { text: "Manual", link: "/docs/" },
      { text: "Limits", link: "/docs/reference/limits" },
      { text: "Changelog", link: "/CHANGELOG" },
    ],
    sidebar: sidebar(),
  },
};
