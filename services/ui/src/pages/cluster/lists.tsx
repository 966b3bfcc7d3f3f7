import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { ConfigMap, KubeObject } from "@trireme/api";
import {
  AUDIT_PATH,
  type AuditEvent,
  type AuditSearchResult,
  CLUSTER_SAVED,
  EXPIRES_ANNOTATION,
  PROJECT_LABEL,
  ROLE_LABEL,
  type ServerStatus,
  USERS_NAMESPACE,
  USER_LABEL,
  isBackedUpKind,
  isRefusal,
  snapshotsOf,
} from "@trireme/contracts";
import { verdictOf } from "@trireme/health";
import { type ReactNode, useState } from "react";
import { describeDenial, useCan } from "../../api/access.ts";
import { request } from "../../api/http.ts";
import { useList, useReports } from "../../api/lists.ts";
import { useNow } from "../../api/store.ts";
import { Age, Checkbox, Command, Empty, Loading, Notice, Problems, Search } from "../../components/page.tsx";
import { StatusLabel } from "../../components/status.tsx";
import { type Column, Table, filtered } from "../../components/table.tsx";
import { formatAge, formatUser, printable } from "../../model/format.ts";
import { ACCOUNTS, CONFIGMAPS, VOLUMES } from "../../model/kinds.ts";
import type { Tone } from "../../model/status.ts";
import { ActionButton } from "../recovery/actions.tsx";

interface Props {
  readonly servers: readonly ServerStatus[];
}

const DAY_MS = 86_400_000;

/** Returns the items that the servers have reported, each with the name of its server. */
function itemsOf<T>(servers: readonly ServerStatus[], select: (server: ServerStatus) => readonly T[] | undefined) {
  return servers.flatMap((server) =>
    (select(server) ?? []).map((item, i) => ({ ...item, server: server.name, key: `${server.name}/${i}` })),
  );
}

/** A column that shows and sorts by one value. */
type Plain<T> = readonly [name: string, valueOf: (row: T) => string | number, rest?: Partial<Column<T>>];

function Listing<T extends { key: string }>({
  label,
  columns,
  rows,
  empty,
}: {
  label: string;
  columns: readonly Plain<NoInfer<T>>[];
  rows: readonly T[];
  empty?: ReactNode;
}) {
  return (
    <div className="card">
      {rows.length === 0 ? (
        empty
      ) : (
        <Table
          label={label}
          rows={rows}
          columns={columns.map(([name, valueOf, rest]) => ({ name, cell: valueOf, sortBy: valueOf, ...rest }))}
          keyOf={({ key }) => key}
        />
      )}
    </div>
  );
}

function Expiry({ time, warnMs }: { time: number; warnMs: number }) {
  const now = useNow(60_000);
  if (Number.isNaN(time)) return "–";
  const tone = time < now ? "failed" : time - now < warnMs ? "warning" : "ok";
  return <StatusLabel status={{ tone, label: time < now ? "Expired" : `in ${formatAge(now, time)}` }} />;
}

export function Actors({ servers }: Props) {
  return (
    <Listing
      label="Actors"
      rows={itemsOf(servers, ({ actors }) => actors)}
      empty={<Empty title="No server has reported its actors." />}
      columns={[
        ["Actor", ({ behaviour, id }) => (id === behaviour ? id : `${behaviour} ${id}`)],
        ["Component", ({ component }) => component, { className: "optional" }],
        ["Server", ({ server }) => server, { className: "optional" }],
        ["Mailbox", ({ mailboxDepth }) => mailboxDepth, { className: "number", width: "6rem" }],
        ["Restarts", ({ restarts }) => restarts, { className: "number", width: "6rem" }],
      ]}
    />
  );
}

export function Certificates({ servers }: Props) {
  return (
    <Listing
      label="Certificates"
      rows={itemsOf(servers, ({ certificates }) => certificates).toSorted((a, b) => a.notAfter - b.notAfter)}
      empty={<Empty title="No server has reported its certificates." />}
      columns={[
        ["Certificate", ({ name }) => name],
        ["Server", ({ server }) => server],
        [
          "Valid until",
          ({ notAfter }) => notAfter,
          {
            className: "optional",
            cell: ({ notAfter }) => new Date(notAfter).toLocaleString(),
          },
        ],
        [
          "Expires",
          ({ notAfter }) => notAfter,
          {
            width: "8rem",
            cell: ({ notAfter }) => <Expiry time={notAfter} warnMs={7 * DAY_MS} />,
          },
        ],
      ]}
    />
  );
}

