import { claimsOf } from "@trireme/api";
import {
  LOCAL_PATH_PROVISIONER,
  MAX_LOSS,
  MAX_LOSS_RANGE,
  formatMaxLoss,
  keepsWritesInMemory,
  parseMaxLoss,
} from "@trireme/contracts";
import type { Claim, Context, Draft } from "../context.ts";
import { isExternal } from "../stored-files.ts";
import { classOf, hasDriver, isEverywhere, writersOf } from "./classes.ts";

const KEY = "x-trireme.max_loss";

/**
 * Returns the annotation for the `max_loss` of a volume, or else of its project. The project's also covers claims that
 * have no place for a key, such as anonymous volumes: a service continues only if all its volumes do.
 */
export function maxLossOf(context: Context, claim: Claim): Record<string, string> {
  const { definition, existing, folder, holdsData, name, nfs } = claim;
  const own = definition.given(KEY);
  const value = own ?? context.project.root.given(KEY);
  if (value === undefined || value.text === "none") return {};
  const text = formatMaxLoss(value.seconds() * 1000);
  if (parseMaxLoss(text) === undefined) value.fail(`max_loss must be ${MAX_LOSS_RANGE}`, "use a time such as 2m");
  const replicated = writersOf(context, claim).find(({ source }) =>
    source.given("x-trireme.standbys")?.text.match(/[1-9]/),
  );
  if (replicated) return own?.fail(`${replicated.key} has standbys, which lose no commit`, "remove max_loss") ?? {};
  const skip = (reason: string): Record<string, string> => {
    if (holdsData) context.warnings.add(`max_loss has no effect on the volume ${name}, which ${reason}`);
    return {};
  };
  if (isExternal(definition)) {
    own?.fail(`the volume ${name} is external`, `set max_loss in its own project, or annotate its claim: ${MAX_LOSS}`);
    return skip("is external");
  }
  if (folder) {
    own?.fail(`the volume ${name} is a folder of a machine`, "remove driver_opts, or max_loss");
    return skip("is a folder of a machine");
  }
  const provisioner = existing?.provisioner ?? classOf(context, claim)?.provisioner ?? LOCAL_PATH_PROVISIONER;
  // The class may come from a variable, so that one file serves clusters with and without shared storage.
  if (nfs || context.isPortable || provisioner !== LOCAL_PATH_PROVISIONER)
    return skip("is not of Trireme's class local-path");
  for (const { key } of writersOf(context, claim).filter(({ container }) => keepsWritesInMemory(container))) {
    // Redis ignores its dump if it starts with that option, and finds no append-only file.
    context.warnings.add(
      `max_loss does not limit what ${key} loses, since it may keep its writes only in memory; if it has data, ` +
        "first run `CONFIG SET appendonly yes` in it, and then start it with `--appendonly yes`",
    );
  }
  return { [MAX_LOSS]: text };
}

/** Whether a pod mounts a claim that never continues on another node by itself. */
export function waitsForItsNode(context: Context, { spec }: Draft): boolean {
  return claimsOf(spec)
    .map((name) => context.claims.get(name)!)
    .some((one) => !isEverywhere(context, one) && !hasDriver(context, one) && !(MAX_LOSS in maxLossOf(context, one)));
}
