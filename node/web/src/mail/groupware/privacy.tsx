// The privacy of a task, a note or a contact.
import { Checkbox } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../shared/language";

export type Privacy = "public" | "private" | "secret";

export const isPrivate = (privacy: Privacy | null | undefined): boolean =>
  (privacy ?? "public") !== "public";

interface Props {
  privacy: Privacy | null | undefined;
  onChange: (privacy: Privacy) => void;
}

export function PrivateBox({ privacy, onChange }: Props): ReactElement {
  return (
    <Checkbox
      label={t("Private")}
      checked={isPrivate(privacy)}
      onChange={({ target }) => onChange(target.checked ? "private" : "public")}
    />
  );
}
