import { type Container, type Pod, qosClassOf } from "@trireme/api";
import { HOST_GATEWAY, POD_FQDN, POD_HOSTNAME } from "@trireme/contracts";
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { hostsFile, dnsServersFor, dnsSettings, parseResolvConf } from "../../runtime/pod-files.ts";
import { containerConfig, hostnameOf, mountsOf, sandboxConfig, subPathOf } from "./cri-config.ts";
import { environmentNeeds, environmentOf } from "./environment.ts";
import { expand } from "./expand.ts";
import { limitsOf } from "../limits.ts";

const container: Container = { name: "c", image: "img:1" };
const pod = (spec: Partial<Pod["spec"]> = {}): Pod => ({
  metadata: { name: "p", namespace: "ns", uid: "u", labels: { app: "x" }, annotations: { note: "n" } },
  spec: { containers: [container], nodeName: "n1", ...spec },
});
const sources = {
  nodeName: "n1",
  hostIP: "10.0.0.1",
  podIP: "10.244.1.2",
  services: new Map([["API_SERVICE_HOST", "10.96.0.1"]]),
  allocatable: { cpuMilli: 4000, memoryBytes: 1024 },
  config: (kind: string, name: string) =>
    name === "there" ? new Map([["key", Buffer.from(`${kind} value`)]]) : undefined,
};
const env = (change: Partial<Container>, of = pod()) =>
  Object.fromEntries(environmentOf(of, { ...container, ...change }, sources));

describe("expand", () => {
  it("replaces known names, keeps unknown ones, and unescapes", () => {
    const vars = new Map([["A", "1"]]);
    expect(expand("$(A) $(B) $$(A) $A $(A", vars)).toBe("1 $(B) $(A) $A $(A");
  });

  it("rejects results that exceed the kernel's limit", () => {
    const vars = new Map([["A", "x".repeat(1000)]]);
    expect(expand("$(A)".repeat(100), vars)).toHaveLength(100_000);
    expect(() => inLinearTime(() => expand("$(A)".repeat(500_000), vars))).toThrow("has more than 131072 bytes");
  });
});

describe("environmentOf", () => {
  it("supports fields, resources, ConfigMaps and Secrets, in order", () => {
    const variables = [
      { name: "NAME", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } },
      { name: "APP", valueFrom: { fieldRef: { fieldPath: "metadata.labels['app']" } } },
      { name: "IP", valueFrom: { fieldRef: { fieldPath: "status.podIP" } } },
      { name: "CPU", valueFrom: { resourceFieldRef: { resource: "limits.cpu" } } },
      { name: "MEM", valueFrom: { resourceFieldRef: { resource: "limits.memory", divisor: "1Mi" } } },
      { name: "CM", valueFrom: { configMapKeyRef: { name: "there", key: "key" } } },
      { name: "OPT", valueFrom: { secretKeyRef: { name: "gone", key: "key", optional: true } } },
      { name: "URL", value: "http://$(IP)/$(NAME)" },
      { name: "API", value: "https://$(API_SERVICE_HOST)" },
    ];
    const resources = { limits: { memory: "64Mi" } };
    const envFrom = [{ prefix: "S_", secretRef: { name: "there" } }];
    expect(env({ env: variables, resources, envFrom })).toEqual({
      S_key: "Secret value",
      NAME: "p",
      APP: "x",
      IP: "10.244.1.2",
      CPU: "4",
      MEM: "64",
      CM: "ConfigMap value",
      URL: "http://10.244.1.2/p",
      API: "https://10.96.0.1",
      API_SERVICE_HOST: "10.96.0.1",
    });
  });

  it("names missing references", () => {
    const from = (name: string, key: string) => ({
      env: [{ name: "X", valueFrom: { configMapKeyRef: { name, key } } }],
    });
    expect(() => env(from("gone", "key"))).toThrow('configmap "gone" not found');
    expect(() => env(from("there", "nokey"))).toThrow("couldn't find key nokey in ConfigMap ns/there");
    expect(environmentNeeds({ ...container, ...from("a", "b") })).toEqual([{ kind: "ConfigMap", name: "a" }]);
  });
});

