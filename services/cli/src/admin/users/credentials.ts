/** Certificates, sessions and ID tokens: the credentials that do not belong to a user of a project. */
import { formatTime } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import {
  CREDENTIALS_PATH,
  type CredentialList,
  type ListedCredential,
  REVOCATIONS_PATH,
  type Revocation,
} from "@trireme/contracts";
import { cliError } from "../../shared/errors/problem.ts";
import { parseResponse } from "../../lab/local/api.ts";
import { formatRows, printLine, printNote } from "../../kubectl/objects/output.ts";
import { listUsers } from "./accounts.ts";

/** Each server has a certificate of this user, even if it has never been used. */
const ADMIN = "admin";

async function listCredentials(client: ApiClient): Promise<readonly ListedCredential[]> {
  return parseResponse<CredentialList>(await client.raw("GET", CREDENTIALS_PATH)).items;
}

/** Returns the ServiceAccounts of the users whose token has ended. */
export async function revokedAccounts(client: ApiClient): Promise<readonly string[]> {
  return parseResponse<CredentialList>(await client.raw("GET", CREDENTIALS_PATH)).revokedAccounts ?? [];
}

export async function printCredentials(client: ApiClient): Promise<void> {
  const rows = (await listCredentials(client)).map(({ user, kind, id = "-", firstUsedAt, expiresAt }) => [
    user,
    kind,
    id,
    formatTime(firstUsedAt),
    formatTime(expiresAt),
  ]);
  if (rows.length === 0) return;
  process.stdout.write(`\n${formatRows([["NAME", "CREDENTIAL", "ID", "FIRST USED", "EXPIRES"], ...rows])}`);
}

/** Revokes the credential with an ID, or all of a user. Throws unless all servers confirm it. */
export async function revokeCredentials(client: ApiClient, target: string, force: boolean): Promise<void> {
  const listed = await listCredentials(client);
  const single = listed.find(({ id }) => id === target);
  const ended = single === undefined ? listed.filter(({ user }) => user === target) : [single];
  const isUnused = ended.length === 0 && target !== ADMIN;
  const unused = `no credential in use has the name or ID "${target}"`;
  const isProjectUser = (await listUsers(client)).some(({ name }) => name === target);
  const kept = `a revocation of this name does not end the kubeconfig of the project's user ${target}`;
  const remove = `run \`tri user remove ${target}\``;
  if (isUnused && isProjectUser) throw cliError("invalid-request", kept, { fix: remove });
  if (isUnused && !force) {
    throw cliError("not-found", unused, {
      fix: "see `tri user list`; --force revokes the unused credentials of a name",
    });
  }
  const query = new URLSearchParams(single === undefined ? { user: target } : { id: target });
  const { problems } = parseResponse<Revocation>(await client.raw("POST", `${REVOCATIONS_PATH}?${query.toString()}`));
  printLine(single ? `${single.kind} ${target} revoked` : `all credentials of ${target} revoked`);
  printNote("Tokens that were requested with a revoked credential end too, including those of `tri user add`.");
  if (isUnused) printNote(`warning: ${unused}; check its spelling`);
  if (isProjectUser) printNote(`warning: ${kept}; ${remove}`);
  if (target === ADMIN) printNote("Run `tri cluster kubeconfig --renew` on each server, or for the local cluster.");
  if (single?.user === ADMIN && single.kind === "certificate") {
    printNote("If a server or the local cluster used this certificate, run `tri cluster kubeconfig --renew` there.");
  }
  if (ended.some(({ kind }) => kind === "oidc")) {
    printNote("The user can obtain new tokens until you disable it at the identity provider.");
  }
  if (problems.length === 0) return;
  throw cliError("unavailable", `not all servers have confirmed the revocation: ${problems.join("; ")}`, {
    fix: "it is stored, and each server enforces it once it reaches the others",
  });
}
