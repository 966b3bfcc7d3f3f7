import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useEffect, useId, useRef, useState } from "react";
import type { PlannedEdit, Settings } from "../../api/edit.ts";
import { Button, Confirm, Modal } from "../../components/action.tsx";
import { Notice, Problems } from "../../components/page.tsx";
import { Review } from "../../components/review.tsx";
import { formatUser, printable } from "../../model/format.ts";
import { command } from "../../model/links.ts";

export interface Field {
  readonly name: string;
  readonly initial?: string | undefined;
  readonly hint?: string | undefined;
  readonly type?: "password" | "number" | "lines";
  /** Makes it a choice. */
  readonly options?: readonly string[];
  readonly isOptional?: boolean;
}

export interface EditProps {
  readonly title: string;
  readonly settings: Settings;
  /** Without any, the dialog starts with the plan. */
  readonly fields: readonly Field[];
  /** `seen` are the settings when the dialog was opened. */
  readonly plan: (values: Readonly<Record<string, string>>, seen: Settings) => Promise<PlannedEdit>;
  /** For a secret, the words of `tri` that store it. Other edits correspond to a change of the file. */
  readonly words?: (values: Readonly<Record<string, string>>) => readonly string[];
  readonly onClose: () => void;
}

/** A form, followed by its plan. Cancelling the plan returns to the form. */
export function EditDialog({ title, settings, fields, plan, words, onClose }: EditProps) {
  const [seen] = useState(settings);
  const [values, setValues] = useState(() =>
    Object.fromEntries(fields.map((one) => [one.name, one.initial ?? one.options?.[0] ?? ""])),
  );
  const planning = useMutation({ mutationFn: () => plan(values, seen), gcTime: 0 });
  const isOver = useRef(fields.length === 0);
  useEffect(() => void (fields.length === 0 && planning.mutate()), []);
  if (planning.data !== undefined) {
    const { obstacles, changes: planned, differences, deployed } = planning.data.plan;
    const isRelease = planned.some(({ result }) => result !== "unchanged");
    const apply = isRelease && command("tri", "apply", "-p", seen.project);
    const run = (): Promise<string> =>
      planning.data.run().then((message) => {
        isOver.current = true;
        return message;
      });
    return (
      <Confirm
        wide
        title={title}
        verb={isRelease || !words ? "Release" : "Store secret"}
        command={
          [words && command("tri", ...words(values), "-p", seen.project), apply].filter(Boolean).join(" && ") ||
          command("tri", "plan", "-p", seen.project)
        }
        unless={(obstacles.length > 0 && "The plan has errors.") || (differences.length === 0 && "Nothing changes.")}
        run={run}
        onClose={() => (isOver.current ? onClose() : planning.reset())}
      >
        {deployed.revisions
          .filter(({ generation = 0, author }) => generation > seen.generation && author)
          .map(({ generation, author = "", cause, changes = [cause] }) => (
            <Notice key={generation}>
              {printable(`Since this form was opened, ${formatUser(author)} has released: ${changes.join("; ")}.`)}
            </Notice>
          ))}
        <Review plan={planning.data.plan} />
        {!words && (
          <p className="muted">Make the same change in the compose file, or its next apply undoes this one.</p>
        )}
      </Confirm>
    );
  }
  return (
    <Modal title={title} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          planning.mutate();
        }}
      >
        <div className="modal-body">
          {fields.map((field) => (
            <Input
              key={field.name}
              field={field}
              value={values[field.name]!}
              onChange={(text) => setValues({ ...values, [field.name]: text })}
            />
          ))}
        </div>
        <Problems error={planning.error} />
        <div className="modal-foot">
          <Button variant="primary" unless={planning.isPending && "The plan is being made."}>
            Show the plan
          </Button>
          <Button onClick={onClose}>Cancel</Button>
        </div>
      </form>
    </Modal>
  );
}

function Input({ field, value, onChange }: { field: Field; value: string; onChange: (value: string) => void }) {
  const { name, hint, type, options, isOptional } = field;
  const id = useId();
  const shared = {
    id,
    value,
    required: !isOptional,
    "aria-describedby": hint && `${id}-hint`,
    onChange: (event: { target: { value: string } }) => onChange(event.target.value),
  };
  const text = { ...shared, spellCheck: false, autoCapitalize: "off" };
  let control: ReactNode = <input {...text} type={type} autoComplete={type === "password" ? "new-password" : "off"} />;
  if (type === "lines") control = <textarea {...text} rows={2} />;
  if (options)
    control = (
      <select {...shared}>
        {options.map((one) => (
          <option key={one}>{one}</option>
        ))}
      </select>
    );
  return (
    <div className="setting-field">
      <label htmlFor={id}>{name}</label>
      {control}
      {hint && (
        <span id={`${id}-hint`} className="muted">
          {hint}
        </span>
      )}
    </div>
  );
}
