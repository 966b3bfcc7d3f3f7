import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { uncollapseUnchanged, unifiedMergeView } from "@codemirror/merge";
import { EditorState, type Extension } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers, placeholder } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { useEffect, useRef } from "react";
import { stringify } from "yaml";

const highlighting = HighlightStyle.define([
  { tag: tags.definition(tags.propertyName), class: "token-key" },
  { tag: [tags.comment, tags.separator, tags.punctuation], class: "token-muted" },
]);

export const toYaml = (value: unknown): string =>
  value === undefined ? "" : stringify(value, { lineWidth: 0, aliasDuplicateObjects: false });

function useEditor(doc: string, label: string, extensions: () => Extension, resetOn: readonly unknown[]) {
  const parent = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const common = [
      lineNumbers(),
      yaml(),
      syntaxHighlighting(highlighting),
      highlightSpecialChars(),
      EditorView.lineWrapping,
    ];
    const named = EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" });
    const view = new EditorView({ parent: parent.current!, doc, extensions: [common, named, extensions()] });
    return () => view.destroy();
  }, resetOn);
  return <div className="code" ref={parent} />;
}

interface EditorProps {
  readonly label: string;
  /** A new value replaces the text. */
  readonly initial: string;
  /** An earlier edit of `initial`, with which to start. */
  readonly text?: string | undefined;
  readonly example?: string;
  /** Without it, the text cannot be edited. */
  readonly onChange?: ((text: string) => void) | undefined;
}

/** Tab is not bound, so that it moves the focus. */
export function Editor({ label, initial, text = initial, example = "", onChange }: EditorProps) {
  const extensions = (): Extension => [
    history(),
    keymap.of([...defaultKeymap, ...historyKeymap]),
    example === "" ? [] : placeholder(example),
    EditorState.readOnly.of(onChange === undefined),
    EditorView.updateListener.of(({ docChanged, state }) => docChanged && onChange?.(state.doc.toString())),
  ];
  return useEditor(text, label, extensions, [initial, onChange === undefined]);
}

/** Shows the unchanged lines of a diff, which CodeMirror otherwise does only on a click. */
function expandAll(view: EditorView): boolean {
  const { doc } = view.state;
  const effects = Array.from({ length: doc.lines }, (_, index) => uncollapseUnchanged.of(doc.line(index + 1).from));
  view.dispatch({ effects });
  return true;
}

/** The difference between two values, as YAML. Enter shows the unchanged lines. */
export function Diff({ label, before, after }: { label: string; before: unknown; after: unknown }) {
  const original = toYaml(before);
  const changed = toYaml(after);
  const extensions = (): Extension => [
    EditorState.readOnly.of(true),
    keymap.of([{ key: "Enter", run: expandAll }]),
    EditorState.phrases.of({ "$ unchanged lines": "$ unchanged lines (Enter shows them)" }),
    unifiedMergeView({ original, mergeControls: false, collapseUnchanged: { margin: 4, minSize: 4 } }),
  ];
  return useEditor(changed, label, extensions, [original, changed]);
}
