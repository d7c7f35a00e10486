// The links above the message list of a team inbox, with the number of conversations in each view.
import "./team.css";

import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect } from "react";

import { locale, t } from "../../shared/language";
import { type Account, isActivityLog } from "../inbox/data/account";
import { folderSource } from "../inbox/data/listing";
import { caughtUp } from "../inbox/data/queue";
import { addressOf, type Place, TEAM_VIEWS, type TeamView } from "../inbox/place";
import { SETTLED_ROLES } from "../inbox/team-keywords";
import { teamSource } from "../inbox/team-views";
import { calls, type Queried } from "../jmap/client";
import { queries } from "../queries";
import { linkTo } from "../shell/address";

const KEY = "team-counts";

function viewName(view: TeamView | undefined): string {
  const names = { open: t("Open|conversations"), mine: t("Mine"), unassigned: t("Unassigned") };
  return view ? names[view] : t("All");
}

async function countViews(account: Account, folder: string): Promise<number[]> {
  const source = folderSource(account, folder, true);
  const query = { accountId: account.id, collapseThreads: true, limit: 1, calculateTotal: true };
  const responses = await calls<Queried[]>(
    TEAM_VIEWS.map((view) => {
      const filter = teamSource(account, source, view).filter();
      return ["Email/query", { ...query, filter }];
    }),
  );
  return responses.map(({ total }) => total ?? 0);
}

export default function TeamViews({ account, here }: { account: Account; here: Place }): ReactNode {
  const folder = account.folder(here.folder);
  const hasViews =
    !!folder && !isActivityLog(folder) && !SETTLED_ROLES.some((role) => role === folder.role);
  const { data: counts } = useQuery({
    queryKey: [KEY, account.id, folder?.id],
    queryFn: () => countViews(account, here.folder),
    staleTime: 0,
    enabled: hasViews,
  });
  useEffect(
    () => caughtUp.subscribe(() => void queries.invalidateQueries({ queryKey: [KEY] })),
    [],
  );
  const link = (view: TeamView | undefined, count = 0): ReactNode => (
    <a
      key={view ?? "all"}
      {...linkTo(addressOf({ ...here, emailId: undefined, teamView: view }))}
      aria-current={view === here.teamView ? "page" : undefined}
    >
      {viewName(view)} {count > 0 && <b>{count.toLocaleString(locale)}</b>}
    </a>
  );
  return (
    hasViews && (
      <nav className="team-views" aria-label={t("Team inbox")}>
        {link(undefined)}
        {TEAM_VIEWS.map((view, index) => link(view, counts?.[index]))}
      </nav>
    )
  );
}
