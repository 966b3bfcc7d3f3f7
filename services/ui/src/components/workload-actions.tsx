import { type Deployment, type KubeObject, restartPatch } from "@trireme/api";
import { useState } from "react";
import { patch } from "../api/http.ts";
import { hasRollouts } from "../model/projects.ts";
import { counted } from "../model/format.ts";
import { type Kind, pathOf } from "../model/kinds.ts";
import { command } from "../model/links.ts";
import { Confirm, DialogButton } from "./action.tsx";
import { StopButtons } from "./stop-buttons.tsx";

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
