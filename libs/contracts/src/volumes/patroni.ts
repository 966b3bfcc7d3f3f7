/** The pod of a member: Patroni's kit inside the user's image of PostgreSQL. See deploy/patroni/DESIGN.md. */
import {
  type Container,
  FENCING,
  GENERATION,
  ON_FAILURE,
  ON_SUCCESS,
  type PodTemplateSpec,
  type Probe,
  REPLICATED_CLAIM,
  SCOPE_LABEL,
  SEED,
  type Volume,
} from "@trireme/api";
import { standbysNameOf } from "../compose/file-names.ts";

/**
 * The tag is the version of the contract between this file and the kit. It does not change with a release, so that an
 * upgrade of Trireme restarts no member.
 */
export const PATRONI_IMAGE = "trireme.local/patroni:1";
/** The port of Patroni's REST API. */
export const PATRONI_PORT = 8008;
/** The only key of the Secret `WORKLOAD-standbys`. Its value must consist of letters and digits. */
export const PASSWORD_KEY = "password";

const PREFIX = "trireme-patroni";
const VARIABLE = "TRIREME_MEMBER_";
const KIT = "/.trireme/kit";
const ENTER = `${KIT}/enter.sh`;
const READY = `${KIT}/ready`;
/** Time for a checkpoint and a switchover. */
const MIN_GRACE_SECONDS = 60;
const PROBE_SECONDS = 5;

const INSTALLER: Container = {
  name: PREFIX,
  image: PATRONI_IMAGE,
  imagePullPolicy: "IfNotPresent",
  volumeMounts: [{ name: PREFIX, mountPath: KIT }],
  securityContext: {
    runAsUser: 65_534,
    runAsNonRoot: true,
    allowPrivilegeEscalation: false,
    readOnlyRootFilesystem: true,
    capabilities: { drop: ["ALL"] },
    seccompProfile: { type: "RuntimeDefault" },
  },
};

/** The usual place of a token is inside the read-only `/run/secrets` of `secrets:`, since `/var/run` links to `/run`. */
const ACCOUNT: Volume = {
  name: `${PREFIX}-account`,
  projected: { sources: [{ serviceAccountToken: { path: "token" } }, { configMap: { name: "kube-root-ca.crt" } }] },
};

const FIELDS = {
  NAME: "metadata.name",
  NAMESPACE: "metadata.namespace",
  IP: "status.podIP",
  SCOPE: `metadata.labels['${SCOPE_LABEL}']`,
  SEED: `metadata.annotations['${SEED}']`,
};

/**
 * Returns the template of the members of `workload`, whose container `name` runs PostgreSQL. Without a `command`, its
 * image must have the official `docker-entrypoint.sh`. A liveness probe is dropped: it would kill a standby that copies.
 */
export function memberTemplate(template: PodTemplateSpec, workload: string, name: string): PodTemplateSpec {
  const { metadata, spec } = template;
  // A member always restarts. Patroni demotes a primary that is cut off, and keeps one that its standbys still reach.
  const annotations = { ...without(metadata?.annotations, [ON_SUCCESS + name, ON_FAILURE + name]), [FENCING]: "false" };
  return {
    metadata: { ...metadata, annotations },
    spec: {
      ...spec,
      serviceAccountName: standbysNameOf(workload),
      automountServiceAccountToken: false,
      terminationGracePeriodSeconds: Math.max(MIN_GRACE_SECONDS, Number(spec?.terminationGracePeriodSeconds ?? 0)),
      initContainers: [...(spec?.initContainers ?? []), INSTALLER],
      containers: spec!.containers.map((one) => (one.name === name ? memberContainer(one, workload) : one)),
      volumes: [
        ...(spec?.volumes ?? []),
        { name: PREFIX, emptyDir: {} },
        { name: `${PREFIX}-run`, emptyDir: { medium: "Memory" } },
        ACCOUNT,
      ],
    },
  };
}

function memberContainer({ livenessProbe: _dropped, ...container }: Container, workload: string): Container {
  const { args, command, env = [], readinessProbe, startupProbe, volumeMounts = [] } = container;
  const check = readinessProbe?.exec === undefined ? undefined : onPrimary(readinessProbe);
  const secretKeyRef = { name: standbysNameOf(workload), key: PASSWORD_KEY };
  return {
    ...container,
    command: [ENTER, ...(command ?? ["docker-entrypoint.sh"])],
    ...(command === undefined && { args: args ?? ["postgres"] }),
    env: [
      ...env,
      ...Object.entries(FIELDS).map(([key, fieldPath]) => ({
        name: VARIABLE + key,
        valueFrom: { fieldRef: { fieldPath } },
      })),
      { name: `${VARIABLE}PASSWORD`, valueFrom: { secretKeyRef } },
    ],
    volumeMounts: [
      ...volumeMounts,
      { name: PREFIX, mountPath: KIT, readOnly: true },
      { name: `${PREFIX}-run`, mountPath: "/.trireme/run" },
      { name: ACCOUNT.name, mountPath: "/.trireme/account", readOnly: true },
    ],
    ...(startupProbe?.exec && { startupProbe: onPrimary(startupProbe) }),
    readinessProbe: {
      ...(check ?? { httpGet: { path: "/ready", port: PATRONI_PORT }, timeoutSeconds: PROBE_SECONDS }),
      periodSeconds: Math.min(PROBE_SECONDS, check?.periodSeconds ?? 2),
    },
  };
}

/** The user's check may write, so only the primary runs it. A standby passes while it streams. */
const onPrimary = (probe: Probe): Probe => ({ ...probe, exec: { command: [READY, ...(probe.exec?.command ?? [])] } });

/** Returns a pod or template that runs a plain PostgreSQL in place of a member. Returns any other as it is. */
export function plainTemplate<T extends PodTemplateSpec>(template: T): T {
  const { metadata, spec } = template;
  if (!spec?.containers.some(isMemberContainer)) return template;
  const { serviceAccount: _alias, serviceAccountName: _account, ...rest } = spec;
  return {
    ...template,
    metadata: {
      ...metadata,
      annotations: without(metadata?.annotations, [FENCING, GENERATION, REPLICATED_CLAIM, SEED]),
    },
    spec: {
      ...rest,
      initContainers: usersOwn(spec.initContainers),
      containers: spec.containers.map((one) => (isMemberContainer(one) ? plainContainer(one) : one)),
      volumes: usersOwn(spec.volumes),
    },
  };
}

export const isMemberVariable = ({ name }: { readonly name: string }): boolean => name.startsWith(VARIABLE);

const isMemberContainer = ({ command }: Container): boolean => command?.[0] === ENTER;

function plainContainer({ readinessProbe, startupProbe, ...container }: Container): Container {
  const unwrapped = (probe: Probe): Probe =>
    probe.exec?.command?.[0] === READY ? { ...probe, exec: { command: probe.exec.command.slice(1) } } : probe;
  return {
    ...container,
    command: container.command!.slice(1),
    env: usersOwn(container.env),
    volumeMounts: usersOwn(container.volumeMounts),
    ...(startupProbe && { startupProbe: unwrapped(startupProbe) }),
    ...(readinessProbe?.exec && { readinessProbe: unwrapped(readinessProbe) }),
  };
}

const usersOwn = <T extends { name: string }>(items: readonly T[] = []): T[] =>
  items.filter(({ name }) => !name.startsWith(PREFIX) && !name.startsWith(VARIABLE));

const without = (map: Readonly<Record<string, string>> = {}, keys: readonly string[]): Record<string, string> =>
  Object.fromEntries(Object.entries(map).filter(([key]) => !keys.includes(key)));
