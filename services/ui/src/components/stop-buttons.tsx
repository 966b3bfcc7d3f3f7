import { type Job, type KubeObject, finishedCondition } from "@trireme/api";
import { isStopped } from "@trireme/extensions";
import { useState } from "react";
import { type Kind, PODS } from "../model/kinds.ts";
import { triCommand } from "../model/links.ts";
import { WORKLOAD_KINDS } from "../model/projects.ts";
import { Button, Confirm } from "./action.tsx";

interface Props {
  /** Of the service or the project. */
  readonly name: string;
  readonly workloads: readonly { readonly kind: Kind; readonly object: KubeObject }[];
}

const TEXTS = {
  Stop: "Volumes and numbers of replicas are kept. A service stops before those that it depends on, so keep this page open until all have stopped.",
  Start: "This also starts the services that it depends on.",
};

/** Offers to stop what runs, and to start what is stopped. */
export function StopButtons({ name, workloads: all }: Props) {
  const workloads = all.filter(
    ({ kind, object }) =>
      kind.kind !== PODS.kind &&
      WORKLOAD_KINDS.some((one) => one.kind === kind.kind && one.apiVersion === kind.apiVersion) &&
      !(kind.kind === "Job" && (finishedCondition((object as Job).status) || object.metadata.ownerReferences)),
  );
  const objects = workloads.map(({ kind, object }) => ({ ...object, kind: kind.kind }));
  const { namespace } = objects[0]?.metadata ?? {};
  const references = objects.map(({ kind, metadata }) => `${kind.toLowerCase()}/${metadata.name}`);
  const run = async (verb: "Stop" | "Start"): Promise<string> => {
    await (await import("../api/stop.ts")).stopOrStart(verb, objects);
    return `${verb === "Stop" ? "Stopped" : "Starting"} ${name}.`;
  };
  const [opened, open] = useState<"Stop" | "Start">();
  const verbs = (["Stop", "Start"] as const).filter((verb) =>
    objects.some((one) => isStopped(one) === (verb === "Start")),
  );
  // The dialog outlasts its button, which changes as soon as the first write is done.
  return (
    <>
      {verbs.map((verb, i) => (
        <Button
          key={i}
          label={`${verb} ${name}`}
          needs={{ verb: "patch", kind: workloads[0]!.kind, namespace }}
          onClick={() => open(verb)}
        >
          {verb}
        </Button>
      ))}
      {opened && (
        <Confirm
          title={`${opened} ${name}`}
          verb={opened}
          danger={opened === "Stop"}
          command={triCommand([opened.toLowerCase(), ...references], namespace)}
          run={() => run(opened)}
          onClose={() => open(undefined)}
        >
          <p>{TEXTS[opened]}</p>
        </Confirm>
      )}
    </>
  );
}
