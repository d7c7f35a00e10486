import { Button, Group, Paper, PasswordInput, Stack, Text, Title } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";

export function Last({ last }: { last: Schemas["LastBackup"] }) {
  return <Text>{t("The last backup was made on {time}: {mailboxes} mailboxes with {messages} messages, {size}.", { time: when(last.at), mailboxes: last.mailboxes, messages: last.messages, size: bytes(last.bytes) })}</Text>;
}

/** The browser saves the file while the node makes it: of the domain as it is, or of a restore point. */
export function Take({ of, last }: { of?: { plan: string; point: number }; last?: Schemas["LastBackup"] | null }) {
  const [passphrase, setPassphrase] = useState("");
  const [again, setAgain] = useState("");
  const take = useMutation({
    mutationFn: () => api("post", "/backups", { body: { passphrase, ...of } }),
    onSuccess: ({ id }) => {
      setPassphrase("");
      setAgain("");
      window.location.assign(`/api/v1/backups/${id}`);
    },
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    take.mutate();
  };
  const differs = again !== "" && again !== passphrase;
  return (
    <Paper withBorder p="md">
      <form onSubmit={submit} noValidate>
        <Stack>
          <Title order={2} size="h4">{of ? t("Download this restore point as a file") : t("Full backup to a file")}</Title>
          {last && <Last last={last} />}
          <Text size="sm">{t("Users can continue working during the download. To restore the file, select “Restore from a backup” in the setup wizard of a new node.")}</Text>
          <PasswordInput label={t("Passphrase")} description={t("At least 12 characters. The passphrase is not stored, and the backup cannot be restored without it.")} value={passphrase}
            onChange={(e) => setPassphrase(e.currentTarget.value)} error={fieldError(take.error, "passphrase")} autoComplete="new-password" maw={420} />
          <PasswordInput label={t("Confirm passphrase")} value={again} onChange={(e) => setAgain(e.currentTarget.value)}
            error={differs ? t("Does not match the passphrase above") : undefined} autoComplete="new-password" maw={420} />
          <ProblemAlert error={take.error} />
          {take.isSuccess && <Text role="status">{t("The download has started. The backup is complete when your browser finishes the download.")}</Text>}
          <Group><Button type="submit" disabled={passphrase === "" || again !== passphrase} loading={take.isPending}>{t("Download a backup")}</Button></Group>
        </Stack>
      </form>
    </Paper>
  );
}
