import { FileButton as PlainFileButton, type FileButtonProps } from "@mantine/core";
import { type ReactElement, useRef } from "react";

/** Forgets each choice, because a browser reports no change if a corrected file has the same name. */
export function FileButton(props: Omit<FileButtonProps, "resetRef" | "multiple">): ReactElement {
  const reset = useRef<() => void>(null);
  const choose = (file: File | null): void => {
    props.onChange(file);
    reset.current?.();
  };
  return <PlainFileButton {...props} resetRef={reset} onChange={choose} />;
}
