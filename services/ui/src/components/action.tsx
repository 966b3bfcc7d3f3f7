import { Dialog } from "@base-ui/react/dialog";
import { Tooltip } from "@base-ui/react/tooltip";
import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useId, useState } from "react";
import { type Permission, describeDenial, useCan } from "../api/access.ts";
import { asCommand } from "../api/http.ts";
import { Store, useStore } from "../api/store.ts";
import { Icon, type IconName } from "./icon.tsx";
import { Command, Problems } from "./page.tsx";

interface ButtonProps {
  readonly children: ReactNode;
  /** Without it, the button submits its form. */
  readonly onClick?: () => void;
  readonly variant?: "primary" | "danger" | undefined;
  readonly icon?: IconName | undefined;
  /** The name for screen readers, if the text is ambiguous. */
  readonly label?: string | undefined;
  readonly needs?: Permission | undefined;
  /** Disables the button, and is shown as the reason. */
  readonly unless?: string | false | undefined;
}

/** A button that cannot be disabled without a reason. It stays focusable, so that the keyboard reaches the reason. */
export function Button({ children, onClick, variant, icon, label, needs, unless }: ButtonProps) {
  const reason = useCan(needs) === false ? describeDenial(needs!) : unless || undefined;
  const id = useId();
  return (
    <Tooltip.Root disabled={reason === undefined}>
      <Tooltip.Trigger
        delay={100}
        closeOnClick={false}
        type={onClick ? "button" : "submit"}
        className={`button ${variant ?? ""}`}
        aria-label={label}
        aria-disabled={reason !== undefined}
        aria-describedby={reason && id}
        onClick={(event) => (reason === undefined ? onClick?.() : event.preventDefault())}
      >
        {icon && <Icon name={icon} />}
        {children}
      </Tooltip.Trigger>
      <span id={id} hidden>
        {reason}
      </span>
      <Tooltip.Portal>
        <Tooltip.Positioner className="layer" sideOffset={6}>
          <Tooltip.Popup className="tooltip" aria-hidden="true">
            {reason}
          </Tooltip.Popup>
        </Tooltip.Positioner>
      </Tooltip.Portal>
    </Tooltip.Root>
  );
}

interface ModalProps {
  readonly title: ReactNode;
  readonly wide?: boolean | undefined;
  readonly onClose: () => void;
  readonly children: ReactNode;
}

export function Modal({ title, wide, onClose, children }: ModalProps) {
  return (
    <Dialog.Root open onOpenChange={onClose}>
      <Dialog.Portal>
        <Dialog.Backdrop className="backdrop" />
        <Dialog.Popup className={`modal${wide ? " wide" : ""}`}>
          <Dialog.Title>{title}</Dialog.Title>
          {children}
          <Dialog.Close className="icon-button close" aria-label="Close">
            <Icon name="close" />
          </Dialog.Close>
        </Dialog.Popup>
      </Dialog.Portal>
    </Dialog.Root>
  );
}

export interface ConfirmProps extends ModalProps, Pick<ButtonProps, "needs" | "unless"> {
  readonly verb: string;
  readonly danger?: boolean | undefined;
  readonly command: string;
  /** Returns the message of its success. An error is shown in the dialog. */
  readonly run: () => Promise<string>;
}

/** A dialog that runs a write once it is confirmed. */
export function Confirm({ verb, danger, command, run, needs, unless, children, ...modal }: ConfirmProps) {
  const { mutate, isPending, error } = useMutation({
    mutationFn: () => asCommand(verb, run),
    onSuccess(message) {
      notify(message);
      modal.onClose();
    },
  });
  return (
    <Modal {...modal}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          mutate();
        }}
      >
        <div className="modal-body">{children}</div>
        <Problems error={error} />
        <div className="modal-foot">
          <Button
            variant={danger ? "danger" : "primary"}
            needs={needs}
            unless={unless || (isPending && "The request is running.")}
          >
            {verb}
          </Button>
          <Button onClick={modal.onClose}>Cancel</Button>
          <Command text={command} />
        </div>
      </form>
    </Modal>
  );
}

/** A button that opens a dialog. */
export function DialogButton({
  dialog,
  ...button
}: Omit<ButtonProps, "onClick"> & { dialog: (close: () => void) => ReactNode }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button {...button} onClick={() => setOpen(true)} />
      {isOpen && dialog(() => setOpen(false))}
    </>
  );
}

/** A message stays until it can have been read. */
const TOAST_MS = 4000;
const READING_MS_PER_CHARACTER = 60;
const toast = new Store<{ readonly message: string } | undefined>(undefined);

function notify(message: string): void {
  const own = { message };
  toast.set(own);
  setTimeout(() => toast.get() === own && toast.set(undefined), TOAST_MS + READING_MS_PER_CHARACTER * message.length);
}

export function Toast() {
  const shown = useStore(toast);
  return (
    <div role="status">
      {shown && (
        <div className="toast">
          <Icon name="check" />
          {shown.message}
        </div>
      )}
    </div>
  );
}
