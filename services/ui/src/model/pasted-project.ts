/** Converts a compose file that has no folder around it. Only the page that deploys may import this: it is large. */
import { jsonEqual } from "@trireme/api";
import {
  ComposeError,
  type Conversion,
  type ConvertOptions,
  type Project,
  SENT_FOLDER,
  type Sent,
  type StoredSecret,
  convert,
  loadSent,
  localBindsOf,
  sentName,
} from "@trireme/compose";
import { command } from "./links.ts";

export interface Pasted {
  readonly project: string;
  readonly file: string;
  /** The content of `.env`. */
  readonly variables: string;
  readonly removeOrphans?: boolean;
}

type Texts = Omit<Pasted, "project">;

const sentOf = ({ file, variables }: Texts): Sent => ({
  file,
  files: variables.trim() === "" ? {} : { ".env": new TextEncoder().encode(variables) },
});

/** Returns the project name that the file or its variables set. */
export const declaredName = (texts: Texts): string | undefined => sentName(sentOf(texts));

const nameOption = (pasted: Pasted): string | undefined =>
  declaredName(pasted) === pasted.project ? undefined : pasted.project || undefined;

/** Returns the command that deploys the same. */
export function applyCommand(pasted: Pasted): string {
  const name = nameOption(pasted);
  const options = [name === undefined ? [] : ["-p", name], pasted.removeOrphans ? "--remove-orphans" : []];
  return command("tri", "apply", "-f", "compose.yaml", ...options.flat());
}

/** Throws a ComposeError, even if the project needs a build or a path of the user's machine. */
export function loadPasted(pasted: Pasted, secrets: readonly StoredSecret[]): Project {
  const fix = `run \`${applyCommand(pasted)}\` in the project's folder`;
  if (/^apiVersion:/m.test(pasted.file)) {
    throw new ComposeError(
      "value",
      undefined,
      "this page does not apply Kubernetes manifests",
      "run `tri apply -f FILE`",
    );
  }
  const { project } = loadSent(sentOf(pasted), pasted.project, secrets);
  for (const service of project.services.values()) {
    service.get("build")?.fail("this page cannot build images", fix, "key");
    for (const path of localBindsOf({ project }, service)) {
      path.fail(`this page cannot mount ${path.text} from your machine`, `use a named volume, or ${fix}`);
    }
  }
  return project;
}

/**
 * Converts a project as `tri apply` does from a machine that is not a node. `host` is the host name of the page. On a
 * loopback address the cluster may be a local one, and only the command line can check that.
 */
export function convertPasted(project: Project, host: string, known: Omit<ConvertOptions, "target"> = {}): Conversion {
  const conversion = convert(project, { ...known, target: "trireme" });
  const mayBeLocal = /^(?:localhost|127\.[\d.]+|\[::1\])$/.test(host);
  if (!mayBeLocal || jsonEqual(conversion.objects, convert(project, { ...known, target: "local" }).objects))
    return conversion;
  const port = conversion.ports.find(({ object }) => !/-(?:published|nodeport)$/.test(object));
  const message =
    "a port on a loopback address is published differently in a local cluster, which this page cannot detect";
  throw new ComposeError("value", port?.place, message, "run `tri apply`");
}

/** Returns the place, the reason and the fix of an error, in the terms of the page. */
export function describeComposeError({ kind, place, message, fix }: ComposeError): string {
  const where = place && `${place.isSecret ? "Variables, line" : "Line"} ${place.line}, column ${place.column}: `;
  const advice =
    kind === "file"
      ? "this page has only the compose file, and the variables as .env; run `tri apply` in the project's folder"
      : `${fix}${/\s`?--[a-z]/.test(fix) ? "\nOptions belong to `tri apply`; this page has none." : ""}`;
  return `${where ?? ""}${message}\nFix: ${advice}`.replaceAll(`${SENT_FOLDER}/`, "./");
}
