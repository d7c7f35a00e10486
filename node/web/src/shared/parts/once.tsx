import { Alert, Button, Code, CopyButton, Group, Stack, Text } from "@mantine/core";

import { saveText } from "../format";
import { t } from "../language";
import { useKeepOpen } from "./dialog";

/** A secret that is shown once: to read, to copy, and, with a name for it, to save as a file. */
export function ShownOnce(props: { label: string; value: string; about: string; file?: string }) {
  const { label, value, about, file } = props;
  useKeepOpen();
  return (
    <Stack gap="xs">
      <Alert color="yellow" variant="light" title={t("Shown only once")}>{about}</Alert>
      <Text fw={600} size="sm">{label}</Text>
      <Code block className="pre" aria-label={label} fz="md">{value}</Code>
      <Group>
        <CopyButton value={value}>
          {({ copied, copy }) => <Button size="xs" variant="default" onClick={copy} aria-live="polite">{copied ? t("Copied") : t("Copy")}</Button>}
        </CopyButton>
        {file && <Button size="xs" variant="default" onClick={() => saveText(file, `${value}\n`)}>{t("Save as a file")}</Button>}
      </Group>
    </Stack>
  );
}
