import { Alert, Radio, Stack, Text } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import type { Answers } from "./answers";
import type { StepProps } from "./wizard";

/** Setup continues only without encryption, because encrypting restarts the machine. */
export function missingEncryptionChoice({ encrypt }: Answers): string {
  if (encrypt === null) return t("Choose whether to encrypt the disk.");
  return encrypt === "yes" ? t("Encrypt the disk at the appliance console first.") : "";
}

/** No answer is preselected, because the choice cannot be changed later. */
export function EncryptionStep({ answers, set }: StepProps): ReactElement {
  return (
    <>
      <Text>
        {t(
          "This machine has a TPM, so its disk can be encrypted. That is possible only before setup.",
        )}
      </Text>
      <Radio.Group
        value={answers.encrypt}
        onChange={(choice) => set({ ...answers, encrypt: choice === "yes" ? "yes" : "no" })}
        aria-label={t("Disk encryption")}
      >
        <Stack>
          <Radio value="yes" label={t("Encrypt the disk")} />
          <Radio value="no" label={t("Continue without encryption")} />
        </Stack>
      </Radio.Group>
      {answers.encrypt === "yes" && (
        <Alert variant="light">
          {t(
            "Choose “Disk encryption” at the appliance console. After the restart, choose it again to get the recovery key, and open this wizard with the new setup code.",
          )}
        </Alert>
      )}
    </>
  );
}
