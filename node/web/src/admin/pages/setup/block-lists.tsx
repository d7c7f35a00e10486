// The setup wizard's question about DNS block lists.

import { Alert, Anchor, Checkbox, Stack, Text } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../../shared/language";

interface BlockListQuestionProps {
  checked: boolean;
  onChange: (checked: boolean) => void;
}

export function BlockListQuestion({ checked, onChange }: BlockListQuestionProps): ReactElement {
  return (
    <Alert role="group" color="yellow" variant="light" title={t("DNS block lists")}>
      <Stack gap="xs">
        <Text size="sm" fw={600}>{t("The spam filter starts untrained. Without DNS block lists, it misses most spam.")}</Text>
        <Checkbox label={t("Use the Spamhaus block lists")} checked={checked} onChange={(event) => onChange(event.currentTarget.checked)} />
        <Text size="sm">{t("A list's operator sees the IP addresses or link domains of your incoming mail. Many operators limit free use, and commercial use may require a subscription. By adding a list, you accept its terms of use.")}</Text>
        <Anchor size="sm" c="inherit" underline="always" href="https://www.spamhaus.org/" target="_blank" rel="noreferrer">{t("Operator and terms of use")}</Anchor>
      </Stack>
    </Alert>
  );
}
