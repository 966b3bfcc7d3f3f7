import { type Files, type LoadOptions, type Project, loadProject } from "../src/index.ts";

/** Loads a project in the folder /shop from memory. Files that start with `#!` are executable. */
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
      if (text !== undefined) return { type: "file", bytes: text.length, isExecutable: text.startsWith("#!") };
      return files.list(path).length > 0 ? { type: "folder", bytes: 0, isExecutable: true } : undefined;
    },
  };
  return loadProject({ paths: ["/shop/compose.yaml"], files, environment: new Map(), ...options });
}
