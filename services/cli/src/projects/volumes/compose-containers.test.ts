import { expect, it } from "vitest";
import { namesOf, returnsAtBoot, stopGroups } from "./compose-containers.ts";
import type { DockerContainer } from "./docker.ts";

function container(name: string, ...needs: string[]): DockerContainer {
  const labels: DockerContainer["labels"] = {
    "com.docker.compose.service": name,
    "com.docker.compose.depends_on": needs.map((one) => `${one}:service_started:false`).join(),
  };
  return { name, labels, isRunning: name !== "migrate" } as DockerContainer;
}

it("stops a database after a service that depends on it through a task", () => {
  const all = [container("db"), container("migrate", "db"), container("web", "migrate")];
  expect(stopGroups(all).map(namesOf)).toEqual([["web"], ["db"]]);
});

it("stops each container before its dependencies, and a cycle at once", () => {
  const all = [container("db"), container("web", "cache", "db"), container("proxy", "web"), container("cache")];
  expect(stopGroups(all).map(namesOf)).toEqual([["proxy"], ["web"], ["db", "cache"]]);
  expect(stopGroups([container("a", "b"), container("b", "a")]).map(namesOf)).toEqual([["a", "b"]]);
});

it("leaves the restart policy of a finished task alone, which unless-stopped would run forever", () => {
  expect(returnsAtBoot({ ...container("migrate"), restart: "on-failure" })).toBe(false);
  expect(returnsAtBoot({ ...container("web"), restart: "on-failure:3" })).toBe(true);
});
