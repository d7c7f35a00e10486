import { Alert } from "@mantine/core";

import { t } from "../../shared/language";
import { useSession } from "../../shared/session";

/** Tells an administrator why the admin pages are missing at this IP address. */
export function OutsideNetworksBanner() {
  const session = useSession().data;
  if (!session?.outside_admin_networks) return null;
  return (
    <Alert color="yellow" variant="light" mb="md" role="status" className="wrap" title={t("Administration is not allowed from your IP address {address}", { address: session.address ?? "" })}>
      {t("Connect from a network that the setting admin.networks lists. Webmail and your own account settings remain available from here.")}
    </Alert>
  );
}
