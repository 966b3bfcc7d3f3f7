import { describe, expect, it } from "vitest";
import type { PodLike } from "./check.ts";
import { describeViolations, podSecurityViolations } from "./evaluate.ts";
import { type PodSecurityPolicy, podSecurityPolicy } from "./policy.ts";

const HARDENED = {
  allowPrivilegeEscalation: false,
  runAsNonRoot: true,
  capabilities: { drop: ["ALL"] },
  seccompProfile: { type: "RuntimeDefault" },
};

/** Returns a pod that satisfies every Pod Security level, with the given overrides applied. */
function pod(spec: object = {}, container: object = {}, annotations: Record<string, string> = {}): PodLike {
  const containers = [{ name: "c", image: "x:1", securityContext: HARDENED, ...container }];
  return { annotations, spec: { containers, ...spec } } as PodLike;
}

const secured = (context: object): object => ({ securityContext: { ...HARDENED, ...context } });

const check = (level: "baseline" | "restricted", subject: PodLike, version = "latest"): string =>
  describeViolations(podSecurityViolations({ level, version }, subject));

describe("the baseline level", () => {
  const volumes = [{ name: "a", hostPath: { path: "/" } }];
  const probe = { httpGet: { port: 80, host: "169.254.169.254" } };
  it.each<[string, PodLike, string]>([
    ["host namespaces", pod({ hostNetwork: true, hostPID: true }), "host namespaces (hostNetwork=true, hostPID=true)"],
    ["hostPath", pod({ volumes }), 'hostPath volumes (volume "a")'],
    ["host ports", pod({}, { ports: [{ hostPort: 80 }] }), 'hostPort (container "c" uses hostPort 80)'],
    [
      "privileged containers",
      pod({}, secured({ privileged: true })),
      'privileged (container "c" must not set securityContext.privileged=true)',
    ],
    [
      "capabilities",
      pod({}, secured({ capabilities: { add: ["SYS_ADMIN", "CHOWN", "CAP_CHOWN"] } })),
      'non-default capabilities (container "c" must not include "CAP_CHOWN", "SYS_ADMIN" in securityContext.capabilities.add)',
    ],
    [
      "an unmasked /proc",
      pod({}, secured({ procMount: "Unmasked" })),
      'procMount (container "c" must not set securityContext.procMount to "Unmasked")',
    ],
    [
      "AppArmor annotations",
      pod({}, {}, { "container.apparmor.security.beta.kubernetes.io/c": "unconfined" }),
      'forbidden AppArmor profile (annotation must not set AppArmor profile type to "container.apparmor.security.beta.kubernetes.io/c="unconfined"")',
    ],
    [
      "SELinux types",
      pod({ securityContext: { seLinuxOptions: { type: "spc_t", user: "root" } } }),
      'seLinuxOptions (pod set forbidden securityContext.seLinuxOptions: type "spc_t"; user may not be set)',
    ],
    [
      "seccomp switched off",
      pod({ securityContext: { seccompProfile: { type: "Unconfined" } } }),
      'seccompProfile (pod must not set securityContext.seccompProfile.type to "Unconfined")',
    ],
    [
      "sysctls",
      pod({ securityContext: { sysctls: [{ name: "kernel.msgmax" }, { name: "net.ipv4.tcp_rmem" }] } }),
      "forbidden sysctls (kernel.msgmax)",
    ],
    [
      "Windows host processes",
      pod({ securityContext: { windowsOptions: { hostProcess: true } } }),
      "hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)",
    ],
    [
      "probes of other hosts",
      pod({}, { livenessProbe: probe }),
      'probe or lifecycle host (container "c" uses probe or lifecycle host "169.254.169.254")',
    ],
  ])("blocks %s", (_, subject, message) => {
    expect(check("baseline", pod())).toBe("");
    expect(check("baseline", subject)).toBe(message);
  });

  it("checks init and ephemeral containers", () => {
    const bad = { name: "b", image: "x", ...secured({ privileged: true }) };
    for (const list of ["initContainers", "ephemeralContainers"]) {
      expect(check("baseline", pod({ [list]: [bad] }))).toContain('privileged (container "b"');
    }
  });

  it("applies the checks of the requested version", () => {
    const probing = pod({}, { livenessProbe: probe });
    expect(check("baseline", probing, "v1.33")).toBe("");
    expect(check("baseline", probing, "v1.34")).not.toBe("");
    expect(check("baseline", probing, "v1.99")).not.toBe("");
    const reserved = pod({ securityContext: { sysctls: [{ name: "net.ipv4.ip_local_reserved_ports" }] } });
    expect(check("baseline", reserved, "v1.26")).not.toBe("");
    expect(check("baseline", reserved, "v1.27")).toBe("");
  });
});

describe("the restricted level", () => {
  it("reports all violations in Kubernetes' wording", () => {
    expect(check("restricted", pod({}, { securityContext: undefined }))).toBe(
      'allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), ' +
        'unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), ' +
        'runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), ' +
        'seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")',
    );
    expect(check("restricted", pod())).toBe("");
  });

  it("replaces baseline checks", () => {
    const volumes = [
      { name: "a", hostPath: { path: "/" } },
      { name: "b", nfs: {} },
    ];
    expect(check("restricted", pod({ volumes }))).toBe(
      'restricted volume types (volumes "a", "b" use restricted volume types "hostPath", "nfs")',
    );
    expect(check("baseline", pod({ volumes }))).toContain('nfs volumes ("b" must use the claim');
  });

  it("allows root in a user namespace from 1.35 on", () => {
    const root = pod({ hostUsers: false, securityContext: { runAsUser: 0 } });
    expect(check("restricted", root)).toBe("");
    expect(check("restricted", root, "v1.34")).toBe("runAsUser=0 (pod must not set runAsUser=0)");
  });
});

describe("the labels of a namespace", () => {
  const open = { level: "privileged", version: "latest" } as const;
  const defaults: PodSecurityPolicy = { enforce: open, audit: open, warn: open };
  const policy = (labels: Record<string, string>) => {
    const full = Object.fromEntries(Object.entries(labels).map(([k, v]) => [`pod-security.kubernetes.io/${k}`, v]));
    return podSecurityPolicy(full, defaults);
  };

  it("select levels and versions, and warn about the enforced level by default", () => {
    const restricted = { level: "restricted", version: "v1.30" };
    const { policy: found, errors } = policy({ enforce: "restricted", "enforce-version": "v1.30" });
    expect(errors).toEqual([]);
    expect(found).toEqual({ enforce: restricted, audit: open, warn: restricted });
    expect(policy({ enforce: "restricted", warn: "privileged" }).policy.warn).toEqual(open);
  });

  it("enforce the restricted level if they are invalid", () => {
    const { policy: found, errors } = policy({ enforce: "stict", "enforce-version": "1.30", warn: "x" });
    expect(found.enforce).toEqual({ level: "restricted", version: "latest" });
    expect(found.warn).toEqual(open);
    expect(errors.map(({ field, message }) => `${field}: ${message}`)).toEqual([
      'metadata.labels[pod-security.kubernetes.io/enforce]: Invalid value: "stict": must be one of privileged, baseline, restricted',
      'metadata.labels[pod-security.kubernetes.io/enforce-version]: Invalid value: "1.30": must be "latest" or "v1.x"',
      'metadata.labels[pod-security.kubernetes.io/warn]: Invalid value: "x": must be one of privileged, baseline, restricted',
    ]);
  });
});
