import { Radio, Stack } from "@mantine/core";

import { t } from "../../shared/language";

interface BranchChoiceProps {
  /** Whether the site must work without its WAN link, or null if it is not a branch. */
  value: boolean | null;
  onChange: (value: boolean | null) => void;
}

/** Asks whether a site must work without its WAN link. */
export function BranchChoice({ value, onChange }: BranchChoiceProps) {
  return (
    <Radio.Group
      label={t("Must this site work without its WAN link?")}
      value={String(value)}
      onChange={(choice) => onChange(choice === "null" ? null : choice === "true")}
    >
      <Stack gap="xs" mt="xs">
        <Radio value="null" label={t("It is not a branch")} />
        <Radio
          value="true"
          label={t("Yes, it is an independent branch")}
          description={t(
            "Its mailboxes work while the link is down. If it has only one node and that node is lost, you must recover them manually.",
          )}
        />
        <Radio
          value="false"
          label={t("No, it is a dependent branch")}
          description={t(
            "If it has only one node, its mailboxes fail over to other sites automatically, but the branch cannot use them while the link is down.",
          )}
        />
      </Stack>
    </Radio.Group>
  );
}
