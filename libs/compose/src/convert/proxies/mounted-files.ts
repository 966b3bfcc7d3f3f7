import { isWithin, resolvePath } from "../../files.ts";
import type { Project } from "../../load/load.ts";
import type { Value } from "../../value.ts";

/** Limits for the search of a proxy's settings, which may share a folder with its logs. */
const MAX_BYTES = 2 ** 20;
const MAX_DEPTH = 3;

export interface MountedFile {
  /** The path in the container. */
  readonly target: string;
  /** The path on the user's machine. */
  readonly path: string;
  readonly mount: Value;
  readonly read: () => string;
}

/** Returns the files at or below a path of a container that come from bind mounts, configs and secrets. */
export function mountedFiles({ files, root }: Project, service: Value, wanted: string): MountedFile[] {
  const walk = (mount: Value, path: string, target: string, depth: number): MountedFile[] => {
    if (!isWithin(target, wanted) && !isWithin(wanted, target)) return [];
    const info = files.stat(path);
    if (info?.type === "folder" && depth < MAX_DEPTH) {
      const next = depth + Number(isWithin(target, wanted));
      return files
        .list(path)
        .toSorted()
        .flatMap((name) => walk(mount, `${path}/${name}`, `${target}/${name}`, next));
    }
    if (info?.type !== "file" || info.bytes > MAX_BYTES || !isWithin(target, wanted)) return [];
    return [{ target, path, mount, read: () => new TextDecoder().decode(files.read(path)) }];
  };
  const binds = service.list("volumes").flatMap((mount) => {
    const source = mount.get("type")?.text === "bind" ? mount.given("source") : undefined;
    return source ? walk(mount, source.path(), resolvePath("/", mount.require("target").text), 0) : [];
  });
  const stored = Object.entries({ configs: "/", secrets: "/run/secrets" }).flatMap(([section, folder]) =>
    service.list(section).flatMap((mount): MountedFile[] => {
      const key = mount.require("source").text;
      const target = resolvePath(folder, mount.given("target")?.text ?? key);
      const definition = root.get(section)?.fields.get(key);
      const file = definition?.given("file");
      const content = definition?.given("content");
      if (file !== undefined) return walk(mount, file.path(), target, 0);
      if (content === undefined || !isWithin(target, wanted)) return [];
      return [{ target, path: content.origin.place.file, mount, read: () => content.text }];
    }),
  );
  return [...binds, ...stored];
}
