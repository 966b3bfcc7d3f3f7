import { BINDINGS, Binding, type KubeObject, PODS, type Resource, decodeStrict } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { BINDINGS_PER_TXN, type BindingOutcome, type Bindings, type PodBinding } from "../registry/binding.ts";
import { adoptPath } from "../registry/metadata.ts";
import type { Registry } from "../registry/registry.ts";
import type { Caller, Target, WriteOptions } from "../request/request.ts";

interface Parts {
  readonly registry: Registry;
  readonly bindings: Bindings;
}

/**
 * Serves a create of `pods/binding` or `bindings`, and returns the warnings and the details of its Status. As an
 * extension, `bindings` accepts a BindingList. It succeeds with one cause for each item that was not bound.
 */
export async function createBinding(
  parts: Parts,
  caller: Caller,
  target: Target,
  body: unknown,
  options: WriteOptions,
): Promise<{ readonly warnings: readonly string[]; readonly details?: object }> {
  const { kind, items } = (body ?? {}) as { kind?: unknown; items?: unknown };
  if (target.resource !== BINDINGS || kind !== "BindingList") {
    const { binding, warnings } = decodeBinding(target, body, options);
    const reviewed = await review(parts, caller, binding, options.dryRun === true);
    await parts.bindings.bind(caller, binding, options.dryRun);
    return { warnings: [...warnings, ...reviewed] };
  }
  if (!Array.isArray(items) || items.length > BINDINGS_PER_TXN) {
    throw new TriremeError("BadRequest", `items must be a list of at most ${BINDINGS_PER_TXN} bindings`);
  }
  if (options.dryRun === true) throw new TriremeError("BadRequest", "dryRun is not supported for a BindingList");
  const decoded = items.map((item: unknown) => decodeBinding(target, item, options));
  const outcomes = await bindAll(
    parts,
    caller,
    decoded.map(({ binding }) => binding),
  );
  const causes = outcomes.flatMap((one, i) =>
    "error" in one ? [{ field: `items[${i}]`, reason: one.error.code, message: one.error.message }] : [],
  );
  return { warnings: decoded.flatMap(({ warnings }) => warnings), details: { causes } };
}

/** Runs admission on each binding and applies those that are admitted. */
async function bindAll(parts: Parts, caller: Caller, bindings: readonly PodBinding[]): Promise<BindingOutcome[]> {
  const refusals = await Promise.all(
    bindings.map((binding) => review(parts, caller, binding, false).then(() => undefined, errorFrom)),
  );
  const admitted = bindings.filter((_, i) => refusals[i] === undefined);
  const outcomes = (await parts.bindings.bindAll(caller, admitted)).values();
  return refusals.map((error) => (error === undefined ? outcomes.next().value! : { error }));
}

function decodeBinding(
  at: Target,
  body: unknown,
  options: WriteOptions,
): { binding: PodBinding; warnings: readonly string[] } {
  const { object, warnings } = decodeStrict(Binding, body, options.fieldValidation ?? "Ignore", options.repeated);
  const { metadata, target } = adoptPath(BINDINGS, object as Binding, at.namespace, at.name);
  const { name, namespace, uid = "" } = metadata;
  const invalid = (problem: string): TriremeError =>
    new TriremeError("Invalid", `Binding "${name ?? ""}" is invalid: ${problem}`);
  if (!name) throw invalid("metadata.name: Required value");
  if (!target?.name) throw invalid("target.name: Required value");
  if (target.kind && target.kind !== "Node") {
    throw invalid(`target.kind: Unsupported value: "${target.kind}": supported values: "Node", "<empty>"`);
  }
  return { binding: { namespace: namespace!, pod: name, uid, node: target.name }, warnings };
}

/** Admission sees every binding as a create of `pods/binding`, so that one rule covers all ways to bind a pod. */
function review(
  { registry }: Parts,
  caller: Caller,
  binding: PodBinding,
  isDryRun: boolean,
): Promise<readonly string[]> {
  const { namespace, pod: name, uid, node } = binding;
  const object = {
    apiVersion: "v1",
    kind: "Binding",
    metadata: { name, namespace, ...(uid === "" ? {} : { uid }) },
    target: { kind: "Node", name: node },
  };
  const target = { resource: PODS as Resource, namespace, name, subresource: "binding" };
  return registry.review(caller, target, "CREATE", object as KubeObject, isDryRun);
}