describe("the size of a container's environment", () => {
  const doubled = (times: number) => [
    { name: "E0", value: "0123456789" },
    ...Array.from({ length: times }, (_, i) => ({ name: `E${i + 1}`, value: `$(E${i})$(E${i})` })),
  ];

  it("is limited for one variable", () => {
    expect(env({ env: doubled(13) })["E13"]).toHaveLength(81_920);
    expect(() => env({ env: doubled(22) })).toThrow("has more than 131072 bytes");
  });

  it("is limited for all variables and arguments", () => {
    const large = (count: number) =>
      Array.from({ length: count }, (_, i) => ({ name: `V${i}`, value: "x".repeat(100_000) }));
    expect(Object.keys(env({ env: large(20) }))).toHaveLength(21);
    expect(() => env({ env: large(21) })).toThrow("command, arguments and environment have more than 2097152 bytes");
    const parts = {
      attempt: 0,
      crashStep: 0,
      imageRef: "",
      env: new Map([["A", "x".repeat(100_000)]]),
      mounts: [],
      logPath: "",
      memoryBytes: 1024 ** 3,
      seccompDefault: "RuntimeDefault" as const,
    };
    const run = (count: number) => containerConfig(pod(), { ...container, args: Array(count).fill("$(A)") }, parts);
    expect(run(19).args).toHaveLength(19);
    expect(() => run(1000)).toThrow("have more than 2097152 bytes");
  });

  it("is computed in linear time", () => {
    const variables = Array.from({ length: 50_000 }, (_, i) => ({
      name: `V${i}`,
      valueFrom: { configMapKeyRef: { name: `m${i}`, key: "k" } },
    }));
    expect(inLinearTime(() => environmentNeeds({ ...container, env: variables }))).toHaveLength(50_000);
  });
});

describe("limitsOf", () => {
  it("converts memory to bytes, and CPU to quota and shares", () => {
    const resources = { limits: { cpu: "200m", memory: "64Mi" }, requests: { cpu: "100m" } };
    expect(limitsOf({ ...container, resources })).toEqual({
      cpuPeriod: 100_000n,
      cpuQuota: 20_000n,
      cpuShares: 102n,
      memoryLimitInBytes: 67_108_864n,
    });
    expect(limitsOf(container)).toEqual({ cpuPeriod: 0n, cpuQuota: 0n, cpuShares: 2n, memoryLimitInBytes: 0n });
  });
  it("determines the QoS class", () => {
    const resources = { limits: { cpu: "1", memory: "1Gi" } };
    expect(qosClassOf(pod())).toBe("BestEffort");
    expect(qosClassOf(pod({ containers: [{ ...container, resources }] }))).toBe("Guaranteed");
    expect(qosClassOf(pod({ containers: [{ ...container, resources: { requests: { cpu: "1" } } }] }))).toBe(
      "Burstable",
    );
  });
});

