import { LOCAL_PATH_PROVISIONER, MAX_LOSS, MAX_LOSS_RANGE, formatMaxLoss, parseMaxLoss } from "@trireme/contracts";
import type { Claim, Context } from "../context.ts";
import { isExternal } from "../stored-files.ts";
import { classOf, writersOf } from "./classes.ts";

/** Returns the annotation for a volume's `x-trireme.max_loss`. Fails or warns if the volume cannot have one. */
export function maxLossOf(context: Context, claim: Claim): Record<string, string> {
  const { definition, existing, folder, name, nfs } = claim;
  const value = definition.given("x-trireme.max_loss");
  if (value === undefined) return {};
  const text = formatMaxLoss(value.seconds() * 1000);
  if (parseMaxLoss(text) === undefined) value.fail(`max_loss must be ${MAX_LOSS_RANGE}`, "use a time such as 2m");
  if (isExternal(definition))
    value.fail(`the volume ${name} is external`, `set max_loss in its own project, or annotate its claim: ${MAX_LOSS}`);
  if (folder) value.fail(`the volume ${name} is a folder of a machine`, "remove driver_opts, or max_loss");
  const replicated = writersOf(context, claim).find(({ source }) =>
    source.given("x-trireme.standbys")?.text.match(/[1-9]/),
  );
  if (replicated) value.fail(`${replicated.key} has standbys, which lose no commit`, "remove max_loss");
  const provisioner = existing?.provisioner ?? classOf(context, claim)?.provisioner ?? LOCAL_PATH_PROVISIONER;
  if (!nfs && !context.isPortable && provisioner === LOCAL_PATH_PROVISIONER) return { [MAX_LOSS]: text };
  // The class may come from a variable, so that one file serves clusters with and without shared storage.
  context.warnings.add(`max_loss has no effect on the volume ${name}, which is not of Trireme's class local-path`);
  return {};
}
