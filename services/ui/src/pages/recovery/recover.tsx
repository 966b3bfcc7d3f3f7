import { useQuery } from "@tanstack/react-query";
import { isNodeReady } from "@trireme/api";
import { planRecovery, runRecovery } from "@trireme/operations";
import { useState } from "react";
import { useList } from "../../api/lists.ts";
import { operationsApi } from "../../api/operations.ts";
import { Operation, Refusal } from "../../components/operation.tsx";
import { Checkbox, Command, Facts, Loading, Notice, Select } from "../../components/page.tsx";
import { NODES } from "../../model/kinds.ts";
import { command } from "../../model/links.ts";

export function Recover({ name, onClose }: { name: string; onClose: () => void }) {
  const [to, setTo] = useState("");
  const [restores, setRestores] = useState(false);
  const ready = useList(NODES).items.filter(isNodeReady);
  const { data: plan, error } = useQuery({
    queryKey: ["recover", name, to, restores],
    queryFn: () =>
      planRecovery(operationsApi(), {
        node: name,
        ...(to && { to }),
        ...(restores && { survivingVolumes: "Restore" }),
      }),
    // The plan must not change under its reader.
    staleTime: Infinity,
    gcTime: 0,
    retry: false,
  });
  const leaveStore = plan?.isServer && (
    <Notice>
      <p>{name} is also a server. It counts for the quorum until you run this on another server:</p>
      <Command text={command("tri", "server", "remove", name)} />
    </Notice>
  );
  return (
    <Operation
      danger
      title={`Recover ${name}`}
      verb="Recover"
      command={command("tri", "node", "recover", name, to !== "" && `--to=${to}`, restores && "--restore-surviving")}
      unless={plan === undefined && "There is no plan."}
      meanwhile="The recovery is running. It continues if you close the page."
      run={async (api, print) => {
        await runRecovery(api, plan!, print);
        const restored = plan!.rows.length > 0 ? ", and its volumes are restored" : "";
        return `${name} is removed${restored}. The overview shows when its services are ready.`;
      }}
      reminder={leaveStore}
      onClose={onClose}
    >
      {plan === undefined && (error ? <Refusal error={error} /> : <Loading />)}
      {plan && (
        <>
          <Notice>{plan.consequence}</Notice>
          {plan.rows.map(([volume, copy, node]) => (
            <Facts key={volume} facts={{ Volume: <strong>{volume}</strong>, "Newest copy": copy, "New node": node }} />
          ))}
          {plan.warnings.map((text) => (
            <Notice key={text}>{text}</Notice>
          ))}
        </>
      )}
      {(restores || Boolean(plan?.survivors.length)) && (
        <Checkbox
          label="Return the intact volumes to the same backup, and discard their newer data"
          value={restores}
          onChange={setRestores}
        />
      )}
      {ready.length > 1 && (
        <Select
          label="Node for the volumes"
          value={to}
          onChange={setTo}
          options={[
            ["", "Any node that can run the pods"],
            ...ready.map(({ metadata }) => [metadata.name, `All volumes to ${metadata.name}`] as const),
          ]}
        />
      )}
    </Operation>
  );
}