describe("cri configuration", () => {
  const around = {
    cgroupParent: "/t/pods",
    logDirectory: "/logs/x",
    seccompFile: "/t/seccomp.json",
    clusterDomain: "cluster.local",
    dns: { servers: [], searches: [], options: [] },
  };
  it("has neither host name nor port mappings on the host network", () => {
    expect(sandboxConfig(pod({ hostNetwork: true }), 0, around).hostname).toBe("");
    expect(sandboxConfig(pod({ hostname: "" }), 0, around).hostname).toBe("p");
    const ports = [{ containerPort: 80, hostPort: 8080 }];
    const config = sandboxConfig(pod({ containers: [{ ...container, ports }] }), 2, around);
    expect(config.metadata).toEqual({ name: "p", uid: "u", namespace: "ns", attempt: 2 });
    expect(config.portMappings).toEqual([{ protocol: 0, containerPort: 80, hostPort: 8080, hostIp: "" }]);
  });

  it("supports setHostnameAsFQDN", () => {
    const named = (subdomain: string, setHostnameAsFQDN: boolean) =>
      sandboxConfig(pod({ subdomain, setHostnameAsFQDN }), 0, around).hostname;
    expect(named("s", true)).toBe("p.s.ns.svc.cluster.local");
    expect(named("s", false)).toBe("p");
    expect(sandboxConfig(pod({ setHostnameAsFQDN: true }), 0, around).hostname).toBe("p");
    expect(() => named("s".repeat(63), true)).toThrow("64 characters is the max");
  });

  it("contains the security context", () => {
    const securityContext = {
      runAsUser: 0,
      readOnlyRootFilesystem: true,
      allowPrivilegeEscalation: false,
      capabilities: { drop: ["ALL"], add: ["CAP_NET_ADMIN"] },
    };
    const parts = {
      attempt: 0,
      crashStep: 0,
      imageRef: "i",
      env: new Map([["A", "1"]]),
      mounts: [],
      logPath: "c/0.log",
      memoryBytes: 1024 ** 3,
      seccompDefault: "RuntimeDefault" as const,
    };
    const config = containerConfig(pod(), { ...container, securityContext, args: ["$(A)"] }, parts);
    expect(config.args).toEqual(["1"]);
    expect(config.linux?.securityContext).toMatchObject({
      runAsUser: { value: 0n },
      readonlyRootfs: true,
      noNewPrivs: true,
      capabilities: { dropCapabilities: ["ALL"], addCapabilities: ["NET_ADMIN"] },
    });
  });

  it("runs as the annotated user, unless the security context restricts the user", () => {
    const named = { ...pod(), metadata: { ...pod().metadata, annotations: { "username.trireme.dev/c": "root" } } };
    const parts = { attempt: 0, crashStep: 0, imageRef: "i", env: new Map(), mounts: [], logPath: "l", memoryBytes: 1 };
    const names = [{}, { runAsUser: 1 }, { runAsNonRoot: true }].map((securityContext) => {
      const { linux } = containerConfig(
        named,
        { ...container, securityContext },
        { ...parts, seccompDefault: "Unconfined" },
      );
      return linux?.securityContext?.runAsUsername;
    });
    expect(names).toEqual(["root", undefined, undefined]);
  });

  it("gives the runtime none of the pod's labels", () => {
    const forged = {
      ...pod().metadata,
      labels: { "io.kubernetes.pod.uid": "other", "io.kubernetes.container.name": "x", own: "y" },
    };
    const labels = sandboxConfig({ ...pod(), metadata: forged }, 0, around).labels;
    expect(labels).toMatchObject({ "io.kubernetes.pod.uid": "u" });
    const parts = { attempt: 0, crashStep: 0, imageRef: "i", env: new Map(), mounts: [], logPath: "l" };
    const config = containerConfig({ ...pod(), metadata: forged }, container, {
      ...parts,
      memoryBytes: 1024 ** 3,
      seccompDefault: "Unconfined",
    });
    expect(config.labels).toMatchObject({ "io.kubernetes.pod.uid": "u", "io.kubernetes.container.name": "c" });
    expect({ ...labels, ...config.labels }).not.toHaveProperty("own");
  });

  it("rejects a subPath that escapes its volume", () => {
    const mount = (subPath: string) => ({ ...container, volumeMounts: [{ name: "v", mountPath: "/v", subPath }] });
    const subPath = (path: string) => subPathOf(mount(path).volumeMounts[0]!, new Map([["POD", "p"]]));
    expect(subPath("a/b")).toBe("a/b");
    expect(subPathOf({ name: "v", mountPath: "/v", subPathExpr: "x-$(POD)" }, new Map([["POD", "p"]]))).toBe("x-p");
    expect(subPathOf({ name: "v", mountPath: "/v", subPath: "a", subPathExpr: "" }, new Map())).toBe("a");
    for (const path of ["a/../../etc", "/etc", ".."]) expect(() => subPath(path)).toThrow("escapes its volume");
  });

  it("mounts volumes, read-only if the volume or the mount is", () => {
    const volumeMounts = [
      { name: "v", mountPath: "/v" },
      { name: "v", mountPath: "/part", subPath: "a" },
      { name: "v", mountPath: "/ro", readOnly: true },
      { name: "k", mountPath: "/k" },
    ];
    const volumes = new Map([
      ["v", { path: "/host/v", readOnly: false }],
      ["k", { path: "/host/k", readOnly: true }],
    ]);
    const mounts = mountsOf({ ...container, volumeMounts }, volumes, new Map([[1, "/host/sub"]]), {});
    expect(mounts.map((mount) => `${mount.hostPath} ${mount.containerPath} ${mount.readonly}`)).toEqual([
      "/host/v /v false",
      "/host/sub /part false",
      "/host/v /ro true",
      "/host/k /k true",
    ]);
  });
});

it("takes the host name from the annotation only if it is a DNS label", () => {
  const annotated = (name: string): Pod => ({
    ...pod({}),
    metadata: { name: "db-0", annotations: { "trireme.dev/hostname": name } },
  });
  expect(["db", "db\n1.2.3.4 bank"].map(annotated).map(hostnameOf)).toEqual(["db", "db-0"]);
});

