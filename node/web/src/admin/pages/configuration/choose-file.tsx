import { Button, Group } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactElement, ReactNode } from "react";

import { Problem } from "../../../shared/api/client";
import { readText } from "../../../shared/file-text";
import { bytes } from "../../../shared/format";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { FileButton } from "../../../shared/parts/file-button";
import type { ConfigFile } from "./requests";

/** The limit of the server. */
const MAX_FILE_BYTES = 16 << 20;

async function readFile(file: File): Promise<ConfigFile> {
  const { name } = file;
  if (file.size > MAX_FILE_BYTES) {
    const size = bytes(MAX_FILE_BYTES);
    throw new Problem(0, "invalid", t("{name} is larger than {size}.", { name, size }));
  }
  const text = await readText(file);
  // The browser replaces invalid bytes, and the server would store the damaged names.
  if (text.includes("\uFFFD")) {
    const message = t("{name} contains characters that cannot be read.", { name });
    throw new Problem(0, "invalid", message, t("Save the file with the encoding UTF-8."));
  }
  return { name, text };
}

interface ChooseFileProps {
  label: string;
  onChosen: (file: ConfigFile) => void;
  /** Further buttons. */
  children?: ReactNode;
}

export function ChooseFile({ label, onChosen, children }: ChooseFileProps): ReactElement {
  const read = useMutation({ mutationFn: readFile, onSuccess: onChosen, gcTime: 0 });
  return (
    <>
      <Group>
        <FileButton onChange={(file) => file && read.mutate(file)}>
          {(props) => (
            <Button variant="default" {...props}>
              {label}
            </Button>
          )}
        </FileButton>
        {children}
      </Group>
      <ProblemAlert error={read.error} />
    </>
  );
}
