/**
 * The passwords of `tri login`: a pull secret of the project's default ServiceAccount, which the image API and the
 * admission of pods read. It is no part of a release, so neither a rollback nor a removal changes it.
 */
import { type Api, SECRETS, SERVICEACCOUNTS, type Secret, type ServiceAccount } from "@trireme/api";
import { ignoring, tryParseJson } from "@trireme/base";
import { registryHost } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";

/** The dot prevents a conflict with the Secrets of a compose file. */
const NAME = "tri.logins";
const KEY = ".dockerconfigjson";

/** Returns `HOST[:PORT]` as it appears in the names of images. Accepts the URLs that `docker login` accepts. */
export function registryName(given: string): string {
  const host = /^(?:https?:\/\/)?([a-z\d.-]+(?::\d+)?)(?:\/(?:v[12]\/?)?)?$/i.exec(given)?.[1]?.toLowerCase();
  // In the name of an image, any other word is a user of Docker Hub.
  if (host !== undefined && /[.:]|^localhost$/.test(host)) return registryHost(host);
  // The argument is not quoted, because it may be a password.
  throw cliError("usage", "the argument is not the host of a registry", { fix: "name one such as ghcr.io" });
}

/** Adds or replaces the login to a registry. The namespace must exist. Throws Conflict after a concurrent change. */
export async function storeLogin(
  api: Api,
  project: string,
  registry: string,
  login: { readonly username: string; readonly password: string },
): Promise<void> {
  const { secret, auths } = await readLogins(api, project);
  await writeLogins(api, project, secret, { ...auths, [registry]: login });
  // The controller may not have created the account of a new namespace yet.
  const accounts = api.resource<ServiceAccount>(SERVICEACCOUNTS, project);
  await ignoring("AlreadyExists", accounts.create({ metadata: { name: "default" } }));
  await setReferenced(api, project, true);
}

/** Deletes the login to a registry, and the Secret with its last login. Throws if there is no such login. */
export async function removeLogin(api: Api, project: string, registry: string): Promise<void> {
  const { secret, auths } = await readLogins(api, project);
  const { [registry]: removed, ...others } = auths;
  const names = Object.keys(others);
  if (removed === undefined) {
    throw cliError("not-found", `there is no login to ${registry}`, {
      place: `project ${project}`,
      fix: names.length > 0 ? `name one of ${names.join(", ")}` : "name another project with -p",
    });
  }
  if (names.length > 0) return writeLogins(api, project, secret, others);
  await setReferenced(api, project, false);
  const preconditions = { resourceVersion: secret!.metadata.resourceVersion! };
  await api.resource<Secret>(SECRETS, project).delete(NAME, { preconditions });
}

async function readLogins(api: Api, project: string) {
  const secret = await ignoreNotFound(api.resource<Secret>(SECRETS, project).get(NAME));
  const file = tryParseJson(Buffer.from(secret?.data?.[KEY] ?? "", "base64").toString());
  return { secret, auths: (file as { auths?: Record<string, unknown> } | undefined)?.auths ?? {} };
}

async function writeLogins(api: Api, project: string, old: Secret | undefined, auths: object): Promise<void> {
  const secrets = api.resource<Secret>(SECRETS, project);
  const data = { [KEY]: Buffer.from(JSON.stringify({ auths })).toString("base64") };
  if (old === undefined)
    await secrets.create({ metadata: { name: NAME }, type: "kubernetes.io/dockerconfigjson", data });
  else await secrets.update({ ...old, data });
}

async function setReferenced(api: Api, project: string, isReferenced: boolean): Promise<void> {
  const accounts = api.resource<ServiceAccount>(SERVICEACCOUNTS, project);
  const account = await accounts.get("default");
  const others = (account.imagePullSecrets ?? []).filter(({ name }) => name !== NAME);
  // First, because the image API reads a limited number.
  await accounts.update({ ...account, imagePullSecrets: isReferenced ? [{ name: NAME }, ...others] : others });
}