export function Backups() {
  const { items, state } = useList(CONFIGMAPS, { namespace: "kube-system", name: "trireme-settings" });
  const volumes = useList(VOLUMES).items.filter(({ status }) => status?.phase === "Bound");
  const [settings] = items as ConfigMap[];
  const repository = settings?.data?.["backup.repository"];
  const saved = Date.parse(settings?.metadata.annotations?.[CLUSTER_SAVED] ?? "");
  if (state === "loading") return <Loading />;
  const rows = [
    { key: "The state of the cluster", time: Number.isNaN(saved) ? 0 : saved, isIncluded: true, namespace: undefined },
    ...volumes.map((volume) => ({
      key: `Volume ${volume.spec.claimRef?.namespace}/${volume.spec.claimRef?.name}`,
      time: snapshotsOf(volume)[0]?.at ?? 0,
      isIncluded: isBackedUpKind(volume),
      namespace: volume.spec.claimRef?.namespace,
    })),
  ];
  const never = <StatusLabel status={{ tone: "warning", label: "Never" }} />;
  const backUp = ({ isIncluded, key, namespace }: (typeof rows)[number]) =>
    isIncluded &&
    namespace && (
      <ActionButton action={{ type: "backup", namespace }} text="Back up now" label={`Back up now: ${key}`} />
    );
  return (
    <>
      {!repository && settings?.data?.["backup.peers"] !== "on" && (
        <Notice>
          <p>Backups are off. This turns them on:</p>
          <Command text="tri backup enable REPOSITORY" />
        </Notice>
      )}
      <Listing
        label="Backups"
        rows={rows}
        columns={[
          ["Data", ({ key }) => key],
          [
            "Last backup",
            ({ time }) => time,
            {
              width: "9rem",
              cell: ({ isIncluded, time }) =>
                !isIncluded ? "Not included" : time === 0 ? never : <Age of={time} ago />,
            },
          ],
          ["Actions", ({ key }) => key, { width: "9rem", className: "number optional", cell: backUp }],
        ]}
      />
    </>
  );
}

const SAFEGUARD_TONES: Readonly<Record<string, Tone>> = { Active: "ok", Expiring: "warning", Lapsed: "failed" };

export function Safeguards() {
  const { doubt, items, state } = useReports();
  if (state === "loading") return <Loading />;
  const rows = (verdictOf(items).safeguards ?? []).map((one) => ({ ...one, key: `${one.namespace}/${one.id}` }));
  type Row = (typeof rows)[number];
  const timeOf = (text = ""): number => Date.parse(text) || 0;
  const label = (row: Row) => <StatusLabel status={{ tone: SAFEGUARD_TONES[row.state] ?? "idle", label: row.state }} />;
  const success = (row: Row) => row.lastSuccessTime && <Age of={timeOf(row.lastSuccessTime)} ago />;
  const expiry = (row: Row) => row.expiryTime && <Expiry time={timeOf(row.expiryTime)} warnMs={0} />;
  return (
    <Listing
      label="Safeguards"
      rows={rows}
      empty={<Empty title={doubt === undefined ? "No safeguard is listed yet" : `Unknown: ${doubt}`} />}
      columns={[
        ["Safeguard", ({ subject }) => printable(subject)],
        ["Namespace", ({ namespace }) => namespace, { className: "optional" }],
        ["State", (row) => row.state, { width: "8rem", cell: label }],
        ["Last success", (row) => timeOf(row.lastSuccessTime), { width: "9rem", className: "optional", cell: success }],
        ["Expires", (row) => timeOf(row.expiryTime), { width: "8rem", className: "optional", cell: expiry }],
      ]}
    />
  );
}

