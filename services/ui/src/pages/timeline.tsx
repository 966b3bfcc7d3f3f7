import { useState } from "react";
import { useScope } from "../api/access.ts";
import { NamespaceSelect } from "../components/namespace-select.tsx";
import { Page } from "../components/page.tsx";
import { Timeline } from "../components/timeline.tsx";

export function TimelinePage() {
  const [namespace, setNamespace] = useState<string>();
  const { all, namespaces } = useScope();
  const shown = namespace ?? (all ? undefined : namespaces[0]);
  return (
    <Page
      title="Timeline"
      subtitle="Who changed what, and what failed. Open a change to see its diff, or to undo it."
      command={shown ? `tri history -p ${shown}` : "tri history -A"}
    >
      <Timeline query={{ namespace }} pods={{ namespace }}>
        <NamespaceSelect value={namespace} onChange={setNamespace} />
      </Timeline>
    </Page>
  );
}
