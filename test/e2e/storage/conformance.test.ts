/**
 * Goal: files in ConfigMap, Secret, downward API and emptyDir volumes have the content, mode and owner that Kubernetes'
 * conformance tests require, and are updated when their source objects change.
 * Method: two pods, one as root and one as another user with an fsGroup, mount volumes with all settings and
 * print what they find.
 */
import { parseQuantity } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Any, applyText, ensureCluster, freshNamespace, getJson, kubectl, leaveNamespace } from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "conformance-volumes";
const OTHER = "conformance-other";
const IMAGE = "trireme.local/hello:1";

const sh = (name: string, script: string, more: object = {}): Any => ({
  name,
  image: IMAGE,
  command: ["sh", "-c", script],
  ...more,
});

function pod(name: string, spec: Any, metadata: object = {}): Any {
  const rest = { terminationGracePeriodSeconds: 0, ...spec };
  return { apiVersion: "v1", kind: "Pod", metadata: { name, namespace: NS, ...metadata }, spec: rest };
}

type Source = (of: Any) => Any;
/** Returns builders for the volume sources that can expose the named ConfigMap or Secret. */
const sourcesOf = (name: string): Record<string, Source> => ({
  config: (of) => ({ configMap: { name, ...of } }),
  secret: (of) => ({ secret: { secretName: name, ...of } }),
  "projected-config": ({ defaultMode, ...of }) => ({
    projected: { defaultMode, sources: [{ configMap: { name, ...of } }] },
  }),
  "projected-secret": ({ defaultMode, ...of }) => ({
    projected: { defaultMode, sources: [{ secret: { name, ...of } }] },
  }),
});

const dataOf = (name: string, value: string, namespace = NS): Any[] => [
  { apiVersion: "v1", kind: "ConfigMap", metadata: { name, namespace }, data: { data: value } },
  { apiVersion: "v1", kind: "Secret", metadata: { name, namespace }, stringData: { data: value } },
];

const item = (mode?: number): object => ({ items: [{ key: "data", path: "deep/file", mode }] });
/** Test cases: name, volume settings, expected file path and expected file mode. */
const SETTINGS: [string, object, string, number][] = [
  ["plain", {}, "data", 0o644],
  ["default-mode", { defaultMode: 0o400 }, "data", 0o400],
  ["item", item(), "deep/file", 0o644],
  ["item-mode", item(0o400), "deep/file", 0o400],
];

const resource = (path: string, name: string, containerName: string, divisor: string): Any => ({
  path,
  resourceFieldRef: { resource: name, containerName, divisor },
});
const FACTS = [
  { path: "name", fieldRef: { fieldPath: "metadata.name" }, mode: 0o400 },
  resource("cpu-limit", "limits.cpu", "c", "1m"),
  resource("cpu-request", "requests.cpu", "c", "1m"),
  resource("memory-limit", "limits.memory", "c", "1Mi"),
  resource("memory-request", "requests.memory", "c", "1Mi"),
  resource("node-cpu", "limits.cpu", "unlimited", "1m"),
  resource("node-memory", "limits.memory", "unlimited", "1"),
];

const volumes: Record<string, Any> = { disk: { emptyDir: {} }, memory: { emptyDir: { medium: "Memory" } } };
for (const [source, of] of Object.entries(sourcesOf("files"))) {
  for (const [setting, settings] of SETTINGS) volumes[`${source}-${setting}`] = of(settings);
}
volumes["downward"] = { downwardAPI: { defaultMode: 0o440, items: FACTS } };
volumes["projected-downward"] = { projected: { defaultMode: 0o440, sources: [{ downwardAPI: { items: FACTS } }] } };

