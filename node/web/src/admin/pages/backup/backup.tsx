import { Alert, Button, Stack } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { Browse } from "./browse";
import { type Plan, PlanCard } from "./plan";
import { PlanEditor } from "./plan-editor";
import { RestoreDialog, Restores } from "./restores";
import { Last, Take } from "./take";
import { Takeover } from "./takeover";

export function BackupPage() {
  const rights = useRights();
  const status = useQuery({ queryKey: ["backups"], queryFn: () => api("get", "/backups"), refetchInterval: 5000 });
  const plans = useQuery({
    queryKey: ["backup-plans"],
    queryFn: () => api("get", "/backup-plans"),
    refetchInterval: ({ state }) => (state.data?.items.some((plan) => plan.asked.length > 0 || plan.progress) ? 700 : 5000),
  });
  const [edited, setEdited] = useState<{ plan?: Plan } | null>(null);
  const [browsed, setBrowsed] = useState<Plan | null>(null);
  const [restore, setRestore] = useState<string | null>(null);
  const dialog = restore && <RestoreDialog id={restore} close={() => setRestore(null)} />;
  if (browsed) {
    return (
      <Page title={t("Restore items")} about={t("Restore from the backup job “{name}”. A preview is shown before anything changes. Browsing a backup is recorded in the audit log.", { name: browsed.name })}
        actions={<Button variant="default" autoFocus onClick={() => setBrowsed(null)}>{t("Back to backup jobs")}</Button>}>
        <Browse plan={browsed.id} onRestore={setRestore} />
        {dialog}
      </Page>
    );
  }
  const last = status.data?.last;
  return (
    <Page title={t("Backup")} about={t("Backups are encrypted and contain users, settings, certificates and the mail in all stores. Replication does not replace a backup, because deletions are replicated too.")}
      actions={rights.full && <Button onClick={() => setEdited({})}>{t("Add a backup job")}</Button>}>
      <Takeover />
      <Loaded query={plans}>
        {({ items }) => (
          <Stack gap="lg">
            {items.length === 0 && status.data && (
              <Alert color="yellow" variant="light" title={last ? t("No backups are scheduled") : t("No backup has been made yet")}>
                {t("Add a backup job to back up every night. Choose a destination on another machine, preferably in another building.")}
              </Alert>
            )}
            {items.map((plan) => <PlanCard key={plan.id} plan={plan} onEdit={() => setEdited({ plan })} onBrowse={() => setBrowsed(plan)} />)}
          </Stack>
        )}
      </Loaded>
      {rights.full && <Restores onOpen={setRestore} />}
      {rights.full ? <Take last={last} /> : last && <Last last={last} />}
      {edited && <PlanEditor before={edited.plan} close={() => setEdited(null)} />}
      {dialog}
    </Page>
  );
}
