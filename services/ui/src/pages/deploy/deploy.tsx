import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { ComposeError } from "@trireme/compose";
import { useId, useMemo, useState } from "react";
import { useScope } from "../../api/access.ts";
import { Button } from "../../components/action.tsx";
import { Editor } from "../../components/code-mirror.tsx";
import { Notice, Page, Problems } from "../../components/page.tsx";
import { type Plan, obstaclesOf } from "../../model/deploy-plan.ts";
import { printable } from "../../model/format.ts";
import { DEPLOYMENTS } from "../../model/kinds.ts";
import { projectLink } from "../../model/links.ts";
import { type Pasted, applyCommand, declaredName, describeComposeError } from "../../model/pasted-project.ts";
import { planProject } from "./plan.ts";
import { Review } from "./review.tsx";
import { deployProject } from "./run.ts";
import { asCommand } from "../../api/http.ts";

const EXAMPLE = `name: website
services:
  web:
    image: nginx:1.27
    ports: ["8080:80"]`;

export function DeployPage() {
  const { all, namespaces } = useScope();
  const [file, setFile] = useState("");
  const [variables, setVariables] = useState("");
  const [typed, setTyped] = useState<string>();
  const [step, report] = useState("");
  const declared = useMemo(() => declaredName({ file, variables }), [file, variables]);
  const project = typed ?? (!all && namespaces.length === 1 ? namespaces[0] : declared) ?? "";
  const pasted = useMemo(() => ({ project: project.trim(), file, variables }), [project, file, variables]);
  const navigate = useNavigate();

  const planning = useMutation({
    mutationFn: (input: Pasted) => planProject(input, { pins: false, report }),
    gcTime: 0,
  });
  const deploying = useMutation({
    mutationFn: (plan: Plan) => asCommand("apply", () => deployProject(pasted, plan, report)),
    gcTime: 0,
  });
  // An edit invalidates the plan.
  const plan = planning.variables === pasted ? planning.data : undefined;
  const busy =
    (planning.isPending && "The plan is being made.") || (deploying.isPending && "The deployment is running.");
  const progress = (isShown: boolean) => (
    <span className="muted" role="status">
      {isShown && `${printable(step)}…`}
    </span>
  );
  return (
    <Page title="Deploy" parent={{ to: "/projects", label: "Projects" }} command={applyCommand(pasted)}>
      <div className="stack deploy">
        <ProjectName value={project} onChange={setTyped} />
        <Editor label="Compose file" initial="" example={EXAMPLE} onChange={setFile} />
        <details className="step">
          <summary>Variables (.env)</summary>
          <Editor label="Variables" initial="" example="TAG=1.27" onChange={setVariables} />
        </details>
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
          {progress(planning.isPending)}
        </div>
        <Failure error={planning.error} />
        {plan && <Review plan={plan} />}
        <Failure error={deploying.error} />
        <div className="toolbar">
          {plan && (
            <Button
              variant="primary"
              needs={{ verb: "patch", kind: DEPLOYMENTS, namespace: plan.application.name }}
              unless={
                busy ||
                (obstaclesOf(plan).length > 0 && "The plan has errors.") ||
                (deploying.isError && "Show the plan again first.")
              }
              onClick={() => {
                const { name } = plan.application;
                deploying.mutate(plan, {
                  onSuccess: () => void navigate({ to: projectLink({ namespace: name, name }) }),
                });
              }}
            >
              Deploy
            </Button>
          )}
          {progress(deploying.isPending)}
        </div>
      </div>
    </Page>
  );
}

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
