import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import type { ProjectRevision } from "@trireme/api";
import {
  CHANGE_PATH,
  type Change,
  type ChangeObjects,
  type CommandEntry,
  type UndoStep,
  describeEntry,
  isCommandId,
  planUndo,
  readChange,
  readEntry,
  runUndo,
} from "@trireme/history";
import { type ReactNode, useState } from "react";
import { send } from "../api/http.ts";
import { useList } from "../api/lists.ts";
import { desiredOf, masked } from "../model/editing.ts";
import { subjectOf } from "../model/events.ts";
import { counted, formatMoment, formatUser, printable } from "../model/format.ts";
import { PROJECTS } from "../model/kinds.ts";
import { command, objectLink } from "../model/links.ts";
import { Button, Confirm, Modal } from "./action.tsx";
import { Diff } from "./deferred.tsx";
import { Icon } from "./icon.tsx";
import { Age, Command, Loading, Notice, Problems } from "./page.tsx";
import { StatusLabel } from "./status.tsx";

const PAST = { create: "created", update: "changed", delete: "deleted" } as const;
const INVERSE = { create: "delete", update: "update", delete: "create" } as const;

/** Opens the change over the present page, at an address of its own. */
export function ChangeLink({ id, className, children }: { id: string; className?: string; children: ReactNode }) {
  return (
    <Link to="." search={(search: object) => ({ ...search, change: id })} resetScroll={false} className={className}>
      {children}
    </Link>
  );
}

/** The outcome of a revision. `text` replaces its word. */
export function Outcome({
  of: { crashed, failedRequests, outcome: stored },
  text,
  isRunning,
}: {
  of: ProjectRevision;
  text?: string | undefined;
  isRunning?: boolean;
}) {
  const doubt = crashed?.length && stored === "good" ? "crashed" : undefined;
  const outcome = doubt ?? (failedRequests ? "failed requests" : stored);
  const tone = outcome === "good" ? "ok" : outcome ? "warning" : isRunning ? "busy" : "idle";
  return <StatusLabel status={{ tone, label: printable(text ?? outcome ?? (isRunning ? "running" : "unknown")) }} />;
}

function describeRelease({ restored, revision, rollback }: ProjectRevision): string {
  if (!rollback) return `released revision ${revision} of`;
  return `rolled back ${restored ? "code and data " : ""}to revision ${revision} of`;
}

/** One change, or the whole `entry` that starts with it. */
export function ChangeLine({ change, entry }: { change: Change; entry?: CommandEntry | undefined }) {
  const { verb, user, time } = change;
  const { id, name, changes } = entry ?? { id: change.id, name: "", changes: [change] };
  const projects = useList(PROJECTS).items;
  const { text, revision, outcome } = describeEntry({ changes }, entry ? projects : []);
  const namespace = changes.find((one) => one.object.namespace)?.object.namespace;
  const isCommand = isCommandId(id) || /^(?:tri|web) /.test(name);
  const [did, what] = revision
    ? [describeRelease(revision), namespace]
    : isCommand
      ? ["ran", name || "a release"]
      : [PAST[verb], subjectOf(change, projects)];
  const mark = isCommand && changes.some((one) => one.verb !== verb) ? "update" : verb;
  return (
    <div className="entry">
      <span className={`entry-mark ${mark}`}>
        <Icon name={mark} />
      </span>
      <div className="entry-text">
        <ChangeLink id={id}>
          {formatUser(user)} {did} <strong>{what}</strong>
        </ChangeLink>
        <span className="muted">{printable([!revision && namespace, text].filter(Boolean).join(" · "))}</span>
        {revision?.outcome === "failed" && <Outcome of={revision} text={outcome} />}
      </div>
      <Age of={time} ago />
    </div>
  );
}

function ObjectDiff({ label, before, after }: Pick<ChangeObjects, "before" | "after"> & { label: string }) {
  return (
    <Diff
      label={label}
      before={before && masked(desiredOf(before))}
      after={after && masked(desiredOf(after), before)}
    />
  );
}

