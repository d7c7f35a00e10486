import "./more-styles";

/** Asks for name and password. `again`: over the pages, whose sign-on has ended; `done` is called afterwards. */
export default function SignOn(_: { again?: boolean; done?: () => void }) {
  return null;
}