const SUBPATHS = {
  "config-plain": "data",
  "secret-plain": "data",
  downward: "node-cpu",
  "projected-config-plain": "data",
};
const mounts = [
  ...Object.keys(volumes).map((name) => ({ name, mountPath: `/v/${name}` })),
  ...Object.entries(SUBPATHS).map(([name, subPath]) => ({ name, subPath, mountPath: `/sub/${name}` })),
  { name: "config-plain", subPath: "data", mountPath: "/www/cgi-bin/env" },
];

/** Script that prints the mode, group and content of each file. */
const READ_VOLUMES = `
for f in $(cd /v; find -L config* secret* projected* downward -type f ! -path '*/..*' | sort); do
  echo $f $(stat -Lc '%a %g' /v/$f) $(cat /v/$f)
done
for f in ${Object.keys(SUBPATHS).join(" ")}; do echo subpath $f $(cat /sub/$f); done
echo existing file $(cat /www/cgi-bin/env)
for v in disk memory; do
  echo $v $(stat -c %a /v/$v) $(grep -c "^tmpfs /v/$v " /proc/mounts)
  for mode in 644 666 777; do
    echo $v >/v/$v/$mode; chmod $mode /v/$v/$mode; echo $v $(stat -c '%a %u' /v/$v/$mode) $(cat /v/$v/$mode)
  done
done
echo user $(id -u) $(id -g)`;

const resources = { requests: { cpu: "10m", memory: "8Mi" }, limits: { cpu: "250m", memory: "64Mi" } };
const reader = (name: string, securityContext: object): Any =>
  pod(name, {
    restartPolicy: "Never",
    securityContext,
    volumes: Object.entries(volumes).map(([volume, of]) => ({ name: volume, ...of })),
    containers: [sh("c", READ_VOLUMES, { volumeMounts: mounts, resources }), sh("unlimited", "true")],
  });

/** Returns a reader pod's expected output. With an fsGroup, all files are group-readable. */
function expectedOf(user: number, group: number, fsGroup: number | undefined, node: Any): string[] {
  const line = (file: string, mode: number, content: string): string =>
    `${file} ${(fsGroup === undefined ? mode : mode | 0o440).toString(8)} ${fsGroup ?? 0} ${content}`;
  const { cpu, memory } = node.status.allocatable;
  const bytes = parseQuantity(memory).value;
  const cores = cpu.endsWith("m") ? Number(cpu.slice(0, -1)) : Number(cpu) * 1000;
  const name = fsGroup === undefined ? "root" : "user";
  const facts = [name, "250", "10", "64", "8", `${cores}`, `${bytes}`];
  const files = [
    ...Object.keys(sourcesOf("")).flatMap((source) =>
      SETTINGS.map(([setting, , path, mode]) => line(`${source}-${setting}/${path}`, mode, "text")),
    ),
    ...["downward", "projected-downward"].flatMap((source) =>
      FACTS.map(({ path }, i) => line(`${source}/${path}`, i === 0 ? 0o400 : 0o440, facts[i]!)),
    ),
  ].toSorted();
  // A tmpfs directory has the sticky bit set. An fsGroup adds the setgid bit.
  const directoryMode = (volume: string): string =>
    (0o777 | (volume === "memory" ? 0o1000 : 0) | (fsGroup === undefined ? 0 : 0o2000)).toString(8);
  const owned = (volume: string): string[] => [
    `${volume} ${directoryMode(volume)} ${volume === "memory" ? 1 : 0}`,
    ...[644, 666, 777].map((mode) => `${volume} ${mode} ${user} ${volume}`),
  ];
  return [
    ...files,
    ...Object.keys(SUBPATHS).map((volume) => `subpath ${volume} ${volume === "downward" ? cores : "text"}`),
    "existing file text",
    ...owned("disk"),
    ...owned("memory"),
    `user ${user} ${group}`,
  ];
}

