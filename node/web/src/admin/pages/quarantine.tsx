import { Button, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { HeldMessages } from "../../shared/parts/quarantine";
import { useRights } from "../../shared/session";
import { useHeldSelection } from "../parts/held-selection";

export function QuarantinePage() {
  const { full } = useRights();
  const selection = useHeldSelection();
  const digests = useMutation({ mutationFn: () => api("post", "/quarantine/digests") });
  return (
    <Page title={t("Quarantine")} about={t("These messages were accepted but not delivered. Previews, releases and deletions are recorded in the audit log.")}
      actions={full && <Button variant="default" loading={digests.isPending} onClick={() => digests.mutate()}>{t("Send digests now")}</Button>}>
      <ProblemAlert error={digests.error} />
      {digests.data && <Text size="sm" role="status">{t("Digests sent: {sent}. Failed: {failed}.", { sent: digests.data.sent, failed: digests.data.failed })}</Text>}
      <HeldMessages isAdmin maySkipScan={full} selection={selection} />
    </Page>
  );
}
