import { useMutation } from "@tanstack/react-query";
import type { KubeObject } from "@trireme/api";
import { TriremeError, toInt64 } from "@trireme/base";
import { qualifiedResource } from "@trireme/history";
import { type ReactNode, useState } from "react";
import { parse } from "yaml";
import { useCan } from "../api/access.ts";
import { patch, request } from "../api/http.ts";
import { desiredOf, mergePatch } from "../model/editing.ts";
import { type Kind, pathOf } from "../model/kinds.ts";
import { command, inNamespace } from "../model/links.ts";
import { Button, Confirm } from "./action.tsx";
import { Diff, Editor, toYaml } from "./code-mirror.tsx";
import { Checkbox, Notice, Problems } from "./page.tsx";

/** An edit, and the result of its dry run. */
interface Review {
  readonly changes: Record<string, object>;
  readonly before: KubeObject;
  readonly after: KubeObject;
}

const parseYaml = (text: string): unknown =>
  parse(text, (_, value: unknown) => (typeof value === "bigint" ? toInt64(value) : value), { intAsBigInt: true });

/** Sends only the edited fields, so that an edit keeps what others have changed meanwhile. */
async function reviewEdit(path: string, base: string, text: string): Promise<Review> {
  const edited: unknown = parseYaml(text);
  if (typeof edited !== "object" || edited === null || Array.isArray(edited)) {
    throw new TriremeError("BadRequest", "The text is not a YAML mapping.");
  }
  const changes = (mergePatch(parseYaml(base), edited) ?? {}) as Review["changes"];
  const before = desiredOf(await request<KubeObject>(path));
  const after = desiredOf(await patch<KubeObject>(path, changes, { dryRun: "All", fieldValidation: "Strict" }));
  return { changes, before, after };
}

async function applyEdit(path: string, { changes, before }: Review): Promise<void> {
  // A change of the status also changes the resourceVersion, so that of the review is no precondition.
  const live = await request<KubeObject>(path);
  if (mergePatch(before, desiredOf(live)) !== undefined) {
    throw new TriremeError("Conflict", "The object has changed since this review. Cancel, and review your edit again.");
  }
  await patch(path, { ...changes, metadata: { ...changes.metadata, resourceVersion: live.metadata.resourceVersion } });
}

/** The YAML of a live object. It follows the object until the user edits it. */
export function ObjectEditor({ kind, object, controls }: { kind: Kind; object: KubeObject; controls?: ReactNode }) {
  const { namespace, name } = object.metadata;
  const path = pathOf(kind, namespace, name);
  const needs = { verb: "patch", kind, namespace, name };
  const canEdit = useCan(needs);
  const [withStatus, setWithStatus] = useState(false);
  const [draft, setEdit] = useState<{ readonly path: string; readonly base: string; readonly text: string }>();
  const edit = draft?.path === path ? draft : undefined;
  const [discards, setDiscards] = useState(0);
  const live = toYaml(desiredOf(object));
  const base = edit?.base ?? live;
  const review = useMutation({ mutationFn: () => reviewEdit(path, base, edit!.text) });
  const discard = (): void => {
    setEdit(undefined);
    setDiscards((count) => count + 1);
    review.reset();
  };
  const unless = (edit === undefined || edit.text === base) && "Edit the text first.";
  const { status } = object as { status?: unknown };
  return (
    <div className="stack">
      <div className="toolbar">
        {controls}
        <Button variant="primary" needs={needs} unless={unless} onClick={review.mutate}>
          Review changes
        </Button>
        <Button unless={unless} onClick={discard}>
          Discard
        </Button>
        {status !== undefined && <Checkbox label="Show status" value={withStatus} onChange={setWithStatus} />}
      </div>
      <Problems error={review.error} />
      {live !== base && (
        <Notice>The object has changed since you began. Only the fields that you edit are sent.</Notice>
      )}
      {withStatus && <Editor label={`Status of ${name}`} initial={toYaml({ status })} />}
      <Editor
        key={`${path} ${discards}`}
        label={`YAML of ${name}`}
        initial={base}
        text={edit?.text}
        onChange={canEdit ? (text) => setEdit({ path, base, text }) : undefined}
      />
      {review.data && (
        <Confirm
          wide
          title={`Apply changes to ${kind.kind} ${name}`}
          verb="Apply"
          command={command("kubectl", "edit", `${qualifiedResource(kind)}/${name}`, ...inNamespace(namespace))}
          unless={mergePatch(review.data.before, review.data.after) === undefined && "The edit changes nothing."}
          onClose={review.reset}
          run={async () => {
            await applyEdit(path, review.data);
            discard();
            return `${kind.kind} ${name} is updated.`;
          }}
        >
          <p>The server has checked the edit. This is the result, with its defaults.</p>
          <Diff label="Changes" before={review.data.before} after={review.data.after} />
        </Confirm>
      )}
    </div>
  );
}