/** Objects that pods refer to as optional, with their content before and after the test changes them. */
const FOLLOWED: [string, string | undefined, string | undefined][] = [
  ["changed", "first", "second"],
  ["created", undefined, "second"],
  ["deleted", "first", undefined],
];
const METADATA = ["labels", "annotations"].map((path) => ({ path, fieldRef: { fieldPath: `metadata.${path}` } }));
const followed: Record<string, Any> = {
  downward: { downwardAPI: { items: METADATA } },
  "projected-downward": { projected: { sources: [{ downwardAPI: { items: METADATA } }] } },
};
for (const [name] of FOLLOWED) {
  for (const [source, of] of Object.entries(sourcesOf(name))) followed[`${source}-${name}`] = of({ optional: true });
}
const marked = (mark: string): object => ({ labels: { mark }, annotations: { mark } });
const follower = pod(
  "follower",
  {
    volumes: Object.entries(followed).map(([name, of]) => ({ name, ...of })),
    containers: [
      {
        name: "c",
        image: IMAGE,
        volumeMounts: Object.keys(followed).map((name) => ({ name, mountPath: `/v/${name}` })),
      },
    ],
  },
  marked("first"),
);
const READ_FOLLOWED = `
cd /v; for f in *-changed *-created *-deleted; do echo $f $(cat $f/data 2>/dev/null); done
for f in *downward/*; do echo $f $(grep ^mark= $f); done`;

/** Returns the expected contents of the updated volumes, before (`state` 0) or after (1) their sources change. */
const followedFiles = (state: 0 | 1): string[] => [
  ...FOLLOWED.flatMap(([name, ...contents]) =>
    Object.keys(sourcesOf(name))
      .map((source) => `${source}-${name} ${contents[state] ?? ""}`.trim())
      .toSorted(),
  ),
  ...["downward", "projected-downward"].flatMap((volume) =>
    ["annotations", "labels"].map((file) => `${volume}/${file} mark="${["first", "second"][state]}"`),
  ),
];

const apply = (objects: readonly Any[]): Promise<string> =>
  applyText(objects.map((one) => JSON.stringify(one)).join("\n---\n"));

describe("files in volumes", () => {
  beforeAll(async () => {
    await ensureCluster();
    await Promise.all([NS, OTHER].map(freshNamespace));
    await apply([
      ...dataOf("files", "text"),
      ...dataOf("files", "of another namespace", OTHER),
      ...FOLLOWED.flatMap(([name, content]) => (content === undefined ? [] : dataOf(name, content))),
      reader("root", {}),
      reader("user", { runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000 }),
      follower,
    ]);
  });
  afterAll(async () => {
    await Promise.all([NS, OTHER].map(leaveNamespace));
  });

  it.each([
    ["root", 0, 0, undefined],
    ["user", 1000, 3000, 2000],
  ] as const)("have their content, mode and group for %s", async (name, user, group, fsGroup) => {
    const { spec } = await eventually(`${name} has read its volumes`, async () => {
      const now = await getJson("pod", name, "-n", NS);
      expectThat(now.status.phase === "Succeeded", JSON.stringify(now.status));
      return now;
    });
    const lines = (await kubectl("logs", "-n", NS, name, "-c", "c")).trimEnd().split("\n");
    expect(lines).toEqual(expectedOf(user, group, fsGroup, await getJson("node", spec.nodeName)));
  });

  it("follow created, changed and deleted objects", async () => {
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/follower", "--timeout=60s");
    const read = async (): Promise<string[]> =>
      (await kubectl("exec", "-n", NS, "follower", "--", "sh", "-c", READ_FOLLOWED)).trimEnd().split("\n");
    expect(await read()).toEqual(followedFiles(0));
    await apply(FOLLOWED.flatMap(([name, , content]) => (content === undefined ? [] : dataOf(name, content))));
    await kubectl("delete", "configmap/deleted", "secret/deleted", "-n", NS);
    await kubectl("patch", "pod", "follower", "-n", NS, "-p", JSON.stringify({ metadata: marked("second") }));
    await eventually("all files are the new ones", async () => expect(await read()).toEqual(followedFiles(1)));
  });
});
