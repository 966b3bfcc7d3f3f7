import { Autocomplete } from "@base-ui/react/autocomplete";
import { Dialog } from "@base-ui/react/dialog";
import { useNavigate } from "@tanstack/react-router";
import { qualifiedResource } from "@trireme/history";
import { useState } from "react";
import { useKinds } from "../api/discovery.ts";
import { useProjects, useList } from "../api/lists.ts";
import { Shape } from "../components/status.tsx";
import { filtered } from "../components/table.tsx";
import { CONFIGMAPS, NODES, PODS, SERVICES } from "../model/kinds.ts";
import { projectLink, listLink, objectLink } from "../model/links.ts";
import { type Status, nodeStatus } from "../model/status.ts";

interface Target {
  readonly to: string;
  readonly label: string;
  readonly detail: string;
  readonly status?: Status;
}

const MAX_SHOWN = 30;

function useTargets(): Target[] {
  const projects = useProjects().items;
  const others = [
    { kind: SERVICES, items: useList(SERVICES).items },
    { kind: CONFIGMAPS, items: useList(CONFIGMAPS, { table: true }).items },
  ];
  return [
    { to: "/deploy", label: "Deploy a compose file", detail: "Action" },
    ...projects.map((one) => ({
      to: projectLink(one),
      label: one.name,
      detail: `Project in ${one.namespace}`,
      status: one.status,
    })),
    ...["Logs", "Terminal", "Releases"].flatMap((tab) =>
      projects.map((one) => ({
        to: projectLink(one, tab.toLowerCase()),
        label: `${tab} of ${one.name}`,
        detail: one.namespace,
      })),
    ),
    ...useList(NODES).items.map((node) => ({
      to: objectLink(NODES, node.metadata),
      label: node.metadata.name,
      detail: "Node",
      status: nodeStatus(node),
    })),
    ...(useKinds().data ?? []).map((kind) => ({
      to: listLink(kind),
      label: kind.kind,
      detail: qualifiedResource(kind),
    })),
    ...others.flatMap(({ kind, items }) =>
      items.map(({ metadata }) => ({
        to: objectLink(kind, metadata),
        label: metadata.name,
        detail: `${kind.kind} in ${metadata.namespace}`,
      })),
    ),
    ...projects
      .flatMap(({ workloads }) => workloads.flatMap(({ pods }) => pods))
      .map(({ pod: { metadata }, status }) => ({
        to: objectLink(PODS, metadata),
        label: metadata.name,
        detail: `Pod in ${metadata.namespace}`,
        status,
      })),
  ];
}

export function Palette({
  sections,
  onClose,
}: {
  sections: readonly Pick<Target, "to" | "label">[];
  onClose: () => void;
}) {
  const [text, setText] = useState("");
  const navigate = useNavigate();
  const all: Target[] = [...sections.map((section) => ({ ...section, detail: "Page" })), ...useTargets()];
  const shown = filtered(all, text, ({ label, detail, status }) => `${label} ${detail} ${status?.label ?? ""}`).slice(
    0,
    MAX_SHOWN,
  );
  const open = ({ to }: Target): void => {
    onClose();
    void navigate({ to });
  };
  return (
    <Dialog.Root open onOpenChange={onClose}>
      <Dialog.Portal>
        <Dialog.Backdrop className="backdrop" />
        <Dialog.Popup className="modal palette" aria-label="Go to" finalFocus={() => document.getElementById("main")}>
          <Autocomplete.Root
            inline
            open
            mode="none"
            autoHighlight="always"
            keepHighlight
            items={shown}
            value={text}
            onValueChange={setText}
            itemToStringValue={({ label }) => label}
          >
            <Autocomplete.Input aria-label="Go to" placeholder="A project, pod, node, kind or status…" />
            <Autocomplete.Empty>
              <p className="empty">Nothing has this name.</p>
            </Autocomplete.Empty>
            <Autocomplete.List aria-label="Results" tabIndex={0}>
              {(target: Target) => (
                <Autocomplete.Item key={target.to} value={target} onClick={() => open(target)}>
                  {target.status && <Shape tone={target.status.tone} />}
                  {target.label}
                  <span className="muted">{target.detail}</span>
                </Autocomplete.Item>
              )}
            </Autocomplete.List>
          </Autocomplete.Root>
        </Dialog.Popup>
      </Dialog.Portal>
    </Dialog.Root>
  );
}
