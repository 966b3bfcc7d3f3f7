import type { Registry } from "./registry.ts";

/** Renders a page: metrics in the Prometheus text format, or a JSON object. */
export type Page = () => Promise<string>;

/** Key of the global that exposes a worker thread's pages to its parent; see services/control. */
const THREAD_PAGES = Symbol.for("trireme.pages");

/** Registers a page for this worker thread. The parent serves it alongside the thread's registry. */
export function registerPage(name: string, page: Page): void {
  const holder = globalThis as Record<symbol, unknown>;
  const pages = (holder[THREAD_PAGES] ?? new Map<string, Page>()) as Map<string, Page>;
  pages.set(name, page);
  holder[THREAD_PAGES] = pages;
}

/** Returns the page that renders a registry. */
export function registryPage(registry: Registry): Page {
  return () => registry.render();
}
