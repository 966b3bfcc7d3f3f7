import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { Project } from "@trireme/api";
import { type ReactNode, useState } from "react";
import { describeDenial, useCan } from "../../api/access.ts";
import { type Settings, planEdit, planSecret, readSettings, removeSecret } from "../../api/edit.ts";
import { useList, useReports } from "../../api/lists.ts";
import { Confirm, DialogButton } from "../../components/action.tsx";
import { Age, Card, Loading, Notice, Problems } from "../../components/page.tsx";
import { listed, printable } from "../../model/format.ts";
import { PROJECTS, SECRETS } from "../../model/kinds.ts";
import { command } from "../../model/links.ts";
import { EditDialog, type EditProps, type Field } from "./edit-dialog.tsx";

/** Each row has buttons of its own. */
const MAX_ROWS = 200;

/** The variables, secrets and domains of the latest revision. */
export function ProjectSettings({ record: { metadata, status } }: { record: Project }) {
  const namespace = metadata.name;
  const needs = { verb: "list", kind: SECRETS, namespace };
  const isAllowed = useCan(needs);
  const versions = useList(SECRETS, { namespace }).items.map((one) => one.metadata.resourceVersion);
  const { data: settings, error } = useQuery({
    queryKey: ["settings", namespace, status?.revisions?.at(-1)?.revision, versions],
    queryFn: () => readSettings(namespace),
    enabled: isAllowed === true,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  if (isAllowed === false) return <Notice tone="idle">{describeDenial(needs)} The settings are stored in them.</Notice>;
  if (settings === undefined) return error ? <Problems error={error} /> : <Loading />;
  if (typeof settings === "string") return <Notice tone="idle">{settings}</Notice>;
  return (
    <>
      <Variables settings={settings} />
      <Secrets settings={settings} />
      <Domains settings={settings} />
    </>
  );
}

/** A button with the first word of its title, which opens the form. */
function EditButton(props: Omit<EditProps, "onClose">) {
  return (
    <DialogButton
      label={props.title}
      needs={{ verb: "patch", kind: PROJECTS, namespace: props.settings.project }}
      dialog={(onClose) => <EditDialog {...props} onClose={onClose} />}
    >
      {props.title.split(" ")[0]}
    </DialogButton>
  );
}

interface Row {
  readonly name: string;
  readonly owner: string;
  readonly value: ReactNode;
  readonly isEdited?: boolean;
  readonly actions: ReactNode;
}

function Section({ title, add, empty, rows }: { title: string; add: ReactNode; empty: string; rows: readonly Row[] }) {
  return (
    <Card title={title} aside={add}>
      <ul className="entries" aria-label={title}>
        {rows.length === 0 && <li className="muted">{empty}</li>}
        {rows.slice(0, MAX_ROWS).map(({ name, owner, value, isEdited, actions }) => (
          <li key={`${owner}/${name}`} className="setting">
            <span>
              <code>{printable(name)}</code> {owner && <span className="tag">{owner}</span>}{" "}
              {isEdited && <span className="tag">edited here</span>}
            </span>
            <span className="muted">{value}</span>
            <span className="row">{actions}</span>
          </li>
        ))}
        {rows.length > MAX_ROWS && <li className="muted">{rows.length - MAX_ROWS} more are not shown.</li>}
      </ul>
    </Card>
  );
}

const serviceField = ({ services }: Settings): Field => ({
  name: "Service",
  options: services.map(({ name }) => name),
});

function Variables({ settings }: { settings: Settings }) {
  const field: Field = { name: "Value", type: "lines", isOptional: true, hint: "${NAME} inserts the secret NAME." };
  const all = settings.services.flatMap((service) => service.variables.map((one) => ({ ...one, service })));
  const groups = Map.groupBy(all, ({ name, value }) => JSON.stringify([name, value]));
  const rows = [...groups.values()].map((group): Row => {
    const { name, value } = group[0]!;
    const services = group.map(({ service }) => service.name);
    const choice: Field[] = services.length > 1 ? [{ name: "Service", options: services }] : [];
    const subject = `${name} of ${services.length > 1 ? "one service" : services[0]}`;
    const editOf = (service = services[0]!) => ({ type: "variable", service, name }) as const;
    return {
      name,
      owner: listed(services),
      value: value === undefined ? "hidden" : <code>{printable(value)}</code>,
      isEdited: group.some(({ service }) => service.edits.includes(`environment ${name}`)),
      actions: (
        <>
          <EditButton
            title={`Change ${subject}`}
            settings={settings}
            fields={[...choice, { ...field, initial: value, isOptional: value !== undefined }]}
            plan={({ Service, Value = "" }, seen) => planEdit(seen, { ...editOf(Service), value: Value })}
          />
          <EditButton
            title={`Remove ${subject}`}
            settings={settings}
            fields={choice}
            plan={({ Service }, seen) => planEdit(seen, editOf(Service))}
          />
        </>
      ),
    };
  });
  const add = (
    <EditButton
      title="Add a variable"
      settings={settings}
      fields={[serviceField(settings), { name: "Name" }, field]}
      plan={({ Service = "", Name = "", Value = "" }, seen) =>
        planEdit(seen, { type: "variable", service: Service, name: Name.trim(), value: Value })
      }
    />
  );
  return <Section title="Variables" empty="No service has a variable." add={add} rows={rows} />;
}

function Secrets({ settings }: { settings: Settings }) {
  const field: Field = { name: "Value", type: "password", hint: "It is never shown again." };
  const rows = settings.secrets.map(({ name, changed }): Row => {
    const users = settings.services.flatMap((one) => (one.secrets.includes(name) ? one.name : []));
    return {
      name,
      owner: "",
      value: (
        <>
          Set <Age of={changed} ago />; {users.length > 0 ? `used by ${listed(users)}` : "not used"}
        </>
      ),
      actions: (
        <>
          <EditButton
            title={`Change the secret ${name}`}
            settings={settings}
            fields={[field]}
            plan={({ Value = "" }, seen) => planSecret(seen, name, Value)}
            words={() => ["secret", "set", name]}
          />
          <DialogButton
            label={`Remove the secret ${name}`}
            needs={{ verb: "delete", kind: SECRETS, namespace: settings.project }}
            unless={users.length > 0 && `${listed(users)} could not start without it.`}
            dialog={(onClose) => <RemoveSecret settings={settings} name={name} onClose={onClose} />}
          >
            Remove
          </DialogButton>
        </>
      ),
    };
  });
  const add = (
    <EditButton
      title="Add a secret"
      settings={settings}
      fields={[{ name: "Name", hint: "A variable or the compose file uses it as ${NAME}." }, field]}
      plan={({ Name = "", Value = "" }, seen) => planSecret(seen, Name.trim(), Value)}
      words={({ Name = "" }) => ["secret", "set", Name.trim()]}
    />
  );
  return <Section title="Secrets" empty="The project has no secrets." add={add} rows={rows} />;
}

function RemoveSecret({ settings, name, onClose }: { settings: Settings; name: string; onClose: () => void }) {
  const [seen] = useState(settings);
  return (
    <Confirm
      danger
      title={`Remove the secret ${name}`}
      verb="Remove secret"
      command={command("tri", "secret", "remove", name, "-p", seen.project)}
      run={() => removeSecret(seen, name)}
      onClose={onClose}
    >
      <p>Earlier revisions that use it keep its value until they expire.</p>
    </Confirm>
  );
}

function Domains({ settings }: { settings: Settings }) {
  const report = useReports().items.find(({ metadata }) => metadata.name === settings.project);
  const certificateOf = (host: string): string => {
    const found = report?.certificates?.find((one) => one.host === host);
    if (found === undefined) return "";
    return `${found.state === "None" ? "No certificate" : `${found.state} certificate`}: ${found.message}`;
  };
  const rows = settings.services.flatMap(({ name: owner, hosts }) =>
    hosts.map((host): Row => ({
      name: host,
      owner,
      value: certificateOf(host),
      actions: (
        <EditButton
          title={`Remove ${host}`}
          settings={settings}
          fields={[]}
          plan={(_, seen) => planEdit(seen, { type: "host", host })}
        />
      ),
    })),
  );
  const first =
    settings.services.find(({ hosts }) => hosts.length > 0) ?? settings.services.find(({ ports }) => ports.length > 0);
  const fields: Field[] = [
    { name: "Domain", hint: "Point its DNS record at your nodes. It is served with HTTPS." },
    { ...serviceField(settings), initial: first?.name },
    { name: "Port", type: "number", isOptional: true, hint: "Of the container. By default its first one." },
  ];
  const plan: EditProps["plan"] = ({ Domain = "", Service: service = "", Port }, seen) =>
    planEdit(seen, {
      type: "host",
      host: Domain.trim(),
      backend: { service, port: Port ? Number(Port) : undefined },
    });
  const add = <EditButton title="Add a domain" settings={settings} fields={fields} plan={plan} />;
  return <Section title="Domains" empty="The project has no domain." add={add} rows={rows} />;
}
