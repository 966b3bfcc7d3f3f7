import { useState } from "react";
import { useProjects } from "../../api/lists.ts";
import { Loading, Page, Search, Tabs } from "../../components/page.tsx";
import { Placement } from "./placement.tsx";
import { Paths } from "./paths.tsx";

const TABS = [
  { to: "/map", label: "Pods on nodes" },
  { to: "/map/traffic", label: "From address to volume" },
];

export function MapPage({ tab }: { tab?: string }) {
  const { items: projects, state } = useProjects();
  const [filter, setFilter] = useState("");
  const View = tab === "traffic" ? Paths : Placement;
  return (
    <Page title="Map" command={tab === "traffic" ? "tri get ingress,services,pvc -A" : "tri get pods -A -o wide"}>
      <Tabs tabs={TABS} />
      <Search label="Filter by name or status" value={filter} onChange={setFilter} />
      {state === "loading" ? <Loading /> : <View projects={projects} filter={filter} />}
    </Page>
  );
}
