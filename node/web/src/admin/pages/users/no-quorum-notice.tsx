import { Alert } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";

/** Explains how far disabling and signing out reach while this node has no quorum. */
export function NoQuorumNotice() {
  // The read-only banner keeps this query up to date.
  const writable = useQuery({
    queryKey: ["writable"],
    queryFn: () => api("get", "/cluster/writable"),
  });
  if (!writable.data || writable.data.settings_writable) return null;
  return (
    <Alert color="orange" role="note">
      {t(
        "You can still disable or sign out this user. This applies immediately on the nodes that this node can reach, and on the others when the quorum returns.",
      )}
    </Alert>
  );
}
