import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { ignoring } from "@trireme/base";
import { ComposeError, PULLED } from "@trireme/compose";
import { type Plan, planRelease } from "@trireme/release";
import { useId, useMemo, useState } from "react";
import { useScope } from "../../api/access.ts";
import { asCommand, request } from "../../api/http.ts";
import { api } from "../../api/operations.ts";
import { release } from "../../api/release.ts";
import { Button } from "../../components/action.tsx";
import { Editor } from "../../components/code-mirror.tsx";
import { Checkbox, Notice, Page, Problems } from "../../components/page.tsx";
import { Review } from "../../components/review.tsx";
import { printable } from "../../model/format.ts";
import { CONFIGMAPS, PROJECTS, pathOf } from "../../model/kinds.ts";
import { projectLink } from "../../model/links.ts";
import { type Pasted, applyCommand, declaredName, describeComposeError } from "../../model/pasted-project.ts";
import { preparePasted } from "./prepare.ts";

const EXAMPLE = `name: website
services:
  web:
    image: nginx:1.27
    ports: ["8080:80"]`;

async function deployProject(pasted: Pasted, plan: Plan, report: (step: string) => void): Promise<void> {
  await release(plan, () => preparePasted(pasted, { pins: true, report }));
  // The version now has the images of `tri pull`.
  await ignoring("NotFound", request(pathOf(CONFIGMAPS, plan.version.name, PULLED), { method: "DELETE" }));
}

export function DeployPage() {
  const { all, namespaces } = useScope();
  const [file, setFile] = useState("");
  const [variables, setVariables] = useState("");
  const [typed, setTyped] = useState<string>();
  const [removeOrphans, setRemoveOrphans] = useState(false);
  const [step, report] = useState("");
  const declared = useMemo(() => declaredName({ file, variables }), [file, variables]);
  const project = typed ?? (!all && namespaces.length === 1 ? namespaces[0] : declared) ?? "";
  const pasted = useMemo(
    () => ({ project: project.trim(), file, variables, removeOrphans }),
    [project, file, variables, removeOrphans],
  );
  const navigate = useNavigate();
  const open = (name: string): void => void navigate({ to: projectLink({ namespace: name, name }) });

  const planning = useMutation({
    mutationFn: async (input: Pasted) => planRelease(api, await preparePasted(input, { pins: false, report })),
    gcTime: 0,
  });
  const deploying = useMutation({
    mutationFn: (plan: Plan) => asCommand("apply", () => deployProject(pasted, plan, report)),
    gcTime: 0,
  });
  // An edit invalidates the plan.
  const plan = planning.variables === pasted ? planning.data : undefined;
  const busy = (planning.isPending && "The plan is being made.") || (deploying.isPending && "The request is running.");
  return (
    <Page title="Deploy" parent={{ to: "/projects", label: "Projects" }} command={applyCommand(pasted)}>
      <div className="stack deploy">
        <ProjectName value={project} onChange={setTyped} />
        <Editor label="Compose file" initial="" example={EXAMPLE} onChange={setFile} />
        <details className="step">
          <summary>Variables (.env)</summary>
          <Editor label="Variables" initial="" example="TAG=1.27" onChange={setVariables} />
        </details>
        <Checkbox label="Remove the services that this file lacks" value={removeOrphans} onChange={setRemoveOrphans} />
        <div className="toolbar">
          <Button
            variant={plan ? undefined : "primary"}
            unless={
              busy ||
              (file.trim() === "" && "Paste a compose file first.") ||
              (pasted.project === "" && "Enter a project name first.")
            }
            onClick={() => {
              deploying.reset();
              planning.mutate(pasted);
            }}
          >
            Show the plan
          </Button>
          <Progress step={planning.isPending && step} />
        </div>
        <Failure error={planning.error} />
        {plan && <Review plan={plan} />}
        <Failure error={deploying.error} />
        <div className="toolbar">
          {plan && (
            <Button
              variant="primary"
              needs={{ verb: "patch", kind: PROJECTS, namespace: plan.version.name }}
              unless={
                busy ||
                (plan.obstacles.length > 0 && "The plan has errors.") ||
                (deploying.isError && "Show the plan again first.")
              }
              onClick={() => deploying.mutate(plan, { onSuccess: () => open(plan.version.name) })}
            >
              Deploy
            </Button>
          )}
          <Progress step={deploying.isPending && step} />
        </div>
      </div>
    </Page>
  );
}

const Progress = ({ step }: { step: string | false }) => (
  <span className="muted" role="status">
    {step && `${printable(step)}…`}
  </span>
);

function ProjectName({ value, onChange }: { value: string; onChange: (value: string) => void }) {
  const id = useId();
  return (
    <div className="row">
      <label htmlFor={id}>Project name</label>
      <input
        id={id}
        autoComplete="off"
        spellCheck={false}
        value={value}
        onChange={(event) => onChange(event.target.value)}
      />
      <span className="muted">Also the name of its namespace. An existing project is updated.</span>
    </div>
  );
}

function Failure({ error }: { error: Error | null }) {
  if (!(error instanceof ComposeError)) return <Problems error={error} />;
  return <Notice tone="failed">{printable(describeComposeError(error))}</Notice>;
}
