import { Alert, Button, Group, Paper, PasswordInput, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes, when } from "../../shared/format";
import { fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

export function BackupPage() {
  const rights = useRights();
  const status = useQuery({ queryKey: ["backups"], queryFn: () => api("get", "/backups"), refetchInterval: 5000 });
  return (
    <Page title="Backup" about="Users, settings, certificates and the mail of all stores in one encrypted file. A further node has a copy of everything, too, but it forgets what is deleted.">
      <Stack gap="lg">
        <Loaded query={status}>{(found) => <Last last={found.last} />}</Loaded>
        {rights.full && <Take />}
      </Stack>
    </Page>
  );
}

function Last({ last }: { last?: Schemas["LastBackup"] | null }) {
  if (!last) return <Alert color="yellow" variant="light" title="No backup was taken so far">Keep it on another machine, best in another building.</Alert>;
  return <Text>The last one was taken on {when(last.at)}: {last.mailboxes} mailboxes with {last.messages} messages, {bytes(last.bytes)}.</Text>;
}

/** The browser saves the file while the node makes it. */
function Take() {
  const [passphrase, setPassphrase] = useState("");
  const [again, setAgain] = useState("");
  const take = useMutation({
    mutationFn: () => api("post", "/backups", { body: { passphrase } }),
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
          <Title order={2} size="h4">Take a backup now</Title>
          <Text size="sm">Everybody can go on working. To restore it, choose “A node restored from a backup” in the set-up of a blank node.</Text>
          <PasswordInput label="Passphrase" description="At least 12 characters. It is kept nowhere: without it the backup is worth nothing." value={passphrase}
            onChange={(e) => setPassphrase(e.currentTarget.value)} error={fieldError(take.error, "passphrase")} autoComplete="new-password" maw={420} />
          <PasswordInput label="Passphrase again" value={again} onChange={(e) => setAgain(e.currentTarget.value)}
            error={differs ? "Not the same as above" : undefined} autoComplete="new-password" maw={420} />
          <ProblemAlert error={take.error} />
          {take.isSuccess && <Text role="status">Your browser saves the file. It is whole when the browser says so, and the line above names it.</Text>}
          <Group><Button type="submit" disabled={passphrase === "" || again !== passphrase} loading={take.isPending}>Download a backup</Button></Group>
        </Stack>
      </form>
    </Paper>
  );
}
