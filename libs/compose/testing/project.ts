import { type Files, type LoadOptions, type Project, loadProject } from "../src/index.ts";

/** Loads a project in the folder /shop from memory. Files that start with `#!` are executable, and `*.key` is private. */
export function projectOf(
  compose: string,
  others: Record<string, string> = {},
  options: Partial<LoadOptions> = {},
): Project {
  const texts = new Map(
    Object.entries({ "compose.yaml": compose, ...others }).map(([path, text]) => [`/shop/${path}`, text]),
  );
  const files: Files = {
    read: (path) => new TextEncoder().encode(texts.get(path)),
    list(path) {
      const below = [...texts.keys()].filter((other) => other.startsWith(`${path}/`));
      return [...new Set(below.map((other) => other.slice(path.length + 1).split("/")[0]!))];
    },
    stat(path) {
      const text = texts.get(path);
      const mode = path.endsWith(".key") ? 0o600 : text?.startsWith("#!") ? 0o755 : 0o644;
      if (text !== undefined) return { type: "file", bytes: text.length, mode, uid: 1000, gid: 1000 };
      return files.list(path).length > 0 ? { type: "folder", bytes: 0, mode: 0o755, uid: 1000, gid: 1000 } : undefined;
    },
  };
  return loadProject({ paths: ["/shop/compose.yaml"], files, environment: new Map(), ...options });
}
