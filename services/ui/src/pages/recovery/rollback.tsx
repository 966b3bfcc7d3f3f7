import { useQuery } from "@tanstack/react-query";
import {
  checkRollbackImages,
  migrationRisk,
  planRelease,
  readDeployed,
  rollbackRequest,
  unrestored,
} from "@trireme/release";
import { readImages } from "../../api/images.ts";
import { api } from "../../api/operations.ts";
import { release } from "../../api/release.ts";
import { Confirm } from "../../components/action.tsx";
import { Loading, Problems } from "../../components/page.tsx";
import { Review } from "../../components/review.tsx";
import { printable } from "../../model/format.ts";
import { command } from "../../model/links.ts";

export function Rollback({ name, revision, onClose }: { name: string; revision: number; onClose: () => void }) {
  const prepare = async (isPlan = false) => {
    const request = rollbackRequest(await readDeployed(api, name), revision);
    const { problems, warnings } = await checkRollbackImages(request, { ...(await readImages(name)), isPlan });
    const deployed = { ...request.deployed, warnings: [...request.deployed.warnings, ...warnings] };
    return { ...request, deployed, problems: [...request.problems, ...problems] };
  };
  const { data: plan, error } = useQuery({
    queryKey: ["rollback", name, revision],
    queryFn: async () => planRelease(api, await prepare(true)),
    // The plan must not change under its reader.
    staleTime: Infinity,
    gcTime: 0,
  });
  const risk = plan && migrationRisk(plan.deployed.revisions, revision);
  return (
    <Confirm
      wide
      title={`Roll back ${name} to revision ${revision}`}
      verb="Roll back"
      command={command("tri", "rollback", name, `--to-revision=${revision}`)}
      unless={plan ? plan.obstacles.length > 0 && "The plan has errors." : "There is no plan yet."}
      run={() => release(plan!, prepare).then(() => `${name} is returning to revision ${revision}.`)}
      onClose={onClose}
    >
      {risk && <p>{printable(risk)}</p>}
      {plan && <p>After the rollback, {printable(unrestored(plan.version))}.</p>}
      {plan ? <Review plan={plan} /> : error ? <Problems error={error} /> : <Loading />}
    </Confirm>
  );
}
