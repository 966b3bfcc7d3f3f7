import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { loadKubeconfig } from "@trireme/client";
import { replaceFileSync } from "@trireme/system";
import { isMap, isSeq, parse, parseDocument } from "yaml";
import { withPlace } from "../errors/classify.ts";
import { cliError } from "../errors/problem.ts";

const SECTIONS = ["clusters", "users", "contexts"] as const;
const EMPTY = "apiVersion: v1\nkind: Config\n";

/** A kubeconfig that Trireme has written. Its cluster, user and context have the same name. */
type Generated = Record<(typeof SECTIONS)[number], [{ name: string }]> & { "current-context": string };

/**
 * Merges a generated kubeconfig into the text of another. Replaces the cluster and user of the same name. Keeps all
 * other entries and comments, including a context of the same name, which may set a namespace.
 */
export function mergeKubeconfig(text: string, generated: string, makeCurrent: boolean): string {
  const added = parse(generated) as Generated;
  const document = parseDocument(parseDocument(text).contents === null ? `${text}\n${EMPTY}`.trimStart() : text);
  if (document.errors.length > 0 || !isMap(document.contents))
    throw cliError("invalid-kubeconfig", "the file is not a kubeconfig");
  for (const section of SECTIONS) {
    const [entry] = added[section];
    const list: unknown = document.get(section);
    if (!isSeq(list) || list.items.length === 0) {
      document.set(section, [entry]);
      continue;
    }
    const at = list.items.findIndex((item) => isMap(item) && item.get("name") === entry.name);
    if (at < 0) list.add(entry);
    else if (section !== "contexts") list.set(at, entry);
  }
  if (makeCurrent) document.set("current-context", added["current-context"]);
  // kubectl parses a file that starts with a brace as JSON.
  return document.contents.flow
    ? `${JSON.stringify(document, null, 2)}\n`
    : document.toString({ lineWidth: 0, indentSeq: false });
}

/** Merges the generated kubeconfig with the context `name` into the caller's files. Returns its file and the current context. */
export async function mergeIntoFiles(
  files: readonly string[],
  name: string,
  generated: string,
  useContext: boolean,
): Promise<{ file: string; current: string }> {
  const own = loadKubeconfig(files.filter(existsSync));
  const file = own.cluster.get(name)?.file ?? own.files[0] ?? files[0]!;
  const current = useContext ? name : (own.currentContext ?? name);
  // The first file determines the current context.
  for (const path of new Set([file, ...(useContext ? own.files.slice(0, 1) : [])])) {
    await withPlace(path, () => updateKubeconfig(path, (text) => mergeKubeconfig(text, generated, current === name)));
  }
  return { file, current };
}

/** Replaces a kubeconfig atomically, under kubectl's lock. A symbolic link is kept. */
export function updateKubeconfig(file: string, update: (text: string) => string): void {
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  const exists = existsSync(file);
  const path = exists ? realpathSync(file) : file;
  const lock = `${file}.lock`;
  writeFileSync(lock, "", { flag: "wx" });
  try {
    replaceFileSync(path, update(exists ? readFileSync(path, "utf8") : ""));
  } finally {
    rmSync(lock, { force: true });
  }
}
