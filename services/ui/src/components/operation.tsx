import { useMutation } from "@tanstack/react-query";
import { ProblemError } from "@trireme/base";
import type { Api, Print, Problem } from "@trireme/operations";
import { type ReactNode, useEffect, useState } from "react";
import { operationsApi } from "../api/operations.ts";
import { printable } from "../model/format.ts";
import { Button, type ConfirmProps, Modal } from "./action.tsx";
import { Command, Notice, Problems } from "./page.tsx";

const MAX_LINES = 200;

interface OperationProps extends Omit<ConfirmProps, "run" | "children"> {
  /** Describes the operation, until it starts. */
  readonly children?: ReactNode;
  /** Returns the message of its success. */
  readonly run: (api: Api, print: Print) => Promise<string>;
  /** Starts without a confirmation. */
  readonly atOnce?: boolean;
  /** Says what happens if the page is closed meanwhile. */
  readonly meanwhile: string;
  /** Shown before, during and after the operation, whatever its outcome. */
  readonly reminder?: ReactNode;
  /** Shown after the success. `id` is that of the command in the history. */
  readonly afterwards?: (id: string) => ReactNode;
}

/** A dialog for a long operation: it shows the question, then the progress and the outcome. */
export function Operation(props: OperationProps) {
  const { verb, danger, command, run, needs, unless, atOnce, meanwhile, reminder, afterwards, children, ...modal } =
    props;
  const [id] = useState(() => crypto.randomUUID());
  const [lines, setLines] = useState<readonly string[]>([]);
  const print: Print = (line) => setLines((earlier) => [...earlier, printable(line)].slice(-MAX_LINES));
  const { mutate, isIdle, isPending, data, error } = useMutation({
    mutationFn: () => run(operationsApi({ id, name: `web ${verb.toLowerCase()}` }), print),
  });
  useEffect(() => void (atOnce && mutate()), []);
  return (
    <Modal {...modal}>
      <div className="modal-body">
        {isIdle && children}
        <div role="log" aria-label="Progress">
          {lines.length > 0 && <pre className="excerpt">{lines.join("\n")}</pre>}
        </div>
        {isPending && <Notice tone="busy">{meanwhile}</Notice>}
        <div role="status">{data && <Notice tone="ok">{data}</Notice>}</div>
        {data && afterwards?.(id)}
        <Refusal error={error} />
        {reminder}
      </div>
      <div className="modal-foot">
        {isIdle && (
          <Button variant={danger ? "danger" : "primary"} needs={needs} unless={unless} onClick={() => mutate()}>
            {verb}
          </Button>
        )}
        <Button onClick={modal.onClose}>{isIdle ? "Cancel" : isPending ? "Hide" : "Done"}</Button>
        <Command text={command} />
      </div>
    </Modal>
  );
}

/** Shows text in which backticks mark commands, as the command line prints it. */
export function WithCode({ text }: { text: string }) {
  return printable(text)
    .split("`")
    .map((part, i) => (i % 2 === 0 ? part : <code key={i}>{part}</code>));
}

/** Shows each problem of an error with its fix. */
export function Refusal({ error }: { error: unknown }) {
  if (!(error instanceof ProblemError)) return <Problems error={error} />;
  const { problems, outcome } = error as ProblemError<Problem>;
  return (
    <>
      {problems.map(({ place, message, fix }, i) => (
        <Notice key={i} tone="failed">
          <WithCode text={[place && `${place}: `, message, fix && `\nFix: ${fix}`].join("")} />
        </Notice>
      ))}
      {outcome && <p>{outcome}.</p>}
    </>
  );
}
