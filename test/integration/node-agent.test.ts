// Goal: the kubelet runs pods on a real containerd. Method: the pods and Services come from the test instead of an API.
// The test checks containers, cgroups, files, network and reported statuses.
import { existsSync, mkdirSync, readFileSync, readdirSync } from "node:fs";
import type { Pod, PodStatus } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Agent, podOf } from "./agent-process.ts";
import type { NodeHost } from "./node-host.ts";
import { createNodeHost } from "./node-host.ts";

const POD_CIDR = "10.244.200.0/24";

const web = (name: string): Pod =>
  podOf(name, {
    command: ["/bin/sh", "-c", "echo $NAME > /tmp/index.html; echo serving $NAME; exec httpd -f -p 8080 -h /tmp"],
    env: [{ name: "NAME", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } }],
    resources: { limits: { memory: "64Mi", cpu: "500m" } },
    readinessProbe: { httpGet: { path: "/", port: 8080 }, periodSeconds: 1 },
  });

const deleted = (pod: Pod): Pod => ({
  ...pod,
  metadata: { ...pod.metadata, deletionTimestamp: "2026-01-01T00:00:00Z", deletionGracePeriodSeconds: 1 },
});

const idOf = (status: PodStatus): string => status.containerStatuses![0]!.containerID!.replace("containerd://", "");

