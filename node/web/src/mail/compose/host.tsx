import { lazy, Suspense, useEffect, useState } from "react";

import { beforeSignOff } from "../shell/sign-off";
import { KEPT, useEditors } from "./open";

const Desk = lazy(() => import("./desk"));

function hasKept(): boolean {
  try {
    return !!localStorage.getItem(KEPT);
  } catch {
    return false;
  }
}

beforeSignOff.add({ finish: async () => hasKept() && (await import("./desk")).saveWhatIsLeft(), isLeft: () => false });

/** Shows the editors that are open. The shell has it once, outside all areas. */
export function Editors() {
  const isWanted = useEditors().length > 0;
  const [isLoaded, setLoaded] = useState(hasKept);
  useEffect(() => setLoaded((is) => is || isWanted), [isWanted]);
  return <Suspense>{(isLoaded || isWanted) && <Desk />}</Suspense>;
}
