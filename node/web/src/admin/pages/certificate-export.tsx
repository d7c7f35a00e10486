// Exports the installed certificate with its private key.

import { Button } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api } from "../../shared/api/client";
import { saveText } from "../../shared/format";
import { t } from "../../shared/language";
import { Confirm } from "../../shared/parts/feedback";

function savePair(name: string, chain: string, key: string): void {
  saveText(name, `${chain.trimEnd()}\n${key.trimEnd()}\n`);
}

/** Returns nothing, so that the key does not stay in the query cache. */
async function download(): Promise<void> {
  const pairs = await api("post", "/tls/export");
  savePair("certificate.pem", pairs.certificate, pairs.key);
  if (pairs.second_certificate && pairs.second_key)
    savePair("second-certificate.pem", pairs.second_certificate, pairs.second_key);
}

export function ExportCertificate(): ReactElement {
  const [opened, setOpened] = useState(false);
  const save = useMutation({ mutationFn: download, onSuccess: () => setOpened(false) });
  return (
    <>
      <Button variant="default" onClick={() => setOpened(true)}>
        {t("Export with private key")}
      </Button>
      <Confirm
        opened={opened}
        title={t("Export with private key")}
        action={t("Download PEM file")}
        busy={save.isPending}
        error={save.error}
        onConfirm={() => save.mutate()}
        onClose={() => setOpened(false)}
      >
        {t(
          "The file contains the unencrypted private key. Anyone who has it can impersonate this server. The export is recorded in the audit log.",
        )}
      </Confirm>
    </>
  );
}
