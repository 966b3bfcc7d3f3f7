import { DEPLOYMENTS, PERSISTENTVOLUMECLAIMS } from "@trireme/api";
import { COMPOSE_MANAGER, NAME_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Member, orphansOf } from "./members.ts";

it("orphansOf keeps foreign objects, inactive services and their volumes", () => {
  const managedFields = [{ manager: COMPOSE_MANAGER }];
  const service = (name: string, spec = {}): Member => {
    const object = { kind: "Deployment", metadata: { name, managedFields, labels: { [NAME_LABEL]: name } }, spec };
    return { resource: DEPLOYMENTS, object };
  };
  const claim = (name: string): Member => ({
    resource: PERSISTENTVOLUMECLAIMS,
    object: { metadata: { name, managedFields } },
  });
  const foreign = { resource: DEPLOYMENTS, object: { metadata: { name: "foreign" } } };
  const members = [
    service("web"),
    service("old"),
    service("debug", { claimName: "dumps" }),
    claim("dumps"),
    claim("web"),
    foreign,
  ];
  expect(orphansOf(members, [service("web").object], ["debug"])).toEqual([service("old"), claim("web")]);
});

it("keeps a volume that the file now declares as external", () => {
  const object = { metadata: { name: "data", managedFields: [{ manager: COMPOSE_MANAGER }] } };
  const members = [{ resource: PERSISTENTVOLUMECLAIMS, object }];
  const volumes = [{ persistentVolumeClaim: { claimName: "data" } }];
  const db = { kind: "StatefulSet", metadata: { name: "db" }, spec: { template: { spec: { volumes } } } };
  expect([orphansOf(members, [db], []), orphansOf(members, [], [])]).toEqual([[], members]);
});