describe("pod files", () => {
  it("contains the pod's name in /etc/hosts", () => {
    const hostAliases = [{ ip: "1.2.3.4", hostnames: ["a", "b"] }];
    const own = hostsFile(pod({ subdomain: "s", hostAliases }), "10.244.1.2", "cluster.local", { hosts: "node's" });
    expect(own).toMatch(/^# Kubernetes-managed hosts file\.\n/);
    expect(own).toContain("10.244.1.2\tp.s.ns.svc.cluster.local p\n");
    expect(own).toContain("# Entries added by HostAliases.\n1.2.3.4\ta\tb\n");
    const shared = hostsFile(pod({ hostNetwork: true, hostAliases }), "10.0.0.1", "cluster.local", {
      hosts: "1.1.1.1 x\n",
    });
    expect(shared).toContain("(host network).\n1.1.1.1 x\n");
    expect(shared).toContain("1.2.3.4\ta\tb\n");
    expect(shared).not.toContain("10.0.0.1");
  });

  it("uses the DNS server of this node, then of the next Ready one", () => {
    const node = (name: string, address: string, status: string) => ({
      metadata: { name },
      status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status }] },
    });
    const nodes = [node("a", "10.0.0.1", "True"), node("b", "10.0.0.2", "True"), node("c", "10.0.0.3", "True")];
    expect(dnsServersFor("10.0.0.1", nodes)).toEqual(["10.0.0.1", "10.0.0.2"]);
    expect(dnsServersFor("10.0.0.3", nodes)).toEqual(["10.0.0.3", "10.0.0.1"]);
    expect(dnsServersFor("10.0.0.2", [node("a", "10.0.0.1", "Unknown")])).toEqual(["10.0.0.2"]);
  });

  it.each<[string[], boolean, string[]]>([
    [["127.0.0.53"], false, ["10.0.0.1"]],
    [["2001:db8::53"], false, ["10.0.0.1"]],
    [["::1", "169.254.169.254"], false, ["169.254.169.254"]],
    [["127.0.0.53"], true, ["127.0.0.53"]],
  ])("gives dnsPolicy Default reachable servers for %j with hostNetwork %s", (servers, hostNetwork, expected) => {
    const host = { servers, searches: ["lan"], options: [] };
    const found = dnsSettings(
      pod({ dnsPolicy: "Default", hostNetwork }),
      ["10.0.0.1", "10.0.0.2"],
      "cluster.local",
      host,
    );
    expect(found).toEqual({ ...host, servers: expected });
  });

  it.each([
    [["192.0.2.1"], ["10.0.0.1", "10.0.0.2", "192.0.2.1"]],
    [
      ["192.0.2.1", "192.0.2.2"],
      ["10.0.0.1", "192.0.2.1", "192.0.2.2"],
    ],
    [
      ["192.0.2.1", "192.0.2.2", "192.0.2.3"],
      ["10.0.0.1", "192.0.2.1", "192.0.2.2"],
    ],
  ])("prefers the nameservers %j of a pod to the cluster's fallback", (nameservers, servers) => {
    const own = pod({ dnsConfig: { nameservers } });
    expect(dnsSettings(own, ["10.0.0.1", "10.0.0.2"], "cluster.local", parseResolvConf(""))).toMatchObject({ servers });
  });

  it("supports dnsPolicy", () => {
    const host = parseResolvConf("nameserver 1.1.1.1\nsearch lan\noptions edns0\n");
    expect(dnsSettings(pod(), ["10.0.0.1"], "cluster.local", host)).toEqual({
      servers: ["10.0.0.1"],
      searches: ["ns.svc.cluster.local", "svc.cluster.local", "cluster.local"],
      options: ["ndots:5"],
    });
    expect(dnsSettings(pod({ dnsPolicy: "Default" }), ["10.0.0.1"], "cluster.local", host)).toEqual(host);
    const dnsConfig = { nameservers: ["9.9.9.9"], options: [{ name: "ndots", value: "1" }] };
    expect(dnsSettings(pod({ dnsConfig }), ["10.0.0.1"], "cluster.local", host)).toMatchObject({
      servers: ["10.0.0.1", "9.9.9.9"],
      options: ["ndots:1"],
    });
  });
});

it("gives a compose service its host name with a domain, and names for its node", () => {
  const hostsOf = (annotations: Record<string, string>): string =>
    hostsFile({ metadata: { name: "p", annotations }, spec: { containers: [], subdomain: "s" } }, "10.244.1.2", "", {
      address: "10.0.0.1",
    });
  const hosts = hostsOf({ [POD_HOSTNAME]: "mail.test", [POD_FQDN]: "mail.test", [HOST_GATEWAY]: "a.internal,b" });
  expect(hosts).toContain("\n10.244.1.2\tmail.test mail\n");
  expect(hosts).toContain("\n10.0.0.1\ta.internal\tb\n");
  expect(hostsOf({ [POD_HOSTNAME]: "mq" })).toContain("\n10.244.1.2\tmq\n");
  expect(hostsOf({ [POD_HOSTNAME]: "mq", [POD_FQDN]: "mq.s.shop.svc" })).toContain("\n10.244.1.2\tmq.s.shop.svc mq\n");
  expect(hostsOf({ [HOST_GATEWAY]: "a\n10.0.0.2 b" })).not.toContain("10.0.0.");
});