/** Shows a change as a diff, or the changes of a command, and offers its undo. */
export function ChangeDialog({ id, onClose }: { id: string; onClose: () => void }) {
  const [isUndoing, setUndoing] = useState(false);
  const projects = useList(PROJECTS).items;
  const { data, error } = useQuery({
    queryKey: [CHANGE_PATH, id],
    queryFn: async () => ({ ...(await readChange(send, id)), entry: isCommandId(id) && (await readEntry(send, id)) }),
    staleTime: Infinity,
    gcTime: 0,
  });
  if (data && isUndoing) return <UndoDialog id={id} change={data.change} onClose={onClose} />;
  const { verb = "update", user = "", object, time = 0 } = data?.change ?? {};
  const title = data?.entry ? data.entry.name : object && `${subjectOf({ object }, projects)} was ${PAST[verb]}`;
  return (
    <Modal wide title={title || `Change ${id}`} onClose={onClose}>
      <Problems error={error} />
      {data === undefined || object === undefined ? (
        !error && <Loading />
      ) : (
        <>
          <div className="modal-body">
            <p className="muted">
              By <strong title={user}>{formatUser(user)}</strong> on {formatMoment(time)}
              {object.namespace && ` in ${object.namespace}`}.{" "}
              {verb !== "delete" && !data.entry && <Link to={objectLink(object, object)}>Show it as it is now</Link>}
            </p>
            {data.entry ? (
              data.entry.changes.map((one) => <ChangeLine key={one.id} change={one} />)
            ) : (
              <ObjectDiff label="The change" before={data.before} after={data.after} />
            )}
          </div>
          <div className="modal-foot">
            <Button
              variant="primary"
              icon="undo"
              needs={{ verb: INVERSE[verb], kind: object, namespace: object.namespace }}
              onClick={() => setUndoing(true)}
            >
              {verb === "delete" ? "Restore…" : "Undo…"}
            </Button>
            <Command text={command("tri", "history", id)} />
          </div>
        </>
      )}
    </Modal>
  );
}

const STEP_VERBS = { create: "Create", update: "Change", delete: "Delete" } as const;

function UndoDialog({ id, change, onClose }: { id: string; change: Change; onClose: () => void }) {
  const { data: plan, error } = useQuery({
    queryKey: ["undo", id],
    queryFn: () => planUndo(send, id),
    refetchInterval: ({ state }) => state.data?.isWaiting === true && 1000,
    staleTime: Infinity,
    gcTime: 0,
  });
  const projects = useList(PROJECTS).items;
  const subject = plan?.command ? plan.command.name || "a release" : subjectOf(change, projects);
  const isRestore = !plan?.command && change.verb === "delete";
  const run = async (): Promise<string> => {
    const losses = await runUndo(send, plan!, undefined, (ms) => new Promise((resolve) => setTimeout(resolve, ms)));
    if (plan!.steps.at(-1)?.object.kind === "Project") return ["The release has started.", ...losses].join(" ");
    return [isRestore ? `${subject} is restored.` : `The change of ${subject} is undone.`, ...losses].join(" ");
  };
  return (
    <Confirm
      wide
      title={isRestore ? `Restore ${subject}` : `Undo the change of ${subject}`}
      verb={isRestore ? "Restore" : "Undo"}
      danger={plan?.steps.some(({ verb }) => verb === "delete")}
      command={command("tri", "undo", id)}
      unless={
        plan === undefined
          ? "There is no plan yet."
          : (plan.conflicts[0] ?? (plan.steps.length === 0 && "There is nothing to undo."))
      }
      onClose={onClose}
      run={run}
    >
      <Problems error={error} />
      {plan === undefined && !error && <Loading />}
      {plan?.conflicts.map((text) => (
        <Notice key={text} tone={plan.isWaiting ? "busy" : "failed"}>
          {printable(text)}
        </Notice>
      ))}
      {plan?.losses.map((text) => (
        <Notice key={text}>{printable(text)}</Notice>
      ))}
      {plan && plan.conflicts.length === 0 && (
        <p>This makes {counted(plan.steps.length, "write")} with your permissions.</p>
      )}
      {plan?.steps.map((step) => (
        <Step
          key={step.object.uid + step.verb}
          step={step}
          subject={subjectOf(step, projects)}
          open={plan.steps.length === 1}
        />
      ))}
    </Confirm>
  );
}

/** A write of a plan. Its diff is rendered once it is opened. */
export function Step({
  step,
  subject,
  open = false,
}: {
  step: Pick<UndoStep, "verb" | "current" | "desired">;
  subject: string;
  open?: boolean;
}) {
  const [isOpen, setOpen] = useState(open);
  const title = `${STEP_VERBS[step.verb]} ${subject}`;
  return (
    <details className="step" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{title}</summary>
      {isOpen && <ObjectDiff label={title} before={step.current} after={step.desired} />}
    </details>
  );
}
