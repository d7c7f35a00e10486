import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { HeldMessages } from "../../shared/parts/quarantine";

export default function QuarantinePage() {
  return (
    <Page title={t("Quarantine")} about={t("These messages were held as spam or as a risk. Release a message only if you expect it and trust its sender.")}>
      <HeldMessages />
    </Page>
  );
}
