import { type Deployment, type Job, type KubeObject, finishedCondition, restartPatch } from "@trireme/api";
import { isStopped } from "@trireme/extensions";
import { useState } from "react";
import { patch } from "../api/http.ts";
import { WORKLOAD_KINDS, hasRollouts } from "../model/projects.ts";
import { counted } from "../model/format.ts";
import { type Kind, PODS, pathOf } from "../model/kinds.ts";
import { command, triCommand } from "../model/links.ts";
import { Button, Confirm, DialogButton } from "./action.tsx";

interface Target {
  readonly kind: Kind;
  readonly object: KubeObject;
}

const commandOf = ({ kind, object: { metadata } }: Target, verb: string, suffix = ""): string =>
  command("tri", verb, `${kind.kind.toLowerCase()}/${metadata.name}${suffix}`, "-n", metadata.namespace);

/** The buttons that scale, restart, stop and start a workload, as far as its kind allows. */
export function WorkloadActions(target: Target) {
  const { kind, object } = target;
  const { namespace, name } = object.metadata;
  const restart = async (): Promise<string> => {
    if (await (await import("../api/release.ts")).releaseRestart(object))
      return `${name} is restarting. If its new pods fail, the old ones return.`;
    await patch(pathOf(kind, namespace, name), restartPatch(Date.now()));
    return `${name} is restarting.`;
  };
  return (
    <>
      {hasRollouts(kind) && kind.kind !== "DaemonSet" && (
        <DialogButton
          label={`Scale ${name}`}
          needs={{ verb: "patch", kind, subresource: "scale", namespace }}
          dialog={(onClose) => <Scale {...target} onClose={onClose} />}
        >
          Scale
        </DialogButton>
      )}
      {hasRollouts(kind) && (
        <DialogButton
          label={`Restart ${name}`}
          needs={{ verb: "patch", kind, namespace }}
          unless={(object as Deployment).spec.paused === true && "Its rollout is paused."}
          dialog={(onClose) => (
            <Confirm
              title={`Restart ${name}`}
              verb="Restart"
              command={commandOf(target, "restart")}
              run={restart}
              onClose={onClose}
            >
              <p>This replaces all its pods, in the same way as an update.</p>
            </Confirm>
          )}
        >
          Restart
        </DialogButton>
      )}
      <StopButtons name={name} workloads={[target]} />
    </>
  );
}

function Scale({ onClose, ...target }: Target & { onClose: () => void }) {
  const { metadata, spec } = target.object as Deployment;
  const [text, setText] = useState(String(spec.replicas ?? 1));
  const run = async (): Promise<string> => {
    await patch(`${pathOf(target.kind, metadata.namespace, metadata.name)}/scale`, {
      spec: { replicas: Number(text) },
    });
    return `${metadata.name} is scaled to ${counted(Number(text), "pod")}.`;
  };
  return (
    <Confirm
      title={`Scale ${metadata.name}`}
      verb="Scale"
      command={commandOf(target, "scale", `=${text}`)}
      run={run}
      onClose={onClose}
    >
      <label className="row">
        Replicas
        <input
          type="number"
          min={0}
          required
          value={text}
          onFocus={(event) => event.target.select()}
          onChange={(event) => setText(event.target.value)}
        />
      </label>
      <p className="muted">
        An autoscaler, or the next apply of a file that sets the replicas, changes the number again.
      </p>
    </Confirm>
  );
}

interface StopProps {
  /** Of the service or the project. */
  readonly name: string;
  readonly workloads: readonly Target[];
}

const TEXTS = {
  Stop: "Volumes and numbers of replicas are kept. A service stops before those that it depends on, so keep this page open until all have stopped.",
  Start: "This also starts the services that it depends on.",
};

/** Offers to stop what runs, and to start what is stopped. */
export function StopButtons({ name, workloads: all }: StopProps) {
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
