// The frame of every dialog that holds input or a result, which a stray key or click must not lose.
import { Modal, type ModalProps } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { type ReactElement, type SyntheticEvent, useId, useLayoutEffect, useRef } from "react";

import { t } from "../language";

/** The components that show, or wait for, a result that cannot be shown again. */
const keepers = new Set<string>();

/** Makes dialogs close only by their buttons. This includes the dialogs beneath, which own this one. */
export function useKeepOpen(isActive = true): void {
  const id = useId();
  useLayoutEffect(() => {
    if (!isActive) return;
    keepers.add(id);
    return () => void keepers.delete(id);
  }, [isActive, id]);
}

interface DialogProps extends ModalProps {
  /** Asks before input is discarded, and ignores a click beside the dialog. */
  isForm?: boolean;
  /** Ignores a click beside the dialog. */
  keep?: boolean;
}

export function Dialog({ isForm, keep, onClose, children, ...modal }: DialogProps): ReactElement {
  const body = useRef<HTMLDivElement>(null);
  const isEdited = useRef(false);
  useLayoutEffect(() => {
    isEdited.current = false;
  }, [modal.opened, isForm]);

  /** React also passes on the events of the dialogs above this one. */
  const isOwn = (target: Element): boolean =>
    target.closest('[aria-modal="true"]')?.contains(body.current) ?? true;
  const noteEdit = ({ target }: SyntheticEvent, selector: string): void => {
    if (target instanceof Element && target.closest(selector) && isOwn(target)) {
      isEdited.current = true;
    }
  };
  const close = (): void => {
    const isAtRisk = isForm && isEdited.current;
    if (!isAtRisk || confirm(t("This page has unsaved changes. Discard them?"))) onClose();
  };
  const dismiss = (): void => {
    if (keepers.size === 0) close();
  };

  // Mantine closes every open dialog on Escape, and not only the active one.
  useWindowEvent(
    "keydown",
    ({ key, isComposing, target }) => {
      if (key !== "Escape" || isComposing || !modal.opened || !(target instanceof Element)) return;
      const isDropdownOpen = target.getAttribute("data-mantine-stop-propagation") === "true";
      if (!isDropdownOpen && isOwn(target)) dismiss();
    },
    { capture: true },
  );
  return (
    <Modal
      {...modal}
      onClose={close}
      closeButtonProps={{ "aria-label": t("Close") }}
      closeOnEscape={false}
      closeOnClickOutside={false}
      overlayProps={{ onClick: isForm || keep ? undefined : dismiss }}
    >
      {/* The choice of an option in a dropdown causes no change event. */}
      <div
        ref={body}
        onChangeCapture={(event) => noteEdit(event, 'input:not([type="search"]), textarea, select')}
        onClickCapture={(event) => noteEdit(event, '[role="option"]')}
        onKeyDownCapture={(event) => event.key === "Enter" && noteEdit(event, "[data-expanded]")}
      >
        {children}
      </div>
    </Modal>
  );
}
