/** Values that `tri secret set` keeps in a project's namespace. Each is a key of the Secret that is named after it. */
import { type KubeObject, SECRETS, SECRET_LABEL, type Secret } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { type StoredSecret, storedSecretsOf } from "@trireme/compose";
import type { Access } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";

export async function listManagedSecrets(client: ApiClient, project: string): Promise<readonly Secret[]> {
  return (await client.resource<Secret>(SECRETS, project).list({ labelSelector: SECRET_LABEL })).items;
}

/** Returns the names, keys and versions of the Secrets of a project. Throws if the caller may not deploy the project. */
export async function readStoredSecrets({ client, namespace }: Access, project: string): Promise<StoredSecret[]> {
  const all = client.metadataOnly().resource<KubeObject>(SECRETS, project).list();
  const lists = await ignoreForbidden(Promise.all([all, listManagedSecrets(client, project)]));
  if (lists === undefined) {
    const isOther = namespace !== project && namespace !== "default";
    const message = isOther
      ? `this user may not deploy ${project}; the kubeconfig is for project ${namespace}`
      : `this user may not read the Secrets and the history of ${project}, which plan and apply need`;
    throw cliError("forbidden", message, {
      place: `project ${project}`,
      fix: isOther
        ? `if these are the files of ${namespace}, add -p ${namespace}`
        : "ask an administrator for the role edit; `tri apply --dry-run` checks the files without a cluster",
    });
  }
  return storedSecretsOf(lists[0].items, lists[1]);
}
