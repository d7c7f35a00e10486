// Says on every page that a restored cluster has not taken over.

import { Alert, Anchor } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import type { ReactElement } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useRights } from "../../shared/session";

export function StandbyBanner(): ReactElement | null {
  const rights = useRights();
  // The read-only banner keeps this query up to date.
  const state = useQuery({
    queryKey: ["writable"],
    queryFn: () => api("get", "/cluster/writable"),
  });
  if (!state.data?.standby) return null;
  return (
    <Alert
      color="red"
      variant="light"
      mb="md"
      role="status"
      className="wrap"
      title={t("This cluster is on standby")}
    >
      {t(
        "It was restored from a backup. It sends no mail, makes no backups and changes nothing in other systems.",
      )}{" "}
      {rights.full && (
        <Anchor component={Link} to="/backup" size="sm" underline="always">
          {t("Review the takeover")}
        </Anchor>
      )}
    </Alert>
  );
}
