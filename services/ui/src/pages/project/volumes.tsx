import { type ConfigMap, type PersistentVolume, type PersistentVolumeClaim, type ProjectBackup } from "@trireme/api";
import {
  BACKUP_EXCLUDED,
  SETTINGS_CONFIGMAP,
  type VolumeSnapshot,
  clusterSettings,
  hasBackups,
  homeOf,
  progressOf,
  replaceRequestOf,
  snapshotsOfClaim,
  usedBytesOf,
} from "@trireme/contracts";
import { groupByCommand } from "@trireme/history";
import { folderOf, planRestore, restoreProject } from "@trireme/operations";
import { useState } from "react";
import { useList } from "../../api/lists.ts";
import { useHistory } from "../../api/records.ts";
import { Button } from "../../components/action.tsx";
import { ChangeLink } from "../../components/change.tsx";
import { Operation, WithCode } from "../../components/operation.tsx";
import { Age, Card, Checkbox, Command, Empty, Facts, Loading, Notice, Problems } from "../../components/page.tsx";
import { type Column, Table } from "../../components/table.tsx";
import { formatBytes, listed, printable } from "../../model/format.ts";
import { BACKUPS, CLAIMS, CONFIGMAPS, RESTORES, VOLUMES } from "../../model/kinds.ts";
import { command } from "../../model/links.ts";
import { type ProjectView, referencedNames } from "../../model/projects.ts";
import { ActionButton } from "../recovery/actions.tsx";

/** The snapshots of a volume that are shown until the user expands the list. */
const FIRST_SNAPSHOTS = 5;

const nameOf = ({ metadata }: PersistentVolumeClaim): string => metadata.name;

export function Volumes({ project: { namespace, workloads } }: { project: ProjectView }) {
  const { items, state, error } = useList(CLAIMS, { namespace });
  const volumes = useList(VOLUMES).items;
  const [settings] = useList(CONFIGMAPS, SETTINGS_CONFIGMAP).items as ConfigMap[];
  // A stopped StatefulSet names its claims only by its templates.
  const stems = workloads.flatMap(({ object }) =>
    ((object as { spec?: { volumeClaimTemplates?: PersistentVolumeClaim[] } }).spec?.volumeClaimTemplates ?? []).map(
      (template) => `${nameOf(template)}-${object.metadata.name}`,
    ),
  );
  const used = workloads.flatMap((one) => referencedNames(one).claims);
  const claims = items.filter((one) => used.includes(nameOf(one)) || stems.includes(nameOf(one).replace(/-\d+$/, "")));
  if (state === "loading") return <Loading />;
  return (
    <>
      <Problems error={error} />
      {claims.length === 0 && <Empty title="This project has no volumes." />}
      {claims.length > 0 && settings && !hasBackups(clusterSettings(settings.data)) && (
        <Notice>
          <p>Backups are off. A volume is lost with its disk.</p>
          <Command text="tri backup enable" />
        </Notice>
      )}
      {claims.map((claim) => (
        <Volume
          key={claim.metadata.uid}
          claim={claim}
          volume={volumes.find(({ metadata }) => metadata.name === claim.spec.volumeName)}
          claims={items}
        />
      ))}
    </>
  );
}

interface VolumeProps {
  readonly claim: PersistentVolumeClaim;
  /** Undefined for a user who cannot read volumes. */
  readonly volume?: PersistentVolume | undefined;
  /** All claims of the namespace. */
  readonly claims: readonly PersistentVolumeClaim[];
}

