import { CLUSTER_PATH, type ServerStatus } from "@trireme/contracts";
import type { ReactNode } from "react";
import { describeDenial, useCan } from "../../api/access.ts";
import { useCluster } from "../../api/records.ts";
import { Empty, Loading, Notice, Page, Problems, Tabs } from "../../components/page.tsx";
import { Notifications } from "../notifications/channels.tsx";
import { Actors, AuditLog, Backups, Certificates, Safeguards, Users } from "./lists.tsx";
import { Servers, useTransitions } from "./servers.tsx";

const POLL_MS = 500;

export function ClusterPage({ tab = "servers" }: { tab?: string }) {
  const { data, error } = useCluster(POLL_MS);
  const transitions = useTransitions(data?.servers);
  const isAllowed = useCan({ path: CLUSTER_PATH });
  const servers: readonly ServerStatus[] = data?.servers ?? [];
  const tabs: [label: string, command: string, content: ReactNode][] = [
    ["Servers", "tri status", <Servers servers={servers} transitions={transitions} />],
    ["Certificates", "tri doctor", <Certificates servers={servers} />],
    ["Backups", "tri backup status", <Backups />],
    ["Safeguards", "tri status --verbose", <Safeguards />],
    ["Notifications", "tri notify list", <Notifications />],
    ["Users", "tri user list", <Users />],
    ["Audit", "tri cluster audit", <AuditLog />],
    ["Internals", "tri status -o json", <Actors servers={servers} />],
  ];
  const [, command, content] = tabs.find(([label]) => label.toLowerCase() === tab) ?? tabs[0]!;
  return (
    <Page title="Cluster" command={command}>
      <Tabs
        tabs={tabs.map(([label], i) => ({ label, to: i === 0 ? "/cluster" : `/cluster/${label.toLowerCase()}` }))}
      />
      {data && error && <Notice>{data.server} does not respond. This is its last report.</Notice>}
      {isAllowed === false ? (
        <Empty title={describeDenial({ path: CLUSTER_PATH })} />
      ) : data ? (
        content
      ) : error ? (
        <Problems error={error} />
      ) : (
        <Loading />
      )}
    </Page>
  );
}
