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
  /** Set for a volume or a missing path, which may contain any file. */
  readonly isUnknown?: true;
  /** Throws a ComposeError if the content is not available. */
  readonly read: () => string;
}

interface Mount {
  readonly at: Value;
  readonly target: string;
  /** A path on the user's machine. Without it and `content`, only Docker has the files. */
  readonly source: Value | undefined;
  readonly content?: Value | undefined;
}

/** Returns the volumes, configs and secrets of a service. */
export function mountsOf({ root }: Project, service: Value): Mount[] {
  const volumes = service.list("volumes").flatMap((at): Mount[] => {
    const type = at.get("type")?.text;
    const target = resolvePath("/", at.require("target").text);
    return type === "tmpfs" ? [] : [{ at, target, source: type === "bind" ? at.given("source") : undefined }];
  });
  const stored = Object.entries({ configs: "/", secrets: "/run/secrets" }).flatMap(([section, folder]) =>
    service.list(section).map((at): Mount => {
      const key = at.require("source").text;
      const definition = root.get(section)?.fields.get(key);
      const target = resolvePath(folder, at.given("target")?.text ?? key);
      return { at, target, source: definition?.given("file"), content: definition?.given("content") };
    }),
  );
  return [...volumes, ...stored];
}

/** Returns the files at or below a path of a container, and the mounts there whose files are unknown. */
export function mountedFiles(project: Project, service: Value, wanted: string): MountedFile[] {
  const { files } = project;
  const mounts = mountsOf(project, service);
  const walk = (mount: Mount, path: string, target: string, depth: number): MountedFile[] => {
    if (!isWithin(target, wanted) && !isWithin(wanted, target)) return [];
    const innermost = isWithin(target, wanted) ? target : wanted;
    const hides = (other: Mount): boolean =>
      other.target.length > mount.target.length && isWithin(innermost, other.target);
    if (mounts.some(hides)) return [];
    const file = { target, path, mount: mount.at };
    const unreadable = (reason: string) => (): never =>
      mount.at.fail(
        `${target} may restrict access, and cannot be read: ${reason}`,
        "mount a copy of it from the project's folder; if it has no settings of yours, remove the mount",
      );
    const { content, source } = mount;
    if (source === undefined && content !== undefined)
      return [{ ...file, path: content.origin.place.file, read: () => content.text }];
    if (source === undefined) return [{ ...file, isUnknown: true, read: unreadable("only Docker has its content") }];
    const info = files.stat(path);
    if (info === undefined) return [{ ...file, isUnknown: true, read: unreadable(`${path} does not exist`) }];
    if (info.type === "folder") {
      if (depth === MAX_DEPTH) return [{ ...file, isUnknown: true, read: unreadable("it is nested too deeply") }];
      const next = depth + Number(isWithin(target, wanted));
      const names = files.list(path).toSorted();
      return names.flatMap((name) => walk(mount, `${path}/${name}`, `${target}/${name}`, next));
    }
    if (!isWithin(target, wanted)) return [];
    if (info.type !== "file" || info.bytes > MAX_BYTES)
      return [{ ...file, read: unreadable("it is not a file of at most 1 MiB") }];
    return [{ ...file, read: () => new TextDecoder().decode(files.read(path)) }];
  };
  return mounts.flatMap((mount) => walk(mount, mount.source?.path() ?? "", mount.target, 0));
}

/** Like {@link mountedFiles}, but fails for a mount whose files are unknown. */
export function knownFiles(project: Project, service: Value, wanted: string): MountedFile[] {
  const found = mountedFiles(project, service, wanted);
  found.find(({ isUnknown }) => isUnknown)?.read();
  return found;
}