describe("the node's agent on a real containerd", () => {
  let host: NodeHost;
  let agent: Agent;
  /** Status after the first restart of the agent. */
  let adopted: PodStatus | undefined;
  const names = (): string => host.ctr("containers", "ls", "-q");

  beforeAll(async () => {
    host = await createNodeHost(201, POD_CIDR);
    agent = new Agent(host, POD_CIDR, { FAULTY_POD: "default/faulty" });
    agent.send({ op: "listed" });
    await agent.ready();
  });
  afterAll(async () => {
    await agent?.kill();
    host?.destroy();
  });

  it("runs a bound pod: address, limits, environment, log, readiness", async () => {
    agent.send({ op: "put", pod: web("web") });
    const status = await agent.podReady("web");
    expect(status).toMatchObject({ phase: "Running", hostIP: host.address, qosClass: "Guaranteed" });
    expect(status.podIP).toMatch(/^10\.244\.200\./);
    const id = idOf(status);
    const limit = [
      `/sys/fs/cgroup/memory${host.cgroupParent}/poduid-web/${id}/memory.limit_in_bytes`,
      `/sys/fs/cgroup${host.cgroupParent}/poduid-web/${id}/memory.max`,
    ].find(existsSync)!;
    expect(readFileSync(limit, "utf8").trim()).toBe(String(64 * 1024 * 1024));
    const log = (): string => readFileSync(`${host.dir}/pods/default_web_uid-web/c/0.log`, "utf8");
    await expect.poll(log).toMatch(/ stdout F serving web\n/);
  });

  it("resizes a pod in place, restarts a container only by its policy, and reports what it cannot do", async () => {
    const resizePolicy = [{ resourceName: "cpu", restartPolicy: "RestartContainer" }];
    let generation = 0;
    const resize = (cpu: string, memory: string): Pod => {
      const resources = { limits: { cpu, memory }, requests: { cpu, memory } };
      const pod = podOf("sized", { command: ["/bin/sleep", "600"], resizePolicy, resources });
      agent.send({ op: "put", pod: { ...pod, metadata: { ...pod.metadata, generation: ++generation } } });
      return pod;
    };
    const status = (): PodStatus => agent.statuses.get("sized")!;
    const container = () => status().containerStatuses![0]!;
    const conditions = () => status().conditions!.filter(({ type }) => type.startsWith("PodResize"));
    const settled = (reason?: string) =>
      agent.until(`a resize that ends with ${reason}`, () => {
        const reasons = conditions().map((one) => one.reason ?? "none");
        return status().observedGeneration === generation && container().ready && reasons.join() === (reason ?? "");
      });
    const read = (group: string, controller: string, v1: string, v2: string): number => {
      const path = `${host.cgroupParent}/poduid-sized/${group}`;
      const file = [`/sys/fs/cgroup/${controller}${path}/${v1}`, `/sys/fs/cgroup${path}/${v2}`].find(existsSync)!;
      return Number.parseInt(readFileSync(file, "utf8"), 10);
    };
    const mebibytes = (): number[] =>
      [idOf(status()), "."].map((group) => read(group, "memory", "memory.limit_in_bytes", "memory.max") / 2 ** 20);
    const pod = resize("500m", "64Mi");
    await agent.podReady("sized");
    for (const size of [128, 32]) {
      resize("500m", `${size}Mi`);
      await settled();
      expect(mebibytes()).toEqual([size, size + 16]);
      const memory = `${size}Mi`;
      expect(container()).toMatchObject({
        restartCount: 0,
        allocatedResources: { memory },
        resources: { limits: { memory } },
      });
    }
    resize("500m", "8Ki");
    await settled("Error");
    expect(conditions()[0]!.message).toMatch(/memory limit \(8192\) below current usage/);
    expect(container().resources!.limits).toMatchObject({ memory: "32Mi" });
    for (const [index, cpu] of ["600m", "700m"].entries()) {
      resize(cpu, "32Mi");
      await settled();
      expect(container().restartCount).toBe(index + 1);
    }
    resize("65", "32Mi");
    await settled("Infeasible");
    // The pod `web` has 500m.
    resize("64", "32Mi");
    await settled("Deferred");
    expect(container()).toMatchObject({ restartCount: 2, allocatedResources: { cpu: "700m" } });
    expect(read(idOf(status()), "cpu", "cpu.cfs_quota_us", "cpu.max")).toBe(70_000);
    agent.send({ op: "remove", pod });
    await agent.until("its removal", () => agent.messages.some((message) => message["removed"] === "uid-sized"));
  });

  it("applies strict groups and recursively read-only mounts", async () => {
    const volumeMounts = ["Disabled", "Enabled"].map((mode) => ({
      name: "sys",
      mountPath: `/tmp/${mode}`,
      readOnly: true,
      recursiveReadOnly: mode,
    }));
    // The mounts of the cgroups are below /sys.
    const writable = (mode: string): string => `grep -q " /tmp/${mode}/[^ ]* rw" /proc/self/mountinfo && echo ${mode}`;
    const script = `${writable("Disabled")}; ${writable("Enabled")}; grep Groups /proc/self/status; exec sleep 600`;
    const pod = podOf(
      "strict",
      { command: ["/bin/sh", "-c", script], volumeMounts },
      {
        securityContext: { supplementalGroupsPolicy: "Strict", runAsUser: 1234, supplementalGroups: [6] },
        volumes: [{ name: "sys", hostPath: { path: "/sys" } }],
      },
    );
    agent.send({ op: "put", pod });
    await agent.podReady("strict");
    const log = (): string => readFileSync(`${host.dir}/pods/default_strict_uid-strict/c/0.log`, "utf8");
    await expect.poll(() => log().replaceAll(/^\S+ stdout F /gm, "")).toMatch(/^Disabled\nGroups:\s+6 1234\s*$/);
    agent.send({ op: "remove", pod });
    await agent.until("its removal", () => agent.messages.some((message) => message["removed"] === "uid-strict"));
  });

  it("runs the sandbox with a seccomp filter", () => {
    const tasks = host.ctr("tasks", "ls").trim().split("\n").slice(1);
    const statuses = tasks.map((task) => readFileSync(`/proc/${task.split(/\s+/)[1]}/status`, "utf8"));
    expect(statuses.find((text) => text.startsWith("Name:\tpause\n"))).toMatch(/^Seccomp:\t2$/m);
  });

  it("restarts a killed container at once", async () => {
    const before = agent.statuses.get("web")!;
    const killedAt = Date.now();
    host.ctr("task", "kill", "-s", "SIGKILL", idOf(before));
    await agent.until("a restart", () => agent.statuses.get("web")!.containerStatuses![0]!.restartCount === 1);
    // The restart must be immediate. With backoff, it would take ten seconds.
    expect(Date.now() - killedAt).toBeLessThan(10_000);
    const after = await agent.podReady("web");
    expect(after.containerStatuses![0]!.lastState?.terminated?.exitCode).toBe(137);
  });

  it("forwards connections to a Service, and rejects those to one without endpoints", async () => {
    const port = { name: "http", port: 80, targetPort: 8080, protocol: "TCP" };
    const service = (name: string, clusterIP: string, nodePort: number) => ({
      metadata: { name, namespace: "default" },
      spec: { clusterIP, type: "NodePort", ports: [{ ...port, nodePort }] },
    });
    const slice = {
      metadata: { name: "web-1", namespace: "default", labels: { "kubernetes.io/service-name": "web" } },
      addressType: "IPv4",
      endpoints: [{ addresses: [agent.statuses.get("web")!.podIP!], nodeName: "n1", conditions: { ready: true } }],
      ports: [{ name: "http", port: 8080, protocol: "TCP" }],
    };
    const services = [service("web", "10.96.0.50", 30080), service("none", "10.96.0.51", 30081)];
    agent.send({ op: "services", services, slices: [slice] });
    await agent.until("rules", () => agent.messages.some((message) => "synced" in message));
    const get = (url: string): string => {
      const code = `fetch("${url}",{signal:AbortSignal.timeout(30_000)}).then(async r=>console.log((await r.text()).trim()),e=>console.log(e.cause?.code??e.name))`;
      return host.run(process.execPath, "-e", code).trim();
    };
    expect(get("http://10.96.0.50/")).toBe("web");
    expect(get(`http://${host.address}:30080/`)).toBe("web");
    expect(get("http://10.96.0.51/")).toBe("ECONNREFUSED");
    const outside = await fetch(`http://${host.address}:30080/`, { signal: AbortSignal.timeout(30_000) });
    expect((await outside.text()).trim()).toBe("web");
    // The pod connects to itself through its Service.
    const inside = host.ctr(
      "task",
      "exec",
      "--exec-id",
      "hairpin",
      idOf(agent.statuses.get("web")!),
      ...["timeout", "30", "wget", "-qO-", "http://10.96.0.50/"],
    );
    expect(inside.trim()).toBe("web");
  });

  it("restarts a container after a failed liveness probe", async () => {
    const livenessProbe = {
      exec: { command: ["test", "!", "-e", "/tmp/unhealthy"] },
      periodSeconds: 1,
      failureThreshold: 1,
    };
    const command = ["/bin/sh", "-c", "trap exit TERM; sleep 1; touch /tmp/unhealthy; while true; do sleep 0.1; done"];
    agent.send({ op: "put", pod: podOf("unhealthy", { command, livenessProbe }) });
    await agent.until(
      "a restart",
      () => (agent.statuses.get("unhealthy")?.containerStatuses?.[0]?.restartCount ?? 0) > 0,
    );
    agent.send({ op: "put", pod: deleted(podOf("unhealthy", { command, livenessProbe })) });
  });

  it("reports how to load a missing image", async () => {
    agent.send({ op: "put", pod: podOf("absent", { image: "local.test/absent:1", imagePullPolicy: "Never" }) });
    const state = await agent.until("a reason", () => {
      const waiting = agent.statuses.get("absent")?.containerStatuses?.[0]?.state?.waiting;
      return waiting?.message !== undefined && waiting;
    });
    expect(state.reason).toBe("ErrImageNeverPull");
    expect(state.message).toContain("tri image push");
    agent.send({ op: "put", pod: deleted(podOf("absent", { image: "local.test/absent:1" })) });
  });

  it("runs a pod with the handler of its RuntimeClass, and reports one that containerd does not know", async () => {
    agent.send({ op: "put", pod: podOf("handler", { command: ["sleep", "60"] }, { runtimeClassName: "runc" }) });
    await agent.podReady("handler");
    agent.send({ op: "put", pod: podOf("kata", { command: ["sleep", "60"] }, { runtimeClassName: "kata" }) });
    const failure = await agent.until("an event", () => {
      return agent.messages.find(({ event }) => event === "FailedCreatePodSandBox");
    });
    expect(failure["message"]).toContain('no runtime for "kata" is configured');
    for (const name of ["handler", "kata"]) agent.send({ op: "put", pod: deleted(podOf(name, {})) });
  });

  it("runs init containers first, and reports the phase and termination message", async () => {
    const pod = podOf(
      "job",
      {
        command: ["/bin/sh", "-c", "cat /work/x > /dev/termination-log; exit 3"],
        volumeMounts: [{ name: "w", mountPath: "/work" }],
      },
      {
        restartPolicy: "Never",
        volumes: [{ name: "w", emptyDir: {} }],
        initContainers: [
          {
            name: "first",
            image: "local.test/busybox:1",
            imagePullPolicy: "IfNotPresent",
            command: ["/bin/sh", "-c", "echo hello > /work/x"],
            volumeMounts: [{ name: "w", mountPath: "/work" }],
          },
        ],
      },
    );
    agent.send({ op: "put", pod });
    const status = await agent.until("the end", () => {
      const now = agent.statuses.get("job");
      return now?.phase === "Failed" && now;
    });
    const terminated = status.containerStatuses![0]!.state!.terminated!;
    expect([terminated.exitCode, terminated.reason, terminated.message]).toEqual([3, "Error", "hello\n"]);
    expect(status.initContainerStatuses![0]!.state!.terminated!.reason).toBe("Completed");
  });

  it("restarts only the actor of a pod whose behaviour throws", async () => {
    const before = idOf(agent.statuses.get("web")!);
    agent.send({ op: "put", pod: web("faulty") });
    await agent.podReady("faulty");
    const restarted = agent.messages.flatMap((message) => message["restarted"] ?? []);
    expect(restarted).toMatchObject([{ actor: "default/faulty/uid-faulty", restarts: 1 }]);
    expect(idOf(agent.statuses.get("web")!)).toBe(before);
  });

  it("adopts running pods after a restart, and terminates deleted ones", async () => {
    const before = agent.statuses.get("web")!;
    await agent.kill();
    // Simulate a directory left behind by an interrupted pod removal.
    mkdirSync(`${host.dir}/pods/default_half_uid-half`);
    agent = new Agent(host, POD_CIDR);
    agent.send({ op: "put", pod: { ...web("web"), status: before } });
    agent.send({ op: "listed" });
    await agent.ready();
    // `faulty` and `job` were not sent to the new agent, so it must remove them as orphans.
    await agent.until("the removal of orphans", () =>
      ["uid-faulty", "uid-job"].every((uid) => agent.messages.some((message) => message["removed"] === uid)),
    );
    const status = agent.statuses.get("web") ?? before;
    expect(idOf(status)).toBe(idOf(before));
    expect(status.containerStatuses![0]).toMatchObject({ ready: true, restartCount: 1 });
    expect(names()).toContain(idOf(before));
    adopted = status;
  });

  it("restarts a container from its cached manifest while no apiserver is available", async () => {
    await expect.poll(() => readdirSync(`${host.dir}/manifests`)).toEqual(["uid-web.json"]);
    const { restartCount } = adopted!.containerStatuses![0]!;
    await agent.kill();
    agent = new Agent(host, POD_CIDR);
    host.ctr("task", "kill", "-s", "SIGKILL", idOf(adopted!));
    const after = await agent.until("a restart", () => {
      const status = agent.statuses.get("web");
      return status?.containerStatuses![0]!.restartCount === restartCount + 1 && agent.isReady("web") && status;
    });
    agent.send({ op: "put", pod: { ...web("web"), status: after } });
    agent.send({ op: "listed" });
    await agent.ready();
    expect(names()).toContain(idOf(after));
  });

  it("ends a deleted pod that a finalizer keeps, and does not start it again", async () => {
    const pod = web("held");
    const held = { ...pod, metadata: { ...pod.metadata, finalizers: ["example.com/hold"] } };
    agent.send({ op: "put", pod: held });
    const id = idOf(await agent.podReady("held"));
    agent.send({ op: "put", pod: deleted(held) });
    await agent.until("its removal", () => agent.messages.some((message) => message["removed"] === "uid-held"));
    expect(names()).not.toContain(id);
    const status = agent.statuses.get("held")!;
    expect(status.phase).toBe("Failed");
    expect(status.containerStatuses![0]!.state).toHaveProperty("terminated");
    // Send the deleted pod as the API retains it, with a grace period of 0.
    const metadata = { ...deleted(held).metadata, deletionGracePeriodSeconds: 0 };
    agent.send({ op: "put", pod: { ...held, metadata, status } });
    await new Promise((resolve) => setTimeout(resolve, 500));
    expect(agent.statuses.get("held")).toEqual(status);
  });

  it("removes all files of a deleted pod", async () => {
    agent.send({ op: "put", pod: deleted(web("web")) });
    await agent.until("the removal", () => agent.messages.some((message) => message["removed"] === "uid-web"));
    expect(names().trim()).toBe("");
    const folders = ["pods", "volumes"].map((name) => `${host.dir}/${name}`);
    expect(folders.flatMap((dir) => readdirSync(dir)).filter((name) => name.includes("uid-web"))).toEqual([]);
    // Wait for the files of the other pods too, which may still be terminating.
    for (const dir of [...folders, `${host.dir}/manifests`]) {
      await agent.until(`${dir} to be empty`, () => readdirSync(dir).length === 0);
    }
  });
});
