import type { Pod } from "@trireme/api";
import { SecurityProfile_ProfileType as ProfileType } from "@trireme/cri";
import { describe, expect, it } from "vitest";
import { containerSecurity, sysctlsOf, unsupported } from "./security.ts";

const pod = (spec: object): Pod => ({ metadata: { name: "p" }, spec: { containers: [], ...spec } }) as unknown as Pod;
const seccomp = (own?: object, shared?: object, fallback: "RuntimeDefault" | "Unconfined" = "RuntimeDefault") => {
  const container = { name: "c", securityContext: own === undefined ? {} : { seccompProfile: own } };
  const subject = pod({ securityContext: shared === undefined ? {} : { seccompProfile: shared } });
  return containerSecurity(subject, container as never, fallback).seccomp;
};

describe("the seccomp profile of a container", () => {
  const runtimeDefault = ProfileType.RuntimeDefault;
  const unconfined = ProfileType.Unconfined;
  it("is that of the container, the pod or the cluster, in this order", () => {
    expect(seccomp()).toMatchObject({ profileType: runtimeDefault });
    expect(seccomp(undefined, undefined, "Unconfined")).toMatchObject({ profileType: unconfined });
    expect(seccomp(undefined, { type: "Unconfined" })).toMatchObject({ profileType: unconfined });
    expect(seccomp({ type: "RuntimeDefault" }, { type: "Unconfined" })).toMatchObject({ profileType: runtimeDefault });
  });

  it("is in kubelet's directory", () => {
    const profile = { type: "Localhost", localhostProfile: "audit.json" };
    expect(seccomp(profile)).toEqual({
      profileType: ProfileType.Localhost,
      localhostRef: "/var/lib/kubelet/seccomp/audit.json",
    });
  });
});

describe("a pod that no node runs", () => {
  const sysctls = (...names: string[]): object => ({
    securityContext: { sysctls: names.map((name) => ({ name, value: "1" })) },
  });
  it.each<[string, object, string | undefined]>([
    ["plain", {}, undefined],
    ["for Linux", { os: { name: "linux" } }, undefined],
    ["for Windows", { os: { name: "windows" } }, "PodOSNotSupported"],
    ["with safe sysctls", sysctls("kernel.shm_rmid_forced", "net/ipv4/tcp_syncookies"), undefined],
    ["with an unsafe sysctl", sysctls("kernel.shm_rmid_forced", "kernel.msgmax"), "SysctlForbidden"],
    ["with allowed sysctls", sysctls("net/core/somaxconn", "kernel.sem"), undefined],
    ["with a longer name than the allowed one", sysctls("kernel.sem_next_id"), "SysctlForbidden"],
  ])("is rejected: %s", (_, spec, reason) => {
    expect(unsupported(pod(spec), ["net.core.*", "kernel.sem"])?.reason).toBe(reason);
  });

  it("converts names of sysctls", () => {
    expect(sysctlsOf(pod(sysctls("net/ipv4/tcp_syncookies", "kernel.shm_rmid_forced")))).toEqual({
      "net.ipv4.tcp_syncookies": "1",
      "kernel.shm_rmid_forced": "1",
    });
  });
});
