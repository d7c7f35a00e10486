// Switches the Spamhaus block lists to the Data Query Service, or replaces its key.

import { Alert, Button, Group, PasswordInput, Stack, Title } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { fieldError, ProblemAlert } from "../../shared/parts/feedback";
import { useUnsavedWarning } from "../../shared/parts/form";
import { useChange } from "../../shared/parts/sharing/home";
import { SPAMHAUS_KEY_HINT, SpamhausTerms } from "../parts/spamhaus-terms";

export function SpamhausKeyForm({ hasKey }: { hasKey: boolean }): ReactElement {
  const [key, setKey] = useState("");
  const save = useChange(
    () => {
      const body = { rules: {}, lists: [], lists_declined: null, spamhaus_key: key };
      return api("patch", "/spam-filter", { body });
    },
    () => setKey(""),
  );
  // The API takes an empty key as the choice of the public mirrors.
  const isEntered = key.trim() !== "";
  const keyError = fieldError(save.error, "spamhaus_key");
  useUnsavedWarning(isEntered);
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        if (isEntered && !save.isPending) save.mutate();
      }}
    >
      <Stack gap="xs" maw={640}>
        <Title order={3} size="h5">
          Spamhaus Data Query Service (DQS)
        </Title>
        <SpamhausTerms />
        <PasswordInput
          label={t("Spamhaus DQS key")}
          description={hasKey ? t("A key is stored. A new key replaces it.") : SPAMHAUS_KEY_HINT}
          autoComplete="one-time-code"
          value={key}
          error={keyError}
          onChange={(event) => setKey(event.currentTarget.value)}
        />
        {!keyError && <ProblemAlert error={save.error} />}
        {save.isSuccess && !isEntered && (
          <Alert color="green" variant="light" role="status">
            {t("The enabled Spamhaus lists are now queried with this key.")}
          </Alert>
        )}
        <Group>
          <Button type="submit" variant="default" disabled={!isEntered} loading={save.isPending}>
            {t("Accept terms and use the key")}
          </Button>
        </Group>
      </Stack>
    </form>
  );
}