export function Users() {
  const { items, state } = useList(ACCOUNTS, { namespace: USERS_NAMESPACE });
  const label =
    (key: string) =>
    ({ metadata }: KubeObject) =>
      metadata.labels?.[key] ?? "";
  const expiry = ({ metadata }: KubeObject): number => Date.parse(metadata.annotations?.[EXPIRES_ANNOTATION] ?? "");
  if (state === "loading") return <Loading />;
  if (state === "forbidden")
    return <Empty title={describeDenial({ verb: "list", kind: ACCOUNTS, namespace: USERS_NAMESPACE })} />;
  return (
    <>
      <Notice tone="idle">
        <p>This adds a user who can change a single project:</p>
        <Command text="tri user add NAME --project PROJECT" />
      </Notice>
      <Listing
        label="Users"
        rows={items.filter(label(USER_LABEL)).map((item) => ({ ...item, key: item.metadata.name }))}
        empty={<Empty title="No project has users yet" />}
        columns={[
          ["User", label(USER_LABEL)],
          ["Project", label(PROJECT_LABEL)],
          ["Role", label(ROLE_LABEL), { className: "optional" }],
          ["Expires", expiry, { width: "8rem", cell: (user) => <Expiry time={expiry(user)} warnMs={7 * DAY_MS} /> }],
        ]}
      />
    </>
  );
}

const AUDIT_LIMIT = 500;

function subjectOf({ objectRef, requestURI }: AuditEvent): string {
  if (objectRef === undefined) return printable(requestURI.split("?")[0]!);
  const { resource, subresource, namespace, name } = objectRef;
  return printable(`${[resource, name, subresource].filter(Boolean).join("/")}${namespace ? ` in ${namespace}` : ""}`);
}

export function AuditLog() {
  const [filter, setFilter] = useState("");
  const [refused, setRefused] = useState(false);
  const isAllowed = useCan({ path: AUDIT_PATH });
  const { data, error } = useQuery({
    queryKey: [AUDIT_PATH, refused],
    queryFn: ({ signal }) => request<AuditSearchResult>(AUDIT_PATH, { query: { refused, limit: AUDIT_LIMIT }, signal }),
    enabled: isAllowed === true,
    refetchInterval: 10_000,
    placeholderData: keepPreviousData,
  });
  if (isAllowed === false) return <Empty title={describeDenial({ path: AUDIT_PATH })} />;
  const events = (data?.events ?? []).map((event) => ({ ...event, key: event.auditID + event.stage })).toReversed();
  const userOf = ({ user, impersonatedUser }: AuditEvent): string =>
    impersonatedUser
      ? `${formatUser(impersonatedUser.username)}, by ${formatUser(user.username)}`
      : formatUser(user.username);
  return (
    <>
      <div className="toolbar">
        <Search label={`Filter the latest ${AUDIT_LIMIT} requests`} value={filter} onChange={setFilter} />
        <Checkbox label="Only refused requests" value={refused} onChange={setRefused} />
      </div>
      <Problems error={error} problems={data?.problems} />
      <Listing
        label="Audit log"
        rows={filtered(
          events,
          filter,
          (event) => `${userOf(event)} ${event.verb} ${subjectOf(event)} ${event.responseStatus?.code}`,
        )}
        empty={data ? <Empty title="No request matches." /> : <Loading />}
        columns={[
          ["User", userOf, { width: "25%" }],
          ["Verb", ({ verb }) => verb, { width: "6rem", className: "optional" }],
          ["Object", subjectOf],
          [
            "Result",
            ({ responseStatus }) => responseStatus?.code ?? 0,
            {
              width: "6rem",
              className: "optional",
              cell: ({ responseStatus: { code } = { code: 0 } }) => (
                <StatusLabel
                  status={{
                    tone: isRefusal(code) ? "warning" : code < 400 ? "ok" : "idle",
                    label: String(code || "–"),
                  }}
                />
              ),
            },
          ],
          [
            "Age",
            ({ stageTimestamp }) => stageTimestamp,
            {
              width: "5rem",
              className: "number",
              cell: ({ stageTimestamp }) => <Age of={stageTimestamp} />,
            },
          ],
        ]}
      />
    </>
  );
}