function Volume({ claim, volume, claims }: VolumeProps) {
  const { name, namespace = "" } = claim.metadata;
  const [chosen, setChosen] = useState<VolumeSnapshot>();
  const [showsAll, setShowsAll] = useState(false);
  const snapshots = snapshotsOfClaim(claim);
  const request = replaceRequestOf(claim);
  const used = usedBytesOf(volume ?? claim);
  const folder = folderOf(claim);
  const backups = useList(BACKUPS, { namespace }).items;
  const isExcluded = claim.metadata.annotations?.[BACKUP_EXCLUDED] === "true";
  const columns: readonly Column<VolumeSnapshot>[] = [
    { name: "Age", cell: ({ at }) => <Age of={at} ago /> },
    { name: "Time", className: "optional", cell: ({ at }) => new Date(at).toLocaleString() },
    { name: "Backup", width: "40%", className: "optional", cell: ({ id }) => <Backup snapshot={id} of={backups} /> },
    { name: "Size", className: "number", cell: ({ bytes }) => (bytes === undefined ? "–" : formatBytes(bytes)) },
    {
      name: "Actions",
      width: "7.5rem",
      className: "number",
      cell: (snapshot) => (
        <Button
          label={`Restore ${name} from ${snapshot.id}`}
          needs={{ verb: "create", kind: RESTORES, namespace }}
          onClick={() => setChosen(snapshot)}
        >
          Restore…
        </Button>
      ),
    },
  ];
  return (
    <Card
      title={name}
      aside={<ActionButton action={{ type: "backup", namespace }} text="Back up now" label={`Back up now: ${name}`} />}
    >
      {request && (
        <Notice tone="busy">
          A restore, import or move is running: {printable(progressOf(claim, request.id)?.text ?? "waiting")}.
        </Notice>
      )}
      <Facts
        facts={{
          Used: used === undefined ? "not measured yet" : formatBytes(used),
          "Last backup": snapshots[0] ? <Age of={snapshots[0].at} ago /> : isExcluded ? "not included" : "never",
          Node: (volume && homeOf(volume)) || undefined,
          Folder: folder && <code>{printable(folder)}</code>,
        }}
      />
      {snapshots.length > 0 && (
        <Table
          label={`Snapshots of ${name}`}
          columns={columns}
          rows={showsAll ? snapshots : snapshots.slice(0, FIRST_SNAPSHOTS)}
          keyOf={({ id }) => id}
        />
      )}
      {snapshots.length > FIRST_SNAPSHOTS && (
        <div className="card-foot">
          <Checkbox label={`Show all ${snapshots.length} snapshots`} value={showsAll} onChange={setShowsAll} />
        </div>
      )}
      {chosen && <Restore claim={claim} claims={claims} snapshot={chosen} onClose={() => setChosen(undefined)} />}
    </Card>
  );
}

/** Names the backup that has a snapshot, as `tri backup list` does. A snapshot can outlast that record. */
function Backup({ snapshot, of }: { snapshot: string; of: readonly ProjectBackup[] }) {
  const backup = of.find(({ status }) => status?.volumes?.some((one) => one.snapshot?.startsWith(snapshot)));
  const revision = backup?.status?.revision;
  const details = [backup?.spec.cause, revision && `data of revision ${revision}`].filter(Boolean).join(", ");
  return (
    <>
      <code title={`Snapshot ${printable(snapshot)}`}>{printable(backup?.metadata.name ?? snapshot)}</code>{" "}
      <span className="muted">{printable(details)}</span>
    </>
  );
}

function Restore({ claim, claims, snapshot, onClose }: VolumeProps & { snapshot: VolumeSnapshot; onClose(): void }) {
  const { name, namespace = "" } = claim.metadata;
  const [isTogether, setTogether] = useState(true);
  const whole = planRestore(claims, [], { backup: snapshot.id }, Date.now());
  const plan = isTogether ? whole : planRestore(claims, [], { backup: snapshot.id, volumes: [name] }, Date.now());
  const names = plan.spec.volumes;
  const partners = whole.spec.volumes.filter((one) => one !== name);
  const words = names[1] ? ["backup", "restore"] : ["volume", "restore", name, "--snapshot"];
  return (
    <Operation
      danger
      title={`Restore ${listed(names)}`}
      verb="Restore"
      command={command("tri", ...words, snapshot.id, "-n", namespace)}
      unless={!names.includes(name) && "The snapshot no longer exists, or the volume is a read-only folder."}
      meanwhile="The restore is running. It continues if you close the page."
      run={async (api, print) => {
        await restoreProject(api, namespace, plan.spec, print);
        return `Restored ${listed(names)} to ${new Date(snapshot.at).toLocaleString()}.`;
      }}
      afterwards={(id) => <Undo id={id} namespace={namespace} onClose={onClose} />}
      onClose={onClose}
    >
      <Notice>
        <WithCode text={plan.consequence} />
      </Notice>
      {plan.warnings.map((text) => (
        <Notice key={text}>{text}</Notice>
      ))}
      <p>The services that use the data restart.</p>
      {partners.length > 0 && (
        <Checkbox
          label={`Also restore ${listed(partners)} to this instant`}
          value={isTogether}
          onChange={setTogether}
        />
      )}
    </Operation>
  );
}

function Undo({ id, namespace, onClose }: { id: string; namespace: string; onClose(): void }) {
  const entries = groupByCommand(useHistory({ type: "change", namespace, limit: 50 }).data?.entries ?? []);
  const entry = entries.find(({ changes }) => changes[0]?.command?.id === id);
  return (
    <p>
      The replaced data is kept for a day, unless its node runs short of disk space. To return to it, run{" "}
      <code>{command("tri", "undo", entry?.id, "-n", namespace)}</code>
      {entry && (
        <span onClick={onClose}>
          , or <ChangeLink id={entry.id}>review and undo the restore</ChangeLink>
        </span>
      )}
      .
    </p>
  );
}
