import { HOSTNAME_LABEL, isNodeReady } from "@trireme/api";
import { useState } from "react";
import { useList } from "../../api/lists.ts";
import { Button } from "../../components/action.tsx";
import { deferred } from "../../components/deferred.tsx";
import { Notice } from "../../components/page.tsx";
import { counted } from "../../model/format.ts";
import { NODES, VOLUMES } from "../../model/kinds.ts";

const Recover = deferred(async () => (await import("./recover.tsx")).Recover, null);

const MAX_NODES = 5;

/** Offers the recovery of each node that is not ready, and of each removed one that still has volumes. */
export function LostNodes() {
  const [nodes, volumes] = [useList(NODES), useList(VOLUMES).items];
  // The dialog outlasts the notice, which goes with the last volume.
  const [chosen, setChosen] = useState<string>();
  const pinned = volumes.filter(({ spec, status }) => status?.phase === "Bound" && spec.nodeAffinity);
  const byHome = Map.groupBy(pinned, ({ metadata }) => metadata.labels?.[HOSTNAME_LABEL] ?? "");
  const byName = new Map(nodes.items.map((node) => [node.metadata.name, node]));
  const lost = [...new Set([...byName.keys(), ...byHome.keys()])].filter((name) => {
    const node = byName.get(name);
    return nodes.state === "ready" && name !== "" && !(node && isNodeReady(node));
  });
  return (
    <>
      {lost.slice(0, MAX_NODES).map((name) => {
        const held = counted(byHome.get(name)?.length ?? 0, "volume");
        return (
          <Notice key={name}>
            <p>
              {byName.has(name)
                ? `Node ${name} is not ready, and has ${held}. Start it if you can. ` +
                  "If it will not return, recover it, which loses the writes since its last backups."
                : `Node ${name} is removed, but still has ${held}.`}
            </p>
            <Button needs={{ verb: "delete", kind: NODES }} onClick={() => setChosen(name)}>
              Recover {name}…
            </Button>
          </Notice>
        );
      })}
      {chosen && <Recover name={chosen} onClose={() => setChosen(undefined)} />}
    </>
  );
}
