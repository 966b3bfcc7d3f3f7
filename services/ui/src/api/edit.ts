/** Plans and requests the edits of a project's settings. Only deferred components may import this. */
import { SECRET_LABEL, type Secret, toBase64 } from "@trireme/api";
import { TriremeError, errorFrom, hasCode, ignoring } from "@trireme/base";
import { type Edit, type ServiceSettings, dnsLabel, settingsOf } from "@trireme/compose";
import { ingressSecrets } from "@trireme/contracts";
import {
  type Plan,
  editRequest,
  editedRevision,
  isSecretName,
  obstaclesSince,
  planRelease,
  readDeployed,
  secretConflict,
  secretRemoval,
  secretUser,
  secretWith,
  secretsIn,
} from "@trireme/release";
import { INGRESSES, PODS, SECRETS, pathOf } from "../model/kinds.ts";
import { patch, request } from "./http.ts";
import { api } from "./operations.ts";
import { list, readSecrets, release, submit } from "./release.ts";

/** What the forms of a project show. It has no secret value. */
export interface Settings {
  readonly project: string;
  readonly generation: number;
  readonly services: readonly ServiceSettings[];
  /** `version` is the resourceVersion of its Secret. */
  readonly secrets: readonly {
    readonly name: string;
    readonly changed: string;
    readonly version?: string | undefined;
  }[];
}

/** Returns the settings, or why they cannot be edited. */
export async function readSettings(project: string): Promise<Settings | string> {
  const [deployed, managed] = await Promise.all([readDeployed(api, project), list(SECRETS, project, SECRET_LABEL)]);
  const base = editedRevision(deployed);
  if (typeof base === "string") return base;
  const secrets = managed.flatMap((one) =>
    secretsIn([one]).map((it) => ({ ...it, version: one.metadata.resourceVersion })),
  );
  const names = secrets.map(({ name }) => name);
  return { project, generation: base.generation ?? 0, services: settingsOf(base.version.objects, names), secrets };
}

/** A plan, and the function that carries it out and returns a message. */
export interface PlannedEdit {
  readonly plan: Plan;
  run(): Promise<string>;
}

const STARTED = "The release has started.";

export async function planEdit({ project }: Settings, edit: Edit): Promise<PlannedEdit> {
  const prepare = async () => editRequest(await readDeployed(api, project), edit, await readSecrets(project));
  const plan = await planRelease(api, await prepare());
  return { plan, run: () => release(plan, prepare).then(() => STARTED) };
}

/** Plans to store a secret, and to restart the services that use it. */
export async function planSecret(seen: Settings, name: string, value: string): Promise<PlannedEdit> {
  const { project } = seen;
  if (!isSecretName(name)) throw new TriremeError("Invalid", 'A name consists of letters, digits, "_", "." and "-".');
  const secret = secretWith(name, toBase64(new TextEncoder().encode(value)));
  const path = pathOf(SECRETS, project, secret.metadata.name);
  const old = await ignoring("NotFound", request<Secret>(path));
  const conflict = secretConflict(old, name);
  if (conflict !== undefined) throw new TriremeError("Conflict", `${conflict}; choose another name`);
  if (await isUsedByProxy(project, secret)) {
    const fix = `Run \`tri secret set ${name} -p ${project}\`, which checks the value first.`;
    throw new TriremeError("Conflict", `The proxy would use a new value of ${name} at once. ${fix}`);
  }
  const isNew = old?.data?.[name] === undefined;
  const lead = { subject: `secret ${name}`, text: isNew ? "new" : "changed" };
  const prepare = async () => {
    const stored = { name: secret.metadata.name, data: { ...old?.data, ...secret.data } };
    const others = (await readSecrets(project)).filter((one) => one.name !== stored.name);
    const planned = await planRelease(
      api,
      editRequest(await readDeployed(api, project), { type: "secret", name }, [...others, stored]),
    );
    return { ...planned, differences: [lead, ...planned.differences] };
  };
  const plan = await prepare();
  const isUsed = plan.changes.some(({ result }) => result !== "unchanged");
  const run = async (): Promise<string> => {
    const obstacles = obstaclesSince(plan, await prepare());
    if (obstacles.length > 0) throw new TriremeError("Conflict", [...obstacles, "Nothing was changed."].join("\n"));
    const resourceVersion = seen.secrets.find((one) => one.name === name)?.version ?? old?.metadata.resourceVersion;
    const write = old
      ? patch(path, { ...secret, metadata: { ...secret.metadata, resourceVersion } })
      : request(pathOf(SECRETS, project), { method: "POST", body: secret });
    await write.catch((cause: unknown) => {
      throw hasCode(cause, "Conflict") || hasCode(cause, "AlreadyExists") ? changedMeanwhile(name) : cause;
    });
    if (!isUsed) return `The secret ${name} is stored.`;
    try {
      await submit(await prepare());
    } catch (cause) {
      const { code, message } = errorFrom(cause);
      throw new TriremeError(
        code,
        `The secret is stored, but not released: ${message}\nSet it again, or run \`tri apply\`.`,
      );
    }
    return STARTED;
  };
  if (!isNew && !seen.secrets.some((one) => one.name === name) && old?.metadata.labels?.[SECRET_LABEL])
    throw changedMeanwhile(name);
  const caution =
    "If the release fails, the services return to the old value, and the next apply tries the new one again.";
  return { plan: isUsed ? { ...plan, cautions: [...plan.cautions, caution] } : plan, run };
}

async function isUsedByProxy(project: string, { metadata }: Secret): Promise<boolean> {
  return (await list(INGRESSES, project)).flatMap(ingressSecrets).includes(metadata.name);
}

const changedMeanwhile = (name: string): TriremeError =>
  new TriremeError("Conflict", `Another user has set ${name} since this form was opened. Nothing was changed.`);

export async function removeSecret({ project, secrets }: Settings, name: string): Promise<string> {
  const path = pathOf(SECRETS, project, dnsLabel(name));
  const found = await request<Secret>(path);
  const user = secretUser(await list(PODS, project), found)?.metadata.name;
  if (user !== undefined)
    throw new TriremeError("Conflict", `The pod ${user} uses ${name}, which the next apply would lack.`);
  if (await isUsedByProxy(project, found))
    throw new TriremeError("Conflict", `The proxy uses ${name} for a domain, which would stop working.`);
  const { resourceVersion } = found.metadata;
  if (resourceVersion !== secrets.find((one) => one.name === name)?.version) throw changedMeanwhile(name);
  const body = secretRemoval(found, name);
  if (body === undefined) await request(path, { method: "DELETE", body: { preconditions: { resourceVersion } } });
  else await patch(path, { ...body, metadata: { resourceVersion } });
  return `The secret ${name} is removed.`;
}
