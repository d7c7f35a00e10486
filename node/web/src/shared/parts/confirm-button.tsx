import { Button, type ButtonProps, Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../language";
import { Confirm } from "./feedback";

interface ConfirmButtonProps extends ButtonProps {
  label: string;
  /** The heading of the question, if it is not the label. */
  question?: string;
  /** What else the action affects. */
  consequence?: string;
  onConfirm: () => void;
}

/** A button that asks first. Unlike `RemoveButton`, it leaves progress and errors to its owner. */
export function ConfirmButton(props: ConfirmButtonProps): ReactElement {
  const { label, question, consequence, onConfirm, ...button } = props;
  const [isAsking, setAsking] = useState(false);
  const proceed = (): void => {
    // The dialog can still be clicked while it fades out.
    if (!isAsking) return;
    setAsking(false);
    onConfirm();
  };
  return (
    <>
      <Button variant="default" {...button} onClick={() => setAsking(true)}>
        {label}
      </Button>
      <Confirm
        opened={isAsking}
        title={question ?? label}
        action={label}
        onConfirm={proceed}
        onClose={() => setAsking(false)}
      >
        <Text>{consequence ?? t("This cannot be undone.")}</Text>
      </Confirm>
    </>
  );
}
