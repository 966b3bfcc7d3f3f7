import { Store } from "../api/store.ts";

const KEY = "trireme.theme";
const system = matchMedia("(prefers-color-scheme: dark)");

export const isDark = new Store(false);

function apply(): void {
  isDark.set((localStorage.getItem(KEY) ?? (system.matches ? "dark" : "light")) === "dark");
  document.documentElement.style.colorScheme = isDark.get() ? "dark" : "light";
}

system.addEventListener("change", apply);
apply();

/** Switches to the other theme. If that is the system's, the page follows the system again. */
export function toggleTheme(): void {
  if (isDark.get() !== system.matches) localStorage.removeItem(KEY);
  else localStorage.setItem(KEY, isDark.get() ? "light" : "dark");
  apply();
}
