import type { Pod } from "@trireme/api";
import { type ReactNode, useRef, useState } from "react";
import { PODS } from "../model/kinds.ts";
import { command } from "../model/links.ts";
import { Button } from "./action.tsx";
import { Terminal } from "./deferred.tsx";
import { Command, Empty, Notice, Select } from "./page.tsx";

/** Opens a terminal in one of the running containers of `pods`. */
export function Shell({
  namespace,
  pods,
  controls,
}: {
  namespace: string;
  pods: readonly Pod[];
  controls?: ReactNode;
}) {
  const targets = pods.flatMap(({ metadata, status }) =>
    (status?.containerStatuses ?? []).flatMap(({ name, state }) => (state?.running ? `${metadata.name}/${name}` : [])),
  );
  const [chosen, setChosen] = useState("");
  const [session, setSession] = useState<{ readonly id: number; readonly target: string; readonly ending?: string }>();
  const toolbar = useRef<HTMLDivElement>(null);
  const target = targets.includes(chosen) ? chosen : (targets[0] ?? "");
  const [pod = "", container = ""] = (session?.target ?? target).split("/");
  return (
    <div className="stack">
      <div className="toolbar" ref={toolbar}>
        {controls}
        {target && (
          <Select label="Container" value={target} onChange={setChosen} options={targets.map((one) => [one, one])} />
        )}
        <Button
          variant="primary"
          needs={{ verb: "create", kind: PODS, subresource: "exec", namespace }}
          unless={target === "" && "No container is running."}
          onClick={() => setSession({ id: Date.now(), target })}
        >
          Open terminal
        </Button>
        {session && <span className="muted">F6 moves the focus out of the terminal.</span>}
      </div>
      {session === undefined && (
        <Empty title={target ? "A terminal runs a shell in the container." : "No container is running."}>
          {target && "The audit log records that it was opened."}
        </Empty>
      )}
      {session?.ending && <Notice tone="idle">{session.ending}</Notice>}
      {session && (
        <Terminal
          key={session.id}
          namespace={namespace}
          pod={pod}
          container={container}
          onEnd={(ending) => setSession({ ...session, ending })}
          onLeave={() => toolbar.current?.querySelector("button")?.focus()}
        />
      )}
      {session?.ending && /not found|no such file/i.test(session.ending) && (
        <div className="row">
          The image has no shell. This adds a container with one:
          <Command
            text={command("kubectl", "debug", "-it", pod, "-n", namespace, "--image=busybox", `--target=${container}`)}
          />
        </div>
      )}
    </div>
  );
}
