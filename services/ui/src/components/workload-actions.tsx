import {
  type CronJob,
  type Deployment,
  type Job,
  type KubeObject,
  finishedCondition,
  manualRun,
  restartPatch,
} from "@trireme/api";
import { isComposeAutoscaler, isStopped, scales } from "@trireme/contracts";
import { useState } from "react";
import { patch, send } from "../api/http.ts";
import { useList } from "../api/lists.ts";
import { WORKLOAD_KINDS, hasRollouts, isScalable, referenceTo } from "../model/projects.ts";
import { counted } from "../model/format.ts";
import { AUTOSCALERS, CRONJOBS, JOBS, type Kind, PODS, pathOf } from "../model/kinds.ts";
import { command, triCommand } from "../model/links.ts";
import { Button, Confirm, DialogButton } from "./action.tsx";

interface Target {
  readonly kind: Kind;
  readonly object: KubeObject;
}

type DialogProps = Target & { readonly onClose: () => void };

const commandOf = (target: Target, verb: string, suffix = ""): string =>
  command("tri", verb, referenceTo(target) + suffix, "-n", target.object.metadata.namespace);

/** Returns the permission and the obstacle for the button that opens {@link Restart}. */
export const restartRules = ({ kind, object }: Target) => ({
  needs: { verb: "patch", kind, namespace: object.metadata.namespace },
  unless: (object as Deployment).spec.paused === true && "Its rollout is paused.",
});

/** The same for {@link RunNow}. */
export const runRules = ({ object }: Target) => ({
  needs: { verb: "create", kind: JOBS, namespace: object.metadata.namespace },
  unless: Boolean((object as CronJob).status?.active?.length) && "It is running now.",
});

/** The buttons that scale, restart, run, stop and start a workload, as far as its kind allows. */
export function WorkloadActions(target: Target) {
  const { kind, object } = target;
  const { namespace, name } = object.metadata;
  return (
    <>
      {isScalable(kind, object) && (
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
          {...restartRules(target)}
          dialog={(onClose) => <Restart {...target} onClose={onClose} />}
        >
          Restart
        </DialogButton>
      )}
      {kind.kind === CRONJOBS.kind && kind.apiVersion === CRONJOBS.apiVersion && (
        <DialogButton
          label={`Run now: ${name}`}
          {...runRules(target)}
          dialog={(onClose) => <RunNow {...target} onClose={onClose} />}
        >
          Run now
        </DialogButton>
      )}
      <StopButtons name={name} workloads={[target]} />
    </>
  );
}

export function Restart({ onClose, ...target }: DialogProps) {
  const { kind, object } = target;
  const { namespace, name } = object.metadata;
  const { replicas = 1, strategy } = (object as Deployment).spec;
  const stopsFirst = strategy?.type === "Recreate" || (kind.kind === "StatefulSet" && replicas === 1);
  const run = async (): Promise<string> => {
    if (await (await import("../api/release.ts")).releaseRestart(object))
      return `${name} is restarting. If its new containers fail, the old ones return.`;
    await patch(pathOf(kind, namespace, name), restartPatch(Date.now()));
    return `${name} is restarting.`;
  };
  return (
    <Confirm
      title={`Restart ${name}`}
      verb="Restart"
      command={commandOf(target, "restart")}
      run={run}
      onClose={onClose}
    >
      <p>
        {stopsFirst
          ? `${name} stops first, and is unavailable until it has started again.`
          : `The containers of ${name} are replaced step by step, as in an update.`}{" "}
        Its volumes are kept. Files that it has written elsewhere are lost.
      </p>
    </Confirm>
  );
}

export function RunNow({ onClose, ...target }: DialogProps) {
  const { namespace, name } = target.object.metadata;
  const run = async (): Promise<string> => {
    await send("POST", pathOf(JOBS, namespace), manualRun(target.object as CronJob));
    return `${name} is running.`;
  };
  return (
    <Confirm
      title={`Run ${name} now`}
      verb="Run"
      command={triCommand(["run", name], namespace)}
      {...runRules(target)}
      run={run}
      onClose={onClose}
    >
      <p>This starts one additional run, with the same data as a scheduled run. The schedule does not change.</p>
    </Confirm>
  );
}

/** Like `tri scale`, it sets the minimum of a service with `autoscale`, whose autoscaler would undo another change. */
function Scale({ onClose, ...target }: DialogProps) {
  const { metadata, spec } = target.object as Deployment;
  const { namespace, name } = metadata;
  const autoscalers = useList(AUTOSCALERS, { namespace }).items;
  const own = autoscalers.find((one) => scales(one, target.kind.kind, name) && isComposeAutoscaler(one, target.object));
  const [text, setText] = useState(String(spec.replicas ?? 1));
  const replicas = Number(text);
  const scale = () => patch(`${pathOf(target.kind, namespace, name)}/scale`, { spec: { replicas } });
  const run = async (): Promise<string> => {
    // An autoscaler is inactive at zero replicas.
    if (own === undefined || replicas === 0) {
      await scale();
      return `${name} is scaled to ${counted(replicas, "replica")}.`;
    }
    const range = { minReplicas: replicas, maxReplicas: Math.max(replicas, own.spec.maxReplicas) };
    await patch(pathOf(AUTOSCALERS, namespace, own.metadata.name), { spec: range });
    if (spec.replicas === 0) await scale();
    return `${name} is scaled to at least ${counted(replicas, "replica")}.`;
  };
  return (
    <Confirm
      title={`Scale ${name}`}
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
        {own === undefined
          ? "An autoscaler, or the next apply of a file that sets the replicas, changes the number again."
          : "This sets the minimum of its autoscaler, until the next release."}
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
  const references = workloads.map(referenceTo);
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
