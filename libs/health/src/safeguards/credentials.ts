/** The safeguards that expire. */
import { formatTime } from "@trireme/api";
import { EXPIRES_ANNOTATION, type ListedCredential, USER_LABEL, expiryWarningAt } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import { certificateFindings } from "../certificates.ts";
import type { Context } from "../facts.ts";
import { bounded, listed } from "../text.ts";
import type { Lapse, Row } from "./row.ts";

const MAX_NAME = 64;
/** A server that was off, or whose clock has jumped, renews its certificates within this time. */
const RENEWAL_MS = 600_000;

interface Expiring extends Pick<Row, "id" | "subject"> {
  readonly issuedAt: number;
  readonly expiresAt: number;
  readonly fix: string;
  readonly delayMs?: number;
}

/** A temporary credential is meant to expire, and has no row. */
function expiringRow({ now }: Context, { delayMs = 0, expiresAt, fix, id, issuedAt, subject }: Expiring): Row[] {
  const at = expiryWarningAt(issuedAt, expiresAt);
  if (at === Infinity) return [];
  const hasExpired = now >= expiresAt;
  const alert: Lapse = {
    type: "CredentialExpiring",
    severity: "Warning",
    summary: `the ${subject} ${hasExpired ? "has expired" : "is expiring"}`,
    reason: `its last day ${hasExpired ? "was" : "is"} ${formatTime(expiresAt).slice(0, 10)}`,
    fix,
    delayMs,
  };
  return [{ id, subject, expiresAt, deadline: { at, alert } }];
}

export function tokenRows(context: Context): Row[] {
  return (context.accounts ?? []).flatMap(({ metadata: { annotations, creationTimestamp, labels, name } }) => {
    const user = labels?.[USER_LABEL] ?? name;
    const remove = sh`tri user remove ${user} -p ${context.namespace}`;
    return expiringRow(context, {
      id: `token/${name}`,
      subject: `token of user ${user}`,
      issuedAt: Date.parse(creationTimestamp ?? ""),
      expiresAt: Date.parse(annotations?.[EXPIRES_ANNOTATION] ?? ""),
      fix: `run \`${remove}\`, and \`tri user add\` if the user needs a new token`,
    });
  });
}

/** A certificate counts as replaced if a later one of its user was first used after its own last use. */
export function clientCertificateRows(context: Context): Row[] {
  const byUser = Map.groupBy(context.cluster?.clientCertificates ?? [], ({ user }) => user);
  const isReplaced = ({ expiresAt, firstUsedAt, lastUsedAt = firstUsedAt, user }: ListedCredential): boolean =>
    byUser.get(user)!.some((other) => other.expiresAt > expiresAt && other.firstUsedAt >= lastUsedAt);
  return [...byUser.values()]
    .flat()
    .filter((one) => !isReplaced(one))
    .flatMap(({ expiresAt, firstUsedAt, id, issuedAt = firstUsedAt, user }) =>
      expiringRow(context, {
        id: `credential/${id}`,
        subject: `certificate of ${bounded(user, MAX_NAME)}`,
        issuedAt,
        expiresAt,
        fix:
          user === "admin"
            ? "run `tri cluster kubeconfig --export` on a server, and use the new kubeconfig once"
            : `issue a new certificate, or run \`tri user revoke ${id}\` if the user needs none`,
      }),
    );
}

const isAuthority = ({ name }: { readonly name: string }): boolean => name === "ca" || name.endsWith("-ca");

/** Returns one row for the first of some certificates to expire. None is temporary, so their start does not matter. */
function earliestRow(
  context: Context,
  certificates: readonly { readonly notAfter: number }[],
  row: Pick<Expiring, "fix" | "id" | "subject">,
): Row[] {
  if (certificates.length === 0) return [];
  const expiresAt = Math.min(...certificates.map(({ notAfter }) => notAfter));
  return expiringRow(context, { ...row, issuedAt: 0, expiresAt, delayMs: RENEWAL_MS });
}

export function authorityRows(context: Context): Row[] {
  const servers = context.cluster?.sample?.status?.servers ?? [];
  return earliestRow(
    context,
    servers.flatMap(({ certificates = [] }) => certificates.filter(isAuthority)),
    { id: "authority", subject: "certificate authority of the cluster", fix: "tri cluster certs rotate" },
  );
}

/** Returns a row for each server that responds. Other nodes do not report their certificates. */
export function serverCertificateRows(context: Context): Row[] {
  return (context.cluster?.sample?.status?.servers ?? []).flatMap(({ certificates = [], name }) =>
    earliestRow(
      context,
      certificates.filter((one) => !isAuthority(one)),
      {
        id: `server-certificate/${name}`,
        subject: `certificate of server ${name}`,
        fix: `run \`tri doctor\` on ${name}, which has failed to renew it`,
      },
    ),
  );
}

/** Returns a row for each Secret with the certificate of a host name, and for each that is overdue. */
export function hostCertificateRows(context: Context): Row[] {
  const failures = new Map(certificateFindings(context).map((one) => [one.id, one]));
  const served = Map.groupBy(context.servedHosts, ({ secret }) => `certificate/${secret}`);
  return [...new Set([...failures.keys(), ...served.keys()])].toSorted().flatMap((id) => {
    const hosts = served.get(id) ?? [];
    const expiresAt = hosts.find(({ certificate }) => certificate)?.certificate?.toMs;
    const failure = failures.get(id);
    if (expiresAt === undefined && failure === undefined) return [];
    const subject = hosts.length > 0 ? `certificate for ${listed(hosts.map(({ host }) => host))}` : id;
    return { id, subject, expiresAt, failure };
  });
}
