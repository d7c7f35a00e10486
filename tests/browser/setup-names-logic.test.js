// Tests which names the setup wizard accepts, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { isQualifiedName } = await importSource("admin/pages/setup/qualified-name");

test("a name needs two labels, which may be international", () => {
  for (const name of ["example.test", " Müller.test ", "xn--mller-kva.test", "почта.рф"]) {
    assert.equal(isQualifiedName(name), true, name);
  }
  for (const name of ["", "foo", "müller", "mü ller.test", "ida@müller.test", "müller.test/x", "a_b.test"]) {
    assert.equal(isQualifiedName(name), false, name);
  }
});
